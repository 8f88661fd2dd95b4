"""The IP bytes that the nodes send to each other: when idle, and further ones for each QoS 1 message."""

import asyncio
import random
import statistics
import subprocess
import time

from client import Client
from nodes import Failure, broker, until

from links.exchanges import connected, serve_during, subscribe

IDLE_SECONDS = 30
IDLE_BYTES_PER_SECOND_MAX = 32_000
PAYLOAD_BYTES = 200
# By messages a second. The lowest rate needs longest to stand out from the idle traffic.
SECONDS = {10: 8, 100: 3, 1000: 3}
# A message queue spreads its topics over its partitions.
TOPICS = 16
SECONDS_PER_MONTH = 30 * 24 * 3600
# The first level of its topics, its filter, and the expiry of its session.
RECEIVERS = {
    "one clean subscriber": ("clean", "clean/#", 0),
    "one persistent subscriber": ("persistent", "persistent/#", 3600),
    "a message queue": ("jobs", "$share/workers/jobs/#", 0),
}


class Meter:
    def __init__(self, nodes):
        self.nodes = nodes
        self.began, self.before = time.monotonic(), self.total()

    def total(self):
        return sum(node.link.ip_bytes()[0] for node in self.nodes)

    def read(self):
        """Bytes and seconds since it was made."""
        return self.total() - self.before, time.monotonic() - self.began


async def test(cluster, _tasks):
    await cluster.start()
    meter = Meter(cluster.nodes)
    await asyncio.sleep(IDLE_SECONDS)
    sent, seconds = meter.read()
    idle = sent / seconds
    print(f"three idle nodes: {idle / 1000:.1f} kB/s, {monthly(idle)}")
    for name, receiver in RECEIVERS.items():
        if "$share" in receiver[1]:
            declare_queue(cluster.nodes[0])
        for rate in SECONDS:
            print(f"{name}, {rate} a second: {await figures(cluster, receiver, rate, idle)}")
    if not 0 < idle <= IDLE_BYTES_PER_SECOND_MAX:
        raise Failure(f"three idle nodes send {idle:.0f} bytes a second, and may send {IDLE_BYTES_PER_SECOND_MAX}")


async def figures(cluster, receiver, rate, idle):
    """The bytes depend on where the shard's leader is, so publisher and receiver take each place once."""
    places = zip(cluster.nodes, cluster.nodes[1:] + cluster.nodes[:1], strict=True)
    readings = [await measure(cluster, source, sink, receiver, rate) for source, sink in places]
    messages = rate * SECONDS[rate]
    further = [(sent - idle * seconds) / messages for sent, seconds in readings]
    mean, reached = statistics.mean(further), messages / statistics.mean(seconds for _, seconds in readings)
    spread = f"{min(further):.0f} to {max(further):.0f}"
    return f"{mean:.0f} further bytes a message ({spread}), {monthly(idle + mean * rate)}; {reached:.0f} a second were reached"


async def measure(cluster, source, sink, receiver, rate):
    level, topic_filter, expiry = receiver
    payloads = [random.randbytes(PAYLOAD_BYTES) for _ in range(rate * SECONDS[rate])]
    awaited, reading = set(payloads), None

    async def publish():
        nonlocal reading
        await subscribe(subscriber, topic_filter, 1)
        meter = Meter(cluster.nodes)
        for number, payload in enumerate(payloads, 1):
            publisher.publish(f"{level}/{number % TOPICS}", payload, 1)
            await asyncio.sleep(meter.began + number / rate - time.monotonic())
        await until(lambda: f"{len(awaited)} more messages on {level}", lambda: not awaited and not publisher.unacknowledged)
        reading = meter.read()

    subscriber = Client(f"{level}-subscriber", 5, expiry=expiry, on_message=lambda _, payload: awaited.discard(payload))
    # MQTT 3.1.1 has no Receive Maximum, so the publisher may keep its rate whatever is in flight.
    publisher = Client(f"{level}-publisher", 4)
    async with connected(subscriber, sink), connected(publisher, source):
        await serve_during(subscriber, serve_during(publisher, publish()))
    return reading


def declare_queue(node):
    command = [broker(), "ctl", "queue", "declare", "jobs", "--filter", "jobs/#", "--group", "workers"]
    subprocess.run(command, env={"MQTT_BROKER_ADMIN": node.admin_address()}, check=True, stdout=subprocess.DEVNULL)


def monthly(bytes_per_second):
    return f"{bytes_per_second * SECONDS_PER_MONTH / 1e9:.0f} GB a month"
