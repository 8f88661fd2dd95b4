"""An emptied node takes about as many bytes over a narrow link as over a fast one, because nothing is sent twice."""

import random
import shutil
import time

from nodes import Failure, until

from links.exchanges import leave_backlog

SESSIONS, MESSAGES, PAYLOAD_BYTES = 8, 400, 10_000
BACKLOG_BYTES = SESSIONS * MESSAGES * PAYLOAD_BYTES
NARROW_BITS_PER_SECOND = 10_000_000
BUFFER_MS = 50
RATIO_MAX = 1.3


async def test(cluster, _tasks):
    await cluster.start()
    for index in range(SESSIONS):
        payloads = (random.randbytes(PAYLOAD_BYTES) for _ in range(MESSAGES))
        await leave_backlog(cluster.nodes[0], f"absent-{index}", f"backlog/{index}", 1, payloads)
    node = cluster.nodes[-1]
    fast = await bytes_to_rebuild(cluster, node, "a fast link")
    node.link.limit(NARROW_BITS_PER_SECOND, BUFFER_MS)
    narrow = await bytes_to_rebuild(cluster, node, f"{NARROW_BITS_PER_SECOND / 1e6:.0f} Mbit/s")
    print(f"the narrow link takes {narrow / fast:.2f} times the bytes")
    if narrow > RATIO_MAX * fast:
        raise Failure(f"catching up over the narrow link takes more than {RATIO_MAX} times the bytes")


async def bytes_to_rebuild(cluster, node, link):
    async def is_missed():
        return all([(await other.metrics()).get("failover_ready") == 0 for other in cluster.nodes if other is not node])

    await cluster.until_well()
    node.kill()
    shutil.rmtree(node.data)
    await until(f"the others miss {node.name}", is_missed)
    began, (_, before) = time.monotonic(), node.link.ip_bytes()
    node.start()
    await cluster.until_failover_ready()
    received = node.link.ip_bytes()[1] - before
    print(f"over {link}: {received / 1e6:.1f} MB in {time.monotonic() - began:.1f} s, for a backlog of {BACKLOG_BYTES / 1e6:.0f} MB")
    if received < BACKLOG_BYTES:
        raise Failure(f"the nodes say that one may fail, although {node.name} cannot have the backlog")
    return received
