"""The clients of the mixed fleet, and the ledger of what they were promised."""

import asyncio
import collections
import functools
import itertools
import random

from client import Client
from nodes import Failure, until

DAY = 86_400
# Session and retained message of a visitor expire after so many seconds.
VISITOR_EXPIRY = 30
CAMERAS = 4
PICTURE_BYTES_MAX = 768 << 10


class Ledger:
    def __init__(self):
        self.acknowledged = collections.defaultdict(set)
        self.acknowledged_bytes = 0
        # By receiver (a persistent session or a shared subscription): its topics' prefix, its QoS, and how often each message came.
        self.receivers = {}

    def acknowledge(self, topic, number, size):
        self.acknowledged[topic].add(number)
        self.acknowledged_bytes += size

    def receiver(self, name, prefix, qos):
        _, _, counts = self.receivers.setdefault(name, (prefix, qos, collections.Counter()))
        return lambda topic, payload: counts.update([(topic, int(payload[:10]))])

    def missing(self):
        return [
            (name, topic, number)
            for name, (prefix, _, counts) in self.receivers.items()
            for topic, numbers in self.acknowledged.items()
            if topic.startswith(prefix)
            for number in numbers
            if (topic, number) not in counts
        ]

    def repeated_at_qos_2(self):
        return [
            (name, topic, number)
            for name, (_, qos, counts) in self.receivers.items()
            for (topic, number), count in counts.items()
            if qos == 2 and "/qos2/" in topic and count > 1
        ]


class Fleet:
    """Every client connects to a random node, stays for a while, leaves with or without DISCONNECT, and returns."""

    def __init__(self, ports, tasks):
        self.ports, self.tasks = ports, tasks
        self.ledger = Ledger()
        self.counts = collections.Counter()
        self.is_ending = False

    async def start(self):
        subscribed = set()
        subscribers = [("archive-0", 4, "sensors/", 2, 10), ("archive-1", 5, "sensors/", 2, 10), ("archive-2", 5, "sensors/", 1, 90)]
        subscribers += [(f"recorder-{index}", 4 + index % 2, f"cameras/{index}/", 1, 10) for index in range(CAMERAS)]
        subscribers += [(f"worker-{index}", 4 + index % 2, "sensors/", 1, 20) for index in range(3)]
        for name, version, prefix, qos, away in subscribers:
            share = "$share/workers/" if name.startswith("worker") else ""
            client = Client(name, version, expiry=DAY, on_message=self.ledger.receiver(share or name, prefix, qos))
            subscribe = functools.partial(client.subscribe, f"{share}{prefix}#", qos, functools.partial(subscribed.add, name))
            self.keep(client, on_new_session=subscribe, away=away)
        await until("every persistent subscriber has its SUBACK", lambda: len(subscribed) == len(subscribers))

        for index, (version, qos, expiry) in enumerate(itertools.product((4, 5), (1, 2), (0, DAY))):
            client = Client(f"sensor-{index}", version, expiry=expiry, will=f"wills/sensor-{index}")
            self.keep(client, each_second=self.numbered(client, f"sensors/qos{qos}/{index}", qos, 300))
        for index in range(CAMERAS):
            client = Client(f"camera-{index}", 4 + index // 2, expiry=DAY)
            self.keep(client, each_second=self.numbered(client, f"cameras/{index}/picture", 1, PICTURE_BYTES_MAX), away=1)
        for index, (version, qos) in enumerate(itertools.product((4, 5), (0, 1))):
            switch = Client(f"switch-{index}", version)
            self.keep(switch, each_second=functools.partial(self.set_state, switch, qos))
        for index, (version, qos) in enumerate(itertools.product((4, 5), (0, 1, 2))):
            display = Client(f"display-{index}", version, on_message=self.count)
            topic_filter = ("states/#", "wills/#", "sensors/+/1")[(qos + version) % 3]
            self.keep(display, on_new_session=functools.partial(display.subscribe, topic_filter, qos))
        self.tasks.create_task(self.send_visitors())

    def count(self, topic, _payload):
        self.counts[f"{topic.split('/')[0]} to clean sessions"] += 1

    def numbered(self, client, topic, qos, bytes_max):
        numbers = itertools.count()

        def publish():
            number, size = next(numbers), random.randint(10, bytes_max)
            payload = b"%10d" % number + bytes(size - 10)
            client.publish(topic, payload, qos, on_acknowledged=lambda: self.ledger.acknowledge(topic, number, size))

        return publish

    @staticmethod
    def set_state(client, qos):
        """Replaces or deletes one of a fixed number of retained messages."""
        client.publish(f"states/{random.randrange(100)}", random.choice([b"on", b"off", b""]), qos, retain=True)

    async def send_visitors(self):
        for number in itertools.count():
            if self.is_ending:
                return
            self.tasks.create_task(self.visit(f"visitor-{number}"))
            await asyncio.sleep(0.5)

    async def visit(self, name):
        """A client id that never returns. Everything that it leaves behind expires."""
        version, expiry = random.choice([(4, 0), (5, 0), (5, VISITOR_EXPIRY)])
        client = Client(name, version, expiry=expiry, will=f"wills/{name}", on_message=self.count)

        def greet():
            client.subscribe(f"visitors/{name}/+", 1)
            client.publish(f"visitors/{name}/hello", bytes(1000), random.randrange(3), retain=version == 5, expiry=VISITOR_EXPIRY)

        self.counts["client ids used once"] += 1
        await self.stay(client, random.uniform(0.1, 3), lambda _: greet(), None)

    def keep(self, client, *, on_new_session=None, each_second=None, away=3):
        has_session = False

        def on_connect(is_present):
            nonlocal has_session
            if has_session and not is_present:
                raise Failure(f"the persistent session of {client.name} is gone")
            if on_new_session and not has_session:
                on_new_session()
            has_session = client.expiry > 0

        async def come_and_go():
            while True:
                await self.stay(client, random.uniform(5, 60), on_connect, each_second)
                await asyncio.sleep(random.uniform(0, 1 if self.is_ending else away))

        self.tasks.create_task(come_and_go())

    async def stay(self, client, seconds, on_connect, each_second):
        """One connection."""

        async def work():
            while each_second and not self.is_ending:
                each_second()
                await asyncio.sleep(1)

        with_disconnect, working = False, None
        try:
            on_connect(await client.connect(random.choice(self.ports)))
            working = asyncio.create_task(work())
            try:
                await asyncio.wait_for(client.serve(), seconds)
            except TimeoutError:
                with_disconnect = random.random() < 0.5
                self.counts[f"connections ended {'with' if with_disconnect else 'without'} DISCONNECT"] += 1
        except (OSError, EOFError):
            self.counts["connections ended or refused by a node"] += 1
        finally:
            if working:
                working.cancel()
        await client.leave(with_disconnect=with_disconnect)
