"""Real client libraries return to a backlog, each behind a slow link of its own. They stay connected, and get all of it."""

import contextlib
import time

import libraries
from ledgers import listed
from nodes import Failure, until

from links.cluster import DEVICE_NETWORK
from links.exchanges import leave_backlog
from links.network import Host, Link

# The edges of Mosquitto are brokers, and have other sessions.
LIBRARIES = [library for library in libraries.LIBRARIES if library != "mosquitto"]
BYTES_PER_SECOND = 5000
ROUND_TRIP_SECONDS = 0.6
BUFFER_MS = 2000
# The backlog lasts longer than twice the usual Keep Alive of a minute, after which a library has given up on its PINGRESP.
MESSAGES, PAYLOAD_BYTES = 650, 1000
ARRIVAL_SECONDS = 3 * MESSAGES * PAYLOAD_BYTES // BYTES_PER_SECOND
# Its publisher and its subscriber.
CONNECTIONS = 2


class Device:
    """The program of a library on its own host."""

    def __init__(self, program, index, node):
        self.program, self.node = program, node
        self.host = Host(f"device-{index}")
        self.link = Link(self.host, DEVICE_NETWORK, index)
        self.host.redirect_loopback(node.port, node.host)
        self.seconds = {}

    def missing(self):
        return [number for number in range(MESSAGES) if number not in self.program.ledger.received]

    def is_done(self, began):
        for step, is_reached in ("SUBACK", self.program.is_subscribed), ("the backlog", not self.missing()):
            if is_reached:
                self.seconds.setdefault(step, time.monotonic() - began)
        return self.program.is_subscribed and not self.missing()

    def problems(self):
        counters = self.host.tcp_counters()
        if (counters["ActiveOpens"], counters["CurrEstab"]) != (CONNECTIONS, CONNECTIONS):
            yield f"has opened {counters['ActiveOpens']} connections instead of {CONNECTIONS}, and has {counters['CurrEstab']}"
        if not self.program.is_subscribed:
            yield "has reported no SUBACK"
        if missing := self.missing():
            yield f"did not get {listed(missing)}"


async def test(cluster, tasks, chosen):
    await cluster.start()
    variants = [(library, variant) for library in chosen for variant in libraries.LIBRARIES[library][1]]
    programs = [libraries.Program(library, variant, qos) for library, variant in variants for qos in (1, 2)]
    devices = [Device(program, index, cluster.nodes[index % len(cluster.nodes)]) for index, program in enumerate(programs)]
    for program in programs:
        payloads = (b"%0*d" % (PAYLOAD_BYTES, number) for number in range(MESSAGES))
        await leave_backlog(cluster.nodes[0], f"{program.name}-subscriber", f"libraries/{program.name}", program.qos, payloads)
    with contextlib.ExitStack() as delays:
        for device in devices:
            delays.enter_context(device.link.delayed(ROUND_TRIP_SECONDS))
            device.link.limit(8 * BYTES_PER_SECOND, BUFFER_MS)
        began = time.monotonic()
        for device in devices:
            tasks.create_task(device.program.run(cluster.folder, device.node.port, device.host.launcher))
        with contextlib.suppress(Failure):
            await until("all arrive", lambda: sum(device.is_done(began) for device in devices) == len(devices), ARRIVAL_SECONDS)
        problems = [f"{device.program.name} {problem}" for device in devices for problem in device.problems()]
    for device in devices:
        print(f"{device.program.name:24}", ", ".join(f"{step} after {seconds:.0f} s" for step, seconds in device.seconds.items()))
    if problems:
        raise Failure("\n".join(problems))
