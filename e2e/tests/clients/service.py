"""A TCP proxy that stands for a Kubernetes Service: one address, and behind it the nodes that pass their readiness probe."""

import asyncio
import collections
import contextlib

# The readiness probe that the operator gives to its pods.
PROBE_SECONDS = 2
PROBE_FAILURES = 2


class Service:
    """It stays with one node for as long as that is ready, so that a fault of this node reaches every client."""

    def __init__(self, nodes):
        self.nodes = nodes
        self.node = nodes[0]
        self.failures = collections.Counter()
        self.connections = collections.Counter()
        self.follows_probes = True
        # The node whose bytes do not reach its clients.
        self.silenced = None
        self.port = None

    async def start(self, tasks):
        server = await asyncio.start_server(lambda *client: tasks.create_task(self.forward(*client)), "127.0.0.1", 0)
        self.port = server.sockets[0].getsockname()[1]
        for node in self.nodes:
            tasks.create_task(self.probe(node))

    async def probe(self, node):
        while True:
            status, _ = await node.request("GET", "/readyz")
            self.failures[node] = 0 if status == 200 else self.failures[node] + 1
            if self.follows_probes and not self.is_ready(self.node):
                self.node = next(filter(self.is_ready, self.nodes), None)
            await asyncio.sleep(PROBE_SECONDS)

    def is_ready(self, node):
        return node is not None and self.failures[node] < PROBE_FAILURES

    async def forward(self, from_client, to_client):
        node = self.node
        with contextlib.closing(to_client), contextlib.suppress(OSError):
            if node and node.is_running():
                from_node, to_node = await asyncio.open_connection("127.0.0.1", node.port)
                self.connections[node] += 1
                await asyncio.gather(copy(from_client, to_node, lambda: False), copy(from_node, to_client, lambda: node is self.silenced))
                self.connections[node] -= 1


async def copy(reader, writer, is_dropped):
    with contextlib.closing(writer), contextlib.suppress(OSError):
        while data := await reader.read(1 << 16):
            if not is_dropped():
                writer.write(data)
