"""Requests of a client that wait for their answers."""

import asyncio
import contextlib

from client import Client
from nodes import Failure

# A request that has no answer for so long counts as refused.
ANSWER_SECONDS = 10
BACKLOG_IN_FLIGHT = 20


async def answer(name, awaitable):
    try:
        async with asyncio.timeout(ANSWER_SECONDS):
            await awaitable
    except TimeoutError:
        raise TimeoutError(f"no {name} within {ANSWER_SECONDS} s") from None


async def subscribe(client, topic_filter, qos):
    answered = asyncio.Event()
    client.subscribe(topic_filter, qos, answered.set)
    await answer("SUBACK", answered.wait())


async def serve_during(client, work):
    """Ends with the coroutine `work`, or with the error that ends the connection."""
    both = [asyncio.create_task(work), asyncio.create_task(client.serve())]
    try:
        done, _ = await asyncio.wait(both, return_when=asyncio.FIRST_COMPLETED)
        for task in done:
            task.result()
    finally:
        for task in both:
            task.cancel()
        await asyncio.gather(*both, return_exceptions=True)


@contextlib.asynccontextmanager
async def connected(client, node):
    """For a client that nothing should disturb."""
    try:
        await client.connect(node.port, node.host)
        yield client
    except (OSError, EOFError) as error:
        raise Failure(f"{client.name} on {node.name}: {error!r}") from None
    await client.leave(with_disconnect=True)


async def leave_backlog(node, client_id, topic, qos, payloads):
    """Makes a persistent session, and queues these messages for it while it is absent."""
    async with connected(Client(client_id, 5, expiry=3600), node) as absent:
        await serve_during(absent, subscribe(absent, topic, qos))
    window = asyncio.Semaphore(BACKLOG_IN_FLIGHT)

    async def publish(feeder):
        for payload in payloads:
            await answer("acknowledgement", window.acquire())
            feeder.publish(topic, payload, qos, on_acknowledged=window.release)
        for _ in range(BACKLOG_IN_FLIGHT):
            await answer("acknowledgement", window.acquire())

    async with connected(Client(f"feeder-{client_id}", 5), node) as feeder:
        await serve_during(feeder, publish(feeder))
