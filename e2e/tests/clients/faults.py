"""What happens to the node of the clients. Each fault is a context: its body runs once the libraries should be able to return."""

import asyncio
import contextlib
import subprocess
from pathlib import Path

from nodes import Failure, until

# Long enough for every library to have a message in flight.
IN_FLIGHT_SECONDS = 1
# Longer than gmqtt waits before it reconnects.
SLOW_BALANCER_SECONDS = 8
# Longer than a node waits for a shard, and than the readiness probe takes to fail.
STALL_SECONDS = 8
# Half of the window of an edge.
OPEN_EXCHANGES = 10


@contextlib.asynccontextmanager
async def kill(_cluster, service):
    """The node has stored messages whose acknowledgements never arrive."""
    node = busiest(service)
    service.silenced = node
    await asyncio.sleep(IN_FLIGHT_SECONDS)
    node.kill()
    service.silenced = None
    yield
    node.start()


@contextlib.asynccontextmanager
async def drain(_cluster, service):
    """A slow load balancer goes on sending clients to the node, which refuses them."""
    node = service.node = busiest(service)
    service.follows_probes = False
    status, body = await node.request("POST", "/api/v1/drain")
    if status != 202:
        raise Failure(f"{node.name} answered the drain with status {status}: {body}")
    await asyncio.sleep(SLOW_BALANCER_SECONDS)
    await until(f"the clients have left {node.name}", lambda: service.connections[node] == 0)
    service.follows_probes = True
    yield
    await node.stop()
    node.start()


@contextlib.asynccontextmanager
async def roll(cluster, service):
    """Like a StatefulSet, it does not wait for clients."""
    first = cluster.nodes.index(busiest(service))
    for node in cluster.nodes[first:] + cluster.nodes[:first]:
        await node.stop()
        node.start()
        await cluster.until_failover_ready()
    yield


@contextlib.asynccontextmanager
async def stall_one(_cluster, service):
    """The libraries must be served while the disk still stalls."""
    async with stalled([busiest(service)]):
        yield


@contextlib.asynccontextmanager
async def cut_exchanges(_cluster, service):
    """The links of the edges that subscribe at QoS 2 break between PUBREC and PUBREL."""
    edges = {client_id for client_id in service.taps if client_id.endswith("qos2-subscriber")}
    withheld = service.withheld_releases = dict.fromkeys(edges, 0)
    await until("the edges have open exchanges", lambda: all(count >= OPEN_EXCHANGES for count in withheld.values()))
    service.cut_off(edges)
    service.withheld_releases = {}
    service.cut_off(set())
    yield


@contextlib.asynccontextmanager
async def stall_majority(cluster, service):
    """The clients' own node is the one whose disk works."""
    async with stalled([node for node in cluster.nodes if node is not busiest(service)]):
        pass
    yield


@contextlib.asynccontextmanager
async def stalled(nodes):
    files = [Path(node.environment["STALL_FILE"]) for node in nodes]
    for file in files:
        file.touch()
    await until("fdatasync blocks", lambda: all(file.stat().st_size for file in files))
    await asyncio.sleep(STALL_SECONDS)
    yield
    for file in files:
        file.unlink()


def prepare_stalls(cluster):
    """Call it before the nodes start."""
    library = cluster.folder / "stall.so"
    subprocess.run(["gcc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("stall.c")], check=True)
    for node in cluster.nodes:
        node.environment |= {"LD_PRELOAD": str(library), "STALL_FILE": str(cluster.folder / f"{node.name}.stall")}


def busiest(service):
    return max(service.nodes, key=service.connections.__getitem__)


FAULTS = {fault.__name__: fault for fault in (kill, drain, roll, stall_one, cut_exchanges, stall_majority)}
