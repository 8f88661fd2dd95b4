"""python3 -B endurance.py: for ENDURANCE_MINUTES (36), three nodes and a bridge hold a constant amount of state while every name is new.

No acknowledged message may be lost, and memory, disk space, descriptors and metric series must level off. BROKER and BRIDGE are the
programs to test. ONLY=WORD,WORD runs the loads whose names contain one of the words, to find the cause of a growth.
"""

import asyncio
import collections
import contextlib
import itertools
import json
import os
import subprocess
import time
from pathlib import Path

from churn import PASSWORD, Churn, Ledger
from nodes import (
    ADMIN_PORT_OFFSET,
    ENDS_WITH_TEST,
    Failure,
    Node,
    disk_bytes,
    free_ports,
    run,
    until,
)

MIB = 1 << 20
# In a small store, the logs are compacted every few minutes.
STORE_BYTES = 96 * MIB
SAMPLE_SECONDS = 2
GROWTH_MAX = 1.1
# Full caches make a node so large that a leak could hide in a tenth of it.
MEMORY_GROWTH_MAX_MIB_PER_MINUTE = 0.5
# For each load: how many rounds run at the same time, and how many each of those begins in a second.
# A round waits for several syncs, so with fewer at a time, a slow disk would lower the rate and the caches would fill too late.
LOADS = {
    Churn.clean_clients: (40, 1.5),
    Churn.expiring_sessions: (20, 1),
    Churn.retained_topics: (4, 1),
    Churn.users_and_suspensions: (12, 0.5),
    Churn.refused_logins: (3, 5),
    Churn.message_queues: (1, 0.3),
    Churn.console: (1, 0.5),
    Churn.backups: (1, 0.05),
}
LEDGER_MESSAGES_PER_SECOND = 25
SETTINGS = """
presence: {{ enabled: true, offline_expiry_seconds: 5 }}
quotas: [{{ name: pods, bytes_max: 1073741824, client_id_prefixes: [pod-], queue_prefixes: [q], topic_prefixes: [state/] }}]
auth:
  stored_users: true
  acl_file: {acl}
  sources:
    - name: backend
      login_cache_seconds: 60
      http:
        format: emqx
        allow_plain_http: true
        login: {{ url: "{url}/login", fields: {{ username: "${{username}}", password: "${{password}}" }} }}
        topics: {{ url: "{url}/topics", fields: {{ username: "${{username}}", topic: "${{topic}}" }} }}
"""


async def serve_back_end(ledger, reader, writer):
    """The login server, and the target of the bridge."""
    with contextlib.closing(writer), contextlib.suppress(EOFError, OSError):
        while True:
            request, *headers = (await reader.readuntil(b"\r\n\r\n")).decode().lower().split("\r\n")
            body = await reader.readexactly(sum(int(line.split(":")[1]) for line in headers if line.startswith("content-length:")))
            if "/ledger" in request and body:
                ledger.note("the bridge", body)
            is_denied = "/login" in request and json.loads(body)["password"] != PASSWORD
            text = json.dumps({"result": "deny" if is_denied else "allow"})
            writer.write(f"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: {len(text)}\r\n\r\n{text}".encode())


def start_bridge(cluster, url):
    """Returns it as a node, since it is measured like one."""
    bridge = Node(cluster.folder, 0, free_ports())
    bridge.name, bridge.data, config = "bridge", cluster.folder / "bridge", cluster.folder / "bridge.yaml"
    settings = {
        "broker": {"url": [f"mqtt://{node.host}:{node.port}" for node in cluster.nodes], "user": "service", "password": PASSWORD},
        "from": {"queue": "ledger", "group": "bridge"},
        "to": {"http": {"url": f"{url}/ledger"}},
        "metrics": {"listen": f"{bridge.host}:{bridge.port + ADMIN_PORT_OFFSET}"},
    }
    config.write_text(json.dumps(settings))
    with (cluster.folder / "bridge.log").open("w") as log:
        bridge.process = subprocess.Popen([*ENDS_WITH_TEST, os.environ["BRIDGE"], "--config", config], stdout=log, stderr=log)
    return bridge


