"""The clients and the monitoring of every node during a fault. They record what they see, and judge only the ledger."""

import asyncio
import collections
import itertools
import random
import time

from client import Client
from nodes import Failure, until

from links.exchanges import answer, serve_during, subscribe

DEVICES_PER_NODE = 4
PUBLISH_PAUSE_SECONDS = 0.3
NEWCOMER_PAUSE_SECONDS = 0.5
RECONNECT_PAUSE_SECONDS = 0.5
MONITOR_PAUSE_SECONDS = 1
# Some messages fill a packet, or a link that drops large packets might never be given one.
PAYLOAD_BYTES = [200] * 9 + [2000]
# How a client fails: the connection ends, an answer is late, or a request is refused.
HARMS = (OSError, EOFError, Failure)


class Record:
    """Values with their node and their time."""

    def __init__(self):
        self.entries = []

    def add(self, node, value):
        self.entries.append((time.monotonic(), node, value))

    def of(self, nodes, since, before):
        return [value for at, node, value in self.entries if node in nodes and since <= at < before]

    def last_time(self, nodes, since, before):
        return max((at for at, node, _ in self.entries if node in nodes and since <= at < before), default=None)


class Bystanders:
    def __init__(self, nodes):
        self.nodes = nodes
        self.harms, self.puback_seconds, self.newcomer_seconds = Record(), Record(), Record()
        self.readiness, self.findings = Record(), Record()
        self.acknowledged, self.received = set(), collections.Counter()
        self.subscribed = set()
        self.is_publishing = False

    async def start(self, tasks):
        """The devices form a ring, in which each publishes to one on the next node."""
        homes = self.nodes * DEVICES_PER_NODE
        for index, node in enumerate(homes):
            tasks.create_task(self.device(node, f"device-{index}", f"device-{(index + 1) % len(homes)}"))
        await until("every device has subscribed", lambda: len(self.subscribed) == len(homes))
        self.is_publishing = True
        for node in self.nodes:
            tasks.create_task(self.newcomers(node, tasks))
            tasks.create_task(self.monitor(node))

    async def check_ledger(self):
        since = time.monotonic()
        await until("every node acknowledges again", lambda: all(self.puback_seconds.of([node], since, float("inf")) for node in self.nodes))
        self.is_publishing = False

        def missing():
            return sorted(self.acknowledged - self.received.keys())

        await until(lambda: f"{len(missing())} acknowledged messages arrive, such as {missing()[:5]}", lambda: not missing())
        print(f"ledger: {len(self.acknowledged)} acknowledged, none lost, {self.received.total() - len(self.received)} repeated")

    async def device(self, node, name, receiver):
        client = Client(name, 5, expiry=3600, on_message=lambda _, payload: self.received.update([payload.rstrip()]))
        keys = (f"{name}:{number}".encode() for number in itertools.count())
        while True:
            await self.visit(node, client, "device", lambda: self.publish(node, client, receiver, keys))
            await asyncio.sleep(RECONNECT_PAUSE_SECONDS)

    async def publish(self, node, client, receiver, keys):
        if client.name not in self.subscribed:
            await subscribe(client, client.name, 1)
            self.subscribed.add(client.name)
        while True:
            await asyncio.sleep(PUBLISH_PAUSE_SECONDS * random.uniform(0.5, 1.5))
            if self.is_publishing:
                await self.publish_one(node, client, receiver, next(keys))

    async def publish_one(self, node, client, receiver, key):
        began, answered = time.monotonic(), asyncio.Event()

        def on_acknowledged():
            self.acknowledged.add(key)
            self.puback_seconds.add(node, time.monotonic() - began)
            answered.set()

        client.publish(receiver, key.ljust(random.choice(PAYLOAD_BYTES)), 1, on_acknowledged=on_acknowledged)
        await answer("PUBACK", answered.wait())

    async def newcomers(self, node, tasks):
        """Each comes on time, however long those before it wait."""
        for number in itertools.count():
            tasks.create_task(self.newcomer(node, Client(f"new-{node.name}-{number}", 5)))
            await asyncio.sleep(NEWCOMER_PAUSE_SECONDS)

    async def newcomer(self, node, client):
        began = time.monotonic()

        async def work():
            await subscribe(client, client.name, 1)
            self.newcomer_seconds.add(node, time.monotonic() - began)

        await self.visit(node, client, "newcomer", work)

    async def visit(self, node, client, role, work):
        """Connects, and serves the client until the coroutine function `work` returns. Records how that fails."""
        try:
            await answer("CONNACK", client.connect(node.port, node.host))
            await serve_during(client, work())
            await client.leave(with_disconnect=True)
        except HARMS as error:
            what = "the connection has ended" if isinstance(error, EOFError) else str(error).replace(f" of {client.name}", "")
            self.harms.add(node, f"{role} of {node.name}: {what}")
            await client.leave(with_disconnect=False)

    async def monitor(self, node):
        while True:
            self.readiness.add(node, await node.is_ready())
            if "findings" in (health := await node.ask("health")):
                self.findings.add(node, {(finding["kind"], finding["node"]) for finding in health["findings"]})
            await asyncio.sleep(MONITOR_PAUSE_SECONDS)
