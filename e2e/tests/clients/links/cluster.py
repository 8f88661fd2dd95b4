"""Three nodes on hosts of their own. Each has one link for its peers, which the tests disturb, and a perfect one for its clients."""

import collections
import json
import subprocess

from nodes import NODES, Cluster, Failure, Node, broker, until

from links.network import Host, Link, shell

PEER_NETWORK, CLIENT_NETWORK, DEVICE_NETWORK = 1, 2, 3
FIRST_PORT, PEER_PORT = 1883, 7883
# Several times the longest probation.
WELL_SECONDS = 120


class LinkedNode(Node):
    def __init__(self, folder, index):
        super().__init__(folder, index, FIRST_PORT)
        host = Host(self.name)
        self.launcher = host.launcher
        self.link = Link(host, PEER_NETWORK, index, f"10.{PEER_NETWORK}.0.0/16")
        self.host = Link(host, CLIENT_NETWORK, index).address
        self.peer_address = f"{self.link.address}:{PEER_PORT}"
        self.data = folder / "data" / self.name

    def configure(self, folder, nodes):
        tls = {"ca_file": "ca.crt", "cert_file": "%n.crt", "key_file": "%n.key"}
        config = {
            "node": {"name": self.name, "workers": 1},
            "data_dir": str(self.data),
            "listeners": [{"url": f"mqtt://{self.host}:{self.port}", "allow_anonymous": True}],
            "admin": {"listen": self.admin_address(), "allow_anonymous": True},
            "cluster": {
                "listen": self.peer_address,
                "peers": [node.peer_address for node in nodes],
                "bootstrap": nodes[0].name,
                "bootstrap_marker": str(folder / "never-initialised"),
                "tls": {key: str(folder / "pki" / file) for key, file in tls.items()} | {"names": ["%n"]},
            },
        }
        self.config.write_text(json.dumps(config, indent=2))

    async def ask(self, resource):
        """From the admin API; empty if it does not answer."""
        _, body = await self.request("GET", f"/api/v1/{resource}")
        return json.loads(body or "{}")

    async def is_ready(self):
        status, _ = await self.request("GET", "/readyz")
        return status == 200

    async def leaders(self):
        """For each shard, the name of its leader and its term."""
        return [(shard["leader"], shard["term"]) for shard in (await self.ask("shards")).get("shards", [])]


class LinkedCluster(Cluster):
    def __init__(self, folder):
        self.folder = folder
        # In memory, so that no disk adds to the times.
        shell(f"mkdir '{folder}/data'", f"mount -t tmpfs tmpfs '{folder}/data'")
        self.nodes = [LinkedNode(folder, index) for index in range(NODES)]
        names = [f"{node.name}={node.link.address}" for node in self.nodes]
        subprocess.run([broker(), "certificates", "--dir", folder / "pki", *names], check=True, capture_output=True)
        (folder / "never-initialised").touch()
        for node in self.nodes:
            node.configure(folder, self.nodes)

    async def start(self):
        await super().start()
        await self.until_well()

    async def until_well(self):
        """Every node is ready, has no finding, and leads its share of the shards."""
        problem = None

        async def is_well():
            nonlocal problem
            problem = await self.problem()
            return not problem

        await until(lambda: f"all is well; {problem}", is_well, WELL_SECONDS)

    async def problem(self):
        for node in self.nodes:
            if not node.is_running():
                raise Failure(f"{node.name} has ended with status {node.process.returncode}")
            if not await node.is_ready():
                return f"{node.name} is not ready"
        leaders = await self.nodes[0].leaders()
        led = shards_led(leaders)
        if not leaders or None in led or any(led[node.name] < len(leaders) // NODES for node in self.nodes):
            return f"the leaders are {dict(led)}"
        for node in self.nodes:
            if (health := await node.ask("health")).get("status") != "ok":
                return f"{node.name} says: {health.get('summary')}"
        return None


def shards_led(leaders):
    return collections.Counter(sorted((name for name, _ in leaders), key=str))
