"""Real client libraries through faults of three nodes: what a library reported as sent arrives, and each one returns by itself.

BROKER is the program to test. Each library has a program in programs/, with a persistent publisher and subscriber, automatic reconnection,
and otherwise defaults. It is called with PORT NAME QOS, publishes each line of its input on libraries/NAME, and prints `subscribed`,
`sent LINE` when the library reports success, and `received LINE`. Node-RED and Mosquitto edges are run in the same way; ledgers.py and
edges.py say what each must keep.
"""

import argparse
import asyncio
import collections
import contextlib
import itertools
import os
import subprocess
import time
from pathlib import Path

from client import Client
from edges import ROLES, STATE_TOPIC, EdgeLedger
from faults import FAULTS, prepare_stalls
from ledgers import Ledger, NodeRedLedger, listed
from nodes import ENDS_WITH_TEST, Failure, run, until
from service import Service

HERE = Path(__file__).resolve().parent
PROGRAMS = HERE / "programs"
# Shared with broker/tests/clients.
INSTALLED = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "mqtt-broker/clients"
PYTHON = [INSTALLED / "asyncio/bin/python", "-u"]
JAVA = ["java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", f".:{INSTALLED}/maven/*"]
# The command of each library, and the last argument of each of its variants.
LIBRARIES = {
    "aiomqtt": ([*PYTHON, PROGRAMS / "with_aiomqtt.py"], ["4", "5"]),
    "gmqtt": ([*PYTHON, PROGRAMS / "with_gmqtt.py"], ["5"]),
    "mqtt.js": (["env", f"NODE_PATH={INSTALLED}/node/node_modules", "node", PROGRAMS / "mqtt_js.js"], ["4", "5"]),
    "paho3": ([*JAVA, "Paho3"], ["4"]),
    "paho5": ([*JAVA, "Paho5"], ["5"]),
    "hivemq": ([*JAVA, "HiveMq"], ["5"]),
    "autopaho": (["./autopaho"], ["direct", "queue"]),
    "node-red": (["env", f"NODE_PATH={INSTALLED}/node-red/node_modules", "node", PROGRAMS / "node_red.js"], ["4", "5"]),
    "mosquitto": ([*PYTHON, PROGRAMS / "mosquitto_edges.py"], ["4", "5"]),
}
# Of those that promise more than a client library does.
LEDGERS = {"node-red": NodeRedLedger, "mosquitto": EdgeLedger}
MESSAGES_PER_SECOND = 5
# A program that is so many numbers behind gets only one a second, or its backlog would keep a slow machine from ever catching up.
BEHIND_MAX = 15
# Paho Java and HiveMQ's client double their delay after each failed attempt, up to about two minutes.
RETURN_SECONDS = 150
ARRIVAL_SECONDS = 30
# More than the broker's Receive Maximum and its window, and than the excess that it tolerates from any client.
BACKLOG_MESSAGES = 1200
# Five times the window of an edge, so that a fault finds that full.
BURST_MESSAGES = 100


class Program:
    """One library at one QoS."""

    def __init__(self, library, variant, qos):
        self.name = f"{library}-{variant}-qos{qos}"
        self.library, self.variant, self.qos = library, variant, qos
        self.is_subscribed = False
        self.ledger = LEDGERS.get(library, Ledger)(self.name, variant, qos)
        self.process = None

    async def run(self, folder, port, launcher=ENDS_WITH_TEST):
        command = [*launcher, *LIBRARIES[self.library][0], str(port), self.name, str(self.qos), self.variant]
        with (folder / f"{self.name}.log").open("w") as log:
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": log}
            self.process = await asyncio.create_subprocess_exec(*command, cwd=folder, **pipes)
        try:
            async for line in self.process.stdout:
                match line.decode().split():
                    case ["subscribed"]:
                        self.is_subscribed = True
                    case [word, number] if word in self.ledger.reports:
                        self.ledger.reports[word][int(number)] += 1
            raise Failure(f"{self.name} has ended with status {await self.process.wait()}")
        finally:
            with contextlib.suppress(ProcessLookupError):
                self.process.kill()
            await self.process.wait()


class Traffic:
    """Gives every program rising numbers to publish, whatever happens to the nodes."""

    def __init__(self, programs):
        self.programs = programs
        self.number = 0
        self.problems = []

    async def feed(self):
        # The numbers of a burst are not among them, so they put no library behind.
        recent = collections.deque([-1] * BEHIND_MAX, BEHIND_MAX)
        for count in itertools.count():
            for program in self.programs:
                if program.ledger.has_passed(recent[0]) or count % MESSAGES_PER_SECOND == 0:
                    program.process.stdin.write(b"%d\n" % self.number)
            recent.append(self.number)
            self.number += 1
            await asyncio.sleep(1 / MESSAGES_PER_SECOND)

    def burst(self, count):
        """Gives the edges so many numbers at once, and returns those."""
        numbers = range(self.number, self.number + count)
        self.number += count
        for edge in edges_among(self.programs):
            edge.process.stdin.write(b"".join(b"%d\n" % number for number in numbers))
        return numbers

    async def check(self, when):
        """A program that fails is left out from then on, so that one run shows the problems of all."""
        mark, began = self.number, time.monotonic()
        with contextlib.suppress(Failure):
            await until("all return", lambda: all(program.ledger.has_passed(mark) for program in self.programs), RETURN_SECONDS)
        print(f"{when}: waited {time.monotonic() - began:.1f} s for a new message of every library")
        self.leave_out(when, lambda program: not program.ledger.has_passed(mark) and f"did not return within {RETURN_SECONDS} s")
        mark = self.number
        with contextlib.suppress(Failure):
            await until("all arrive", lambda: not any(program.ledger.problem(mark) for program in self.programs), ARRIVAL_SECONDS)
        self.leave_out(when, lambda program: program.ledger.problem(mark))

    def leave_out(self, when, problem_of):
        for program in list(self.programs):
            if problem := problem_of(program):
                self.problems.append(f"{when}: {program.name} {problem}")
                print(self.problems[-1])
                self.programs.remove(program)


