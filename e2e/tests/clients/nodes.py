"""Three broker processes on the loopback interface, configured by `mqtt-broker local`."""

import asyncio
import contextlib
import http.client
import json
import os
import random
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

NODES = 3
ADMIN_PORT_OFFSET = 1000
PEER_PORT_OFFSET = 2000
# Before a command: the kernel ends the program if the test is killed.
ENDS_WITH_TEST = ["setpriv", "--pdeathsig", "KILL"]


class Failure(Exception):
    """The test has failed, for the reason in the message."""


async def until(what, condition, seconds=60):
    """Waits for a condition, which may be a coroutine. `what` may be a function, for a text that says what is still missing."""
    deadline = time.monotonic() + seconds
    while True:
        result = condition()
        if await result if asyncio.iscoroutine(result) else result:
            return
        if time.monotonic() > deadline:
            raise Failure(f"not within {seconds} s: {what() if callable(what) else what}")
        await asyncio.sleep(0.1)


class Node:
    def __init__(self, folder, index, port):
        self.name = f"node-{index}"
        self.host, self.port = "127.0.0.1", port + index
        self.config = folder / f"{self.name}.yaml"
        self.data = folder / self.name
        self.log = folder / f"{self.name}.log"
        self.environment = {}
        # The words before its command.
        self.launcher = ENDS_WITH_TEST
        self.process = None

    def start(self):
        with self.log.open("a") as log:
            command = [*self.launcher, broker(), "--config", self.config]
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=os.environ | self.environment)

    def admin_address(self):
        return f"{self.host}:{self.port + ADMIN_PORT_OFFSET}"

    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def kill(self):
        if self.is_running():
            self.process.kill()
            self.process.wait()

    async def stop(self):
        self.process.terminate()
        await until(f"{self.name} ends after SIGTERM", lambda: not self.is_running())

    async def request(self, method, path, body=None, seconds=3):
        """Status and body from the admin API; status 0 if it does not answer."""

        def exchange():
            headers = {"content-type": "application/json"} if body else {}
            # A node with logins generates its token.
            with contextlib.suppress(FileNotFoundError):
                headers["authorization"] = "Bearer " + (self.data / f"admin-token-{self.port + ADMIN_PORT_OFFSET}").read_text().strip()
            connection = http.client.HTTPConnection(self.admin_address(), timeout=seconds)
            with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
                connection.request(method, path, body and json.dumps(body), headers)
                response = connection.getresponse()
                return response.status, response.read().decode()
            return 0, ""

        return await asyncio.to_thread(exchange) if self.is_running() else (0, "")

    async def metrics(self):
        _, text = await self.request("GET", "/metrics")
        pairs = (line.rsplit(" ", 1) for line in text.splitlines() if not line.startswith("#"))
        return {name.removeprefix("mqtt_broker_"): float(value) for name, value in pairs}


class Cluster:
    """Writes the files of the nodes, and starts none."""

    def __init__(self, folder):
        self.folder = folder
        port = free_ports()
        command = [broker(), "local", "--nodes", str(NODES), "--data-dir", folder, "--port", str(port), "--print"]
        subprocess.run(command, check=True, capture_output=True)
        self.nodes = [Node(folder, index, port) for index in range(NODES)]

    async def start(self):
        for node in self.nodes:
            node.start()
        await self.until_failover_ready()

    async def until_failover_ready(self):
        async def is_ready():
            metrics = [await node.metrics() for node in self.nodes]
            return all(one.get("members") == NODES and one["failover_ready"] and one["serving"] for one in metrics)

        await until("every node says that one may fail", is_ready, 120)


def disk_bytes(node):
    """The space that the data of a running node takes. A file that is deleted but still open counts too."""
    files = {}
    for path in [*node.data.rglob("*"), *Path(f"/proc/{node.process.pid}/fd").iterdir()]:
        with contextlib.suppress(FileNotFoundError):
            if str(path.resolve()).startswith(f"{node.data.resolve()}/"):
                status = path.stat()
                files[status.st_ino] = status.st_blocks * 512
    return sum(files.values())


def broker():
    if not os.environ.get("BROKER"):
        raise Failure("BROKER is not set: set it to the absolute path of mqtt-broker")
    return os.environ["BROKER"]


def free_ports():
    """The first port of a cluster, below the range that the kernel gives to outgoing connections."""
    for _ in range(100):
        port = random.SystemRandom().randrange(10_000, 18_000)
        with contextlib.ExitStack() as sockets, contextlib.suppress(OSError):
            for offset in (0, ADMIN_PORT_OFFSET, PEER_PORT_OFFSET):
                for index in range(NODES):
                    sockets.enter_context(socket.socket()).bind(("127.0.0.1", port + offset + index))
            return port
    raise Failure("no free ports between 10000 and 20000")


class Finished(Exception):
    """Ends the tasks of a test."""


async def with_tasks(test, cluster):
    try:
        async with asyncio.TaskGroup() as tasks:
            await test(cluster, tasks)
            raise Finished
    except* Finished:
        pass
    except* Failure as failures:
        raise failures.exceptions[0] from None


def run(test):
    """Runs the coroutine `test(cluster, tasks)`, whose tasks end with it. After a failure the logs stay, but not the data."""
    folder = Path(tempfile.mkdtemp(prefix="mqtt-clients-"))
    sys.stdout.reconfigure(line_buffering=True)
    nodes = []
    try:
        cluster = Cluster(folder)
        nodes = cluster.nodes
        asyncio.run(with_tasks(test, cluster))
    except Failure as failure:
        sys.exit(f"FAILED: {failure}\nThe logs are in {folder}")
    finally:
        for node in nodes:
            node.kill()
            shutil.rmtree(node.data, ignore_errors=True)
    shutil.rmtree(folder)
