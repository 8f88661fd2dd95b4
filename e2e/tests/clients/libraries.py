"""Real client libraries through faults of three nodes: what a library reported as sent arrives, and each one returns by itself.

BROKER is the program to test. Each library has a program in programs/, with a persistent publisher and subscriber, automatic reconnection,
and otherwise defaults. It is called with PORT NAME QOS, publishes each line of its input on libraries/NAME, and prints `subscribed`,
`sent LINE` when the library reports success, and `received LINE`.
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
from faults import FAULTS, prepare_stalls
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
}
MESSAGES_PER_SECOND = 5
# A program that is so many numbers behind gets only one a second, or its backlog would keep a slow machine from ever catching up.
BEHIND_MAX = 15
# Paho Java and HiveMQ's client double their delay after each failed attempt, up to about two minutes.
RETURN_SECONDS = 150
ARRIVAL_SECONDS = 30


class Program:
    """One library at one QoS."""

    def __init__(self, library, variant, qos):
        self.name = f"{library}-{variant}-qos{qos}"
        self.library, self.variant, self.qos = library, variant, qos
        self.is_subscribed = False
        self.sent, self.received = set(), set()
        # How often the test's own subscriber got each message.
        self.witnessed = collections.Counter()
        self.process = None

    async def run(self, folder, port):
        command = [*ENDS_WITH_TEST, *LIBRARIES[self.library][0], str(port), self.name, str(self.qos), self.variant]
        with (folder / f"{self.name}.log").open("w") as log:
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": log}
            self.process = await asyncio.create_subprocess_exec(*command, cwd=folder, **pipes)
        try:
            async for line in self.process.stdout:
                match line.decode().split():
                    case ["subscribed"]:
                        self.is_subscribed = True
                    case ["sent", number]:
                        self.sent.add(int(number))
                    case ["received", number]:
                        self.received.add(int(number))
            raise Failure(f"{self.name} has ended with status {await self.process.wait()}")
        finally:
            with contextlib.suppress(ProcessLookupError):
                self.process.kill()
            await self.process.wait()

    def problem(self, mark):
        """What is wrong with the messages before `mark`, given that a later one has arrived."""
        sent = {number for number in self.sent if number < mark}
        if lost := sent - self.witnessed.keys():
            return f"reported {sorted(lost)} as sent, but the test's own subscriber did not get them"
        if lost := sent - self.received:
            return f"did not receive {sorted(lost)}, which the test's own subscriber got"
        # Only the test's own subscriber is judged: several libraries pass a repeated QoS 2 PUBLISH to the application again.
        if self.qos == 2 and (twice := [number for number, count in self.witnessed.items() if count > 1]):
            return f"published {twice} once at QoS 2, but the test's own subscriber got them twice"
        return None

    def has_passed(self, mark):
        """Whether publisher and subscriber both work, with a message from `mark` on."""
        return max(self.sent & self.received, default=-1) >= mark


class Traffic:
    """Gives every program rising numbers to publish, whatever happens to the nodes."""

    def __init__(self, programs):
        self.programs = programs
        self.number = 0
        self.problems = []

    async def feed(self):
        while True:
            for program in self.programs:
                if program.has_passed(self.number - BEHIND_MAX) or self.number % MESSAGES_PER_SECOND == 0:
                    program.process.stdin.write(b"%d\n" % self.number)
            self.number += 1
            await asyncio.sleep(1 / MESSAGES_PER_SECOND)

    async def check(self, when):
        """A program that fails is left out from then on, so that one run shows the problems of all."""
        mark, began = self.number, time.monotonic()
        with contextlib.suppress(Failure):
            await until("all return", lambda: all(program.has_passed(mark) for program in self.programs), RETURN_SECONDS)
        print(f"{when}: waited {time.monotonic() - began:.1f} s for a new message of every library")
        self.leave_out(when, lambda program: not program.has_passed(mark) and f"did not return within {RETURN_SECONDS} s")
        mark = self.number
        with contextlib.suppress(Failure):
            await until("all arrive", lambda: not any(program.problem(mark) for program in self.programs), ARRIVAL_SECONDS)
        self.leave_out(when, lambda program: program.problem(mark))

    def leave_out(self, when, problem_of):
        for program in list(self.programs):
            if problem := problem_of(program):
                self.problems.append(f"{when}: {program.name} {problem}")
                print(self.problems[-1])
                self.programs.remove(program)


async def witness(cluster, programs, on_subscribed):
    """A subscriber that follows the standard, to tell a message that was never stored from one that a library's subscriber lost."""
    by_topic = {f"libraries/{program.name}": program for program in programs}
    client = Client("witness", 5, expiry=3600, on_message=lambda topic, payload: by_topic[topic].witnessed.update([int(payload)]))
    for node in itertools.cycle(reversed(cluster.nodes)):
        with contextlib.suppress(OSError, EOFError):
            if node.is_running():
                await client.connect(node.port)
                client.subscribe("libraries/#", 2, on_subscribed)
                await client.serve()
        await client.leave(with_disconnect=False)
        await asyncio.sleep(0.2)


def build(libraries, folder):
    has_java = any(LIBRARIES[library][0][0] == "java" for library in libraries)
    subprocess.run([HERE / "install", INSTALLED, *(["java"] if has_java else [])], check=True)
    if has_java:
        subprocess.run(["javac", "-cp", f"{INSTALLED}/maven/*", "-d", folder, *PROGRAMS.glob("*.java")], check=True)
    if "autopaho" in libraries:
        subprocess.run(["go", "build", "-buildvcs=false", "-o", folder / "autopaho"], cwd=PROGRAMS / "autopaho", check=True)


async def test(cluster, tasks, libraries, faults):
    build(libraries, cluster.folder)
    if any(fault.startswith("stall") for fault in faults):
        prepare_stalls(cluster)
    await cluster.start()
    service = Service(cluster.nodes)
    await service.start(tasks)
    programs = [Program(library, variant, qos) for library in libraries for variant in LIBRARIES[library][1] for qos in (1, 2)]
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
    for fault in faults:
        async with FAULTS[fault](cluster, service):
            await traffic.check(fault)
        await cluster.until_failover_ready()
    await traffic.check("end")
    for program in programs:
        print(f"{program.name:24} {len(program.sent):4} reported as sent, {len(program.received):4} received")
    if traffic.problems:
        raise Failure("\n".join(traffic.problems))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--libraries", nargs="+", choices=LIBRARIES, default=list(LIBRARIES))
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=list(FAULTS))
    arguments = parser.parse_args()
    run(lambda cluster, tasks: test(cluster, tasks, arguments.libraries, arguments.faults))