async def repeat(work, per_second, counts):
    """Catches up after a delay, so that a busy machine does the same work."""
    began = time.monotonic()
    for number in itertools.count(1):
        await work()
        counts[work.__name__] += 1
        await asyncio.sleep(began + number / per_second - time.monotonic())


async def measure(node):
    if not node.is_running():
        raise Failure(f"{node.name} has ended with status {node.process.returncode}")
    process = Path(f"/proc/{node.process.pid}")
    anonymous = next(line for line in (process / "status").read_text().splitlines() if line.startswith("RssAnon"))
    return {
        "MiB of memory": int(anonymous.split()[1]) / 1024,
        "MiB of disk": disk_bytes(node) / MIB,
        "descriptors": len(list((process / "fd").iterdir())),
        "metric series": len(await node.metrics()),
    }


async def find_peaks(nodes, minutes):
    """Prints the peaks of each minute, and returns those of the whole time by node and measure."""
    peaks = collections.Counter()
    for _ in range(minutes):
        of_minute, end = collections.Counter(), time.monotonic() + 60
        while time.monotonic() < end:
            for node in nodes:
                of_minute |= {(node.name, name): value for name, value in (await measure(node)).items()}
            await asyncio.sleep(SAMPLE_SECONDS)
        names = dict.fromkeys(name for _, name in of_minute)
        print(", ".join("/".join(f"{of_minute[node.name, name]:.0f}" for node in nodes) + f" {name}" for name in names))
        peaks |= of_minute
    return peaks


def judge(middle, last, minutes):
    problems = []
    for (node, name), before in middle.items():
        line = f"{node}: {before:.1f} {name} in the middle third, and {last[node, name]:.1f} in the last"
        print(line)
        is_leak = name == "MiB of memory" and last[node, name] - before > MEMORY_GROWTH_MAX_MIB_PER_MINUTE * minutes
        if is_leak or last[node, name] > GROWTH_MAX * before:
            problems.append(line)
    if problems:
        raise Failure("these peaks still grow:\n" + "\n".join(problems))


async def test(cluster, tasks):
    churn, counts = Churn(cluster), collections.Counter()
    ledger = Ledger(churn)
    server = await asyncio.start_server(lambda *client: tasks.create_task(serve_back_end(ledger, *client)), "127.0.0.1", 0)
    url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
    (cluster.folder / "storage-size").write_text(str(STORE_BYTES))
    acl = cluster.folder / "acl"
    acl.write_text("pattern read $share/#\nuser service\ntopic readwrite #\ntopic write $bridges/#\n")
    for node in cluster.nodes:
        node.environment["MQTT_BROKER_WORKERS"] = "1"
        node.config.write_text(node.config.read_text() + SETTINGS.format(url=url, acl=acl))
    await cluster.start()
    await churn.declare("ledger", ["reader", "bridge"])
    bridge = start_bridge(cluster, url)
    tasks.create_task(ledger.read())
    words = os.environ.get("ONLY", "").split(",")
    async with churn.visit("service", login=("service", PASSWORD)) as churn.service:
        loads = [(getattr(churn, load.__name__), *pace) for load, pace in LOADS.items() if any(word in load.__name__ for word in words)]
        loads.append((ledger.publish, 1, LEDGER_MESSAGES_PER_SECOND))
        running = [tasks.create_task(repeat(work, rate, counts)) for work, at_once, rate in loads for _ in range(at_once)]
        minutes = int(os.environ.get("ENDURANCE_MINUTES", "36")) // 3
        _, middle, last = [await find_peaks([*cluster.nodes, bridge], minutes) for _ in range(3)]
        for task in running:
            task.cancel()
    print("rounds:", dict(counts))
    await until(lambda: f"all of {len(ledger.acknowledged)} messages arrive; {ledger.missing()}", lambda: not ledger.missing())
    server.close()
    judge(middle, last, minutes)


if __name__ == "__main__":
    run(test)
