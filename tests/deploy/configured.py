"""Nodes that run on hosts with a configuration of the manual, and the checks that they do their job."""

import re
import shlex
import shutil
import subprocess

from hosts import Host
from manual import block
from sandbox import WORK, failure_of, run, until

UNITS = {"kb": 2**10, "mb": 2**20, "gb": 2**30}
# With three shards, each has one of these keys.
KEYS = ["a", "b", "c"]


class Node:
    """A running node. The client takes the port, TLS and the login from the node's configuration."""

    def __init__(self, host: Host, text: str, password: str = "") -> None:
        self.host = host
        self.lines = [shlex.split(line) for line in text.splitlines() if line.strip()[:1] not in ["", "#"]]
        self.values = {name: " ".join(words) for name, *words in self.lines}
        users = [words for name, *words in self.lines if name == "user"]
        self.passwords = {user: rule[1:] for user, *rules in users for rule in rules if rule.startswith(">")}
        self.port = self.values.get("tls-port") or self.values.get("port", "6379")
        self.options = ["--no-auth-warning"]
        if "admin" in self.passwords:
            self.options += ["--user", "admin"]
        if password := password or self.passwords.get("admin") or self.values.get("requirepass", ""):
            self.options += ["-a", password]
        if "tls-port" in self.values:
            self.options += ["--tls", "--cacert", "ca.crt"]
            if self.values.get("tls-auth-clients") != "no":
                self.options += ["--cert", "alice.crt", "--key", "alice.key"]

    def ask(self, *words: str) -> str:
        """Returns what redis-cli prints, also if that is an error."""
        command = ["redis-cli", "-c", "-h", self.host.address, "-p", self.port, *self.options, *words]
        done = subprocess.run(command, cwd=WORK, capture_output=True, text=True, check=False)
        return (done.stdout + done.stderr).strip()

    def await_reply(self, command: str, wanted: str) -> None:
        def obstacle() -> object:
            reply = self.ask(*command.split())
            return not re.search(wanted, reply) and [reply]

        until(f"{self.host.address} answers {command} with {wanted}", obstacle)

    def assert_has_its_values(self) -> None:
        wanted = {name: text for name, text in self.values.items() if name not in ["user", "include", "rename-command"]}
        lines = [*self.ask("config", "get", *wanted).splitlines(), ""]
        found = dict(zip(lines[::2], lines[1::2], strict=False))
        for name, text in wanted.items():
            in_bytes = re.sub(r"\b(\d+)([kmg]b)\b", lambda size: str(int(size[1]) * UNITS[size[2]]), text)
            assert found.get(name) == in_bytes, (name, text, found)
        for user, password in self.passwords.items():
            assert self.ask("auth", user, password) == "OK", user
        for name, *words in self.lines:
            if name == "rename-command":
                assert "unknown command" in self.ask(words[0])


def start_node(host: Host, text: str) -> Node:
    """Starts the service with a file. The manual's words for a `cluster-secret` are too short on purpose, so this replaces them."""
    text = with_secret(text)
    (host.root / "etc/ringslot/ringslot.conf").write_text(text)
    if "tls-cert-file" in text:
        if not (WORK / "ca.crt").exists():
            run("sh", "-ec", block("reference/access", "CN=my-ca").partition("\nringslot ")[0], cwd=WORK)
        for name in ["ca.crt", "node.crt", "node.key"]:
            shutil.copy(WORK / name, host.root / "etc/ringslot")
    host.run("cd /var/lib; ringslot check /etc/ringslot/ringslot.conf; systemctl start ringslot")
    node = Node(host, text)
    node.await_reply("ping", "PONG")
    return node


def with_secret(text: str) -> str:
    return re.sub(r"(?m)^cluster-secret [A-Z0-9-]+$", "cluster-secret " + "5e" * 32, text)


def give_name(hosts: list[Host], name: str) -> None:
    """Makes a DNS name stand for all these hosts."""
    for host in hosts:
        (host.root / "etc/host.conf").write_text("multi on\n")
        (host.root / "etc/hosts").write_text("".join(f"{one.address} {name}\n" for one in hosts))


def await_success(host: Host, commands: str) -> None:
    until(commands.strip(), lambda: failure_of(*host.shell(commands)))


def assert_is_a_cluster(nodes: list[Node], shards: int) -> None:
    """Checks that the nodes have their values and serve as so many shards, and that all other nodes replicate."""
    for node in nodes:
        node.await_reply("cluster info", rf"(?s)cluster_state:ok.*cluster_size:{shards}\b")
        node.assert_has_its_values()
    for key in KEYS:
        nodes[0].await_reply(f"set {key} value", "^OK$")
        nodes[-1].await_reply(f"get {key}", "^value$")

    def obstacle() -> object:
        infos = [node.ask("info", "replication", "keyspace") for node in nodes]
        linked = sum("master_link_status:up" in info for info in infos)
        # The nodes of a shard have one replication id, and have to agree on their number of keys.
        states = {tuple(re.findall(r"master_replid:\w+|db0:keys=\d+", info)) for info in infos}
        return (linked, len(states)) != (len(nodes) - shards, shards) and infos

    until("all replicas have the keys", obstacle)