def edges_among(programs):
    return [program for program in programs if program.library == "mosquitto"]


async def backlog(traffic, service):
    """With their links down, messages wait at one edge. Then they wait in the broker for the other one."""
    edges = edges_among(traffic.programs)
    ledgers = [edge.ledger for edge in edges]
    service.cut_off({f"{edge.name}-{role}" for edge in edges for role in ROLES})
    await until("the wills say that every edge is gone", lambda: all(set(ledger.states.values()) == {b"0"} for ledger in ledgers))
    numbers = traffic.burst(BACKLOG_MESSAGES)
    await until("the edges have taken their backlog", lambda: all(numbers[-1] in ledger.sent for ledger in ledgers), RETURN_SECONDS)
    service.cut_off({f"{edge.name}-subscriber" for edge in edges})
    with contextlib.suppress(Failure):
        await until("the backlog is here", lambda: all(numbers[-1] in ledger.witnessed for ledger in ledgers), RETURN_SECONDS)
    service.cut_off(set())
    await traffic.check("backlog")

    def repeated(program):
        """No connection has ended while these were in flight, so they come once also without a session."""
        twice = [number for number in numbers if program.qos == 2 and program.ledger.witnessed[number] > 1]
        return twice and f"sent {listed(twice)} of its backlog twice at QoS 2"

    traffic.leave_out("backlog", repeated)


async def witness(cluster, programs, on_subscribed):
    """A subscriber that follows the standard, to tell a message that was never stored from one that a library's subscriber lost."""
    numbers = {f"libraries/{program.name}": program.ledger.witnessed for program in programs}
    states = {topic: edge.ledger.states for edge in edges_among(programs) for topic in edge.ledger.states}

    def on_message(topic, payload):
        if topic in states:
            states[topic][topic] = payload
        elif int(payload) >= 0:
            numbers[topic][int(payload)] += 1

    client = Client("witness", 5, expiry=3600, on_message=on_message)
    for node in itertools.cycle(reversed(cluster.nodes)):
        with contextlib.suppress(OSError, EOFError):
            if node.is_running():
                await client.connect(node.port)
                client.subscribe(STATE_TOPIC.format("+"), 1)
                client.subscribe("libraries/#", 2, on_subscribed)
                await client.serve()
        await client.leave(with_disconnect=False)
        await asyncio.sleep(0.2)


def build(libraries, folder):
    has_java = any(LIBRARIES[library][0][0] == "java" for library in libraries)
    subprocess.run([HERE / "install", INSTALLED, *(["java"] if has_java else []), *({"node-red"} & set(libraries))], check=True)
    if has_java:
        subprocess.run(["javac", "-cp", f"{INSTALLED}/maven/*", "-d", folder, *PROGRAMS.glob("*.java")], check=True)
    if "autopaho" in libraries:
        subprocess.run(["go", "build", "-buildvcs=false", "-o", folder / "autopaho"], cwd=PROGRAMS / "autopaho", check=True)


async def test(cluster, tasks, libraries, faults):
    build(libraries, cluster.folder)
    if any(fault.startswith("stall") for fault in faults):
        prepare_stalls(cluster)
    for node in cluster.nodes if "node-red" in libraries else []:
        node.config.write_text(f"{node.config.read_text()}copy_per_subscription_identifier: true\n")
    await cluster.start()
    service = Service(cluster.nodes)
    await service.start(tasks)
    programs = [Program(library, variant, qos) for library in libraries for variant in LIBRARIES[library][1] for qos in (1, 2)]
    for edge in edges_among(programs):
        service.taps |= edge.ledger.taps
    is_witnessed = asyncio.Event()
    tasks.create_task(witness(cluster, programs, is_witnessed.set))
    for program in programs:
        tasks.create_task(program.run(cluster.folder, service.port))
    await until("the test's own subscriber has its SUBACK", is_witnessed.is_set)
    await until(
        lambda: f"SUBACK for {[program.name for program in programs if not program.is_subscribed]}",
        lambda: all(program.is_subscribed for program in programs),
    )

    traffic = Traffic(list(programs))
    tasks.create_task(traffic.feed())
    await traffic.check("start")
    if "mosquitto" in libraries:
        await backlog(traffic, service)
    for fault in faults:
        traffic.burst(BURST_MESSAGES)
        async with FAULTS[fault](cluster, service):
            await traffic.check(fault)
        await cluster.until_failover_ready()
    await traffic.check("end")
    for program in programs:
        print(f"{program.name:24} {len(program.ledger.sent):4} reported as sent, {len(program.ledger.received):4} received")
    for edge in edges_among(programs):
        for fault in edge.ledger.own_faults():
            print(f"Mosquitto's own fault: {edge.name} {fault}")
    if traffic.problems:
        raise Failure("\n".join(traffic.problems))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--libraries", nargs="+", choices=LIBRARIES, default=list(LIBRARIES))
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=list(FAULTS))
    arguments = parser.parse_args()
    run(lambda cluster, tasks: test(cluster, tasks, arguments.libraries, arguments.faults))
