"""What goes wrong between the nodes. Each fault is a context, and gets the nodes in random order: it hits the first ones.

A fault that a busy machine may recognize late yields a coroutine function that waits for that.
"""

import asyncio
import contextlib
import functools
import os
import random
import time

from nodes import Failure, until

from links import judge
from links.bystanders import Bystanders
from links.cluster import shards_led
from links.network import drop

UNDISTURBED_SECONDS = 10
FAULT_SECONDS = 35
FLAP_DOWN_SECONDS, FLAP_UP_SECONDS = 3, 0.3
PACKET_BYTES_MAX = 1400
FAR_ROUND_TRIP_SECONDS = 0.3
EVEN_ROUND_TRIP_SECONDS = 0.2


@contextlib.asynccontextmanager
async def flapping(nodes):
    async def flap():
        while True:
            drop(*packets_of(nodes[0]))
            await asyncio.sleep(FLAP_DOWN_SECONDS)
            drop()
            await asyncio.sleep(FLAP_UP_SECONDS)

    flaps = asyncio.create_task(flap())
    yield
    flaps.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await flaps
    drop()


@contextlib.asynccontextmanager
async def large_packets(nodes):
    drop(*(f"{match} ip length > {PACKET_BYTES_MAX}" for match in packets_of(nodes[0])))
    yield
    drop()


@contextlib.asynccontextmanager
async def cut_pair(nodes):
    one, other = (node.link.address for node in nodes[:2])
    drop(f"ip saddr {one} ip daddr {other}", f"ip saddr {other} ip daddr {one}")
    yield
    drop()


@contextlib.asynccontextmanager
async def far_node(nodes):
    """Nodes that are short of CPU do not recognize a slow link, so on a busy machine the fault lasts until they have."""

    async def has_no_shards():
        leaders = await nodes[-1].leaders()
        return leaders and not shards_led(leaders)[nodes[0].name]

    with nodes[0].link.delayed(FAR_ROUND_TRIP_SECONDS):
        yield lambda: until(f"{nodes[0].name} gives up its shards", has_no_shards)


@contextlib.asynccontextmanager
async def evenly_slow(nodes):
    with contextlib.ExitStack() as delays:
        # A packet between two nodes passes the links of both.
        for node in nodes:
            delays.enter_context(node.link.delayed(EVEN_ROUND_TRIP_SECONDS / 2))
        yield


def packets_of(node):
    return [f"ip {end} {node.link.address}" for end in ("saddr", "daddr")]


async def test(fault, verdict, cluster, tasks):
    nodes = random.sample(cluster.nodes, len(cluster.nodes))
    print(f"the order of the nodes: {', '.join(node.name for node in nodes)}")
    await cluster.start()
    seen = Bystanders(cluster.nodes)
    await seen.start(tasks)
    await asyncio.sleep(UNDISTURBED_SECONDS)
    leaders_before, began = await nodes[-1].leaders(), time.monotonic()
    async with fault(nodes) as until_recognized:
        print(f"the fault begins at {time.strftime('%T', time.gmtime())} UTC")
        named_from = began + judge.GRACE_SECONDS
        if until_recognized and os.environ.get("TIMED") != "1":
            # The verdict says what is missing.
            with contextlib.suppress(Failure):
                await until_recognized()
                print(f"it is recognized after {time.monotonic() - began:.1f} s")
            named_from = max(named_from, time.monotonic() + judge.GRACE_SECONDS)
        await asyncio.sleep(named_from + FAULT_SECONDS - judge.GRACE_SECONDS - time.monotonic())
        run = judge.Run(nodes, seen, began, named_from, time.monotonic(), leaders_before, await nodes[-1].leaders())
    problems = list(verdict(run))
    for problem in problems:
        print(f"wrong: {problem}")
    await cluster.until_well()
    print(f"{time.monotonic() - run.ended:.1f} s after the repair, all is well and the leaders are spread")
    await seen.check_ledger()
    if problems:
        raise Failure(f"{fault.__name__}: {problems[0]}")


VERDICTS = {
    flapping: judge.one_bad_node,
    large_packets: judge.one_bad_node,
    cut_pair: judge.one_of_two_withdraws,
    far_node: judge.one_bad_node,
    evenly_slow: judge.nobody_is_blamed,
}
CASES = {fault.__name__: functools.partial(test, fault, verdict) for fault, verdict in VERDICTS.items()}
