"""Follows docs/manual/rotating.md with its own commands, and the manual's two recipes for a cluster that locks its operator out.

One cluster is from `ringslot init`, and the others have a `requirepass`. Each is restarted after its rotations.
The steps for the Helm chart are left to tests/kubernetes.
"""

import base64
import ssl
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

import redis
from hosts import Host, make_hosts
from manual import block, examples
from printed import Operator, commands
from redis.backoff import NoBackoff
from redis.retry import Retry
from sandbox import DEADLINE_S, WORK, failure_of, main, run, until

SETUP = WORK / "ringslot-setup"
HAPROXY = "/usr/sbin/haproxy -D -f /etc/haproxy/haproxy.cfg -p /var/lib/haproxy.pid"
# The test sees the files of each host in a folder. A call of systemctl is only printed, and the test then acts for systemd.
REMOTE = f"""
scp() {{ local to=${{@: -1}}; to=${{to#root@}}; cp "${{@:1:$#-1}}" "{WORK}/${{to/:/}}"; }}
ssh() {{
    local host=${{1#root@}}; shift
    if [ "$1" = systemctl ]; then echo "$host $*"; else "${{@/#\\/etc/{WORK}/$host/etc}}"; fi
}}
"""
BY_HAND = """
requirepass first
masterauth first
cluster-enabled yes
cluster-join 10.0.0.1:6379 10.0.0.2:6379 10.0.0.3:6379
cluster-shards 1
cluster-replicas 2
cluster-node-timeout 5000
appendonly yes
"""


def page(text: str) -> str:
    """Returns the block that has a text: from the guide, or else from the reference for hand-written configurations."""
    in_guide = any(one.form == "sh" and text in one.text for one in examples("rotating"))
    return block("rotating" if in_guide else "reference/access", text)


def secret(name: str) -> str:
    return (SETUP / "secrets" / name).read_text().strip()


class Cluster:
    """A primary with two replicas, and the shell of their operator."""

    def __init__(self, hosts: list[Host], login: str, save: str = "") -> None:
        self.hosts = hosts
        self.functions = f"{REMOTE}{page(login)}{{\n{page('all ping')}}} > /dev/null\n{save}"

    def shell(self, commands: str, user: str = "default") -> list[str]:
        return ["bash", "-ec", f"cd {SETUP}\n{self.functions}\nuser={user}\n{commands}"]

    def run(self, commands: str, user: str = "default") -> str:
        return run(*self.shell(commands, user))

    def follow(self, *texts: str, user: str = "default") -> str:
        """Runs the blocks of the page that have these texts, for a user. Returns their output."""
        return "".join(self.run(page(text).replace("user=app", f"user={user}"), user) for text in texts)

    def await_health(self) -> None:
        script = """
            [ $(all info replication | grep -c master_link_status:up) = 2 ]
            [ $(all cluster nodes | grep -v fail | grep -c ' connected') = 9 ]
            [ $(all cluster info | grep -c cluster_state:ok) = 3 ]
        """
        until("all nodes are linked", lambda: failure_of(*self.shell(script)))

    def restart(self) -> None:
        """Restarts all nodes together, so that only their files have the secrets."""
        for host in self.hosts:
            host.crash()
        for host in self.hosts:
            host.start_unit("ringslot")
        self.await_health()

    def logins(self, user: str) -> list[int]:
        """Returns how many nodes accept the old password of a user, and how many the new one."""
        check = page("auth $user")
        return [self.run(check.replace(".old", end), user).split().count("OK") for end in [".old", ".password"]]


def connect(host: Host, port: int = 6380) -> Any:
    """Returns a client of the application, which fails if its connection is closed."""
    client = redis.Redis(
        host.address,
        port,
        username="app",
        password=secret("app.password"),
        ssl=True,
        ssl_ca_certs=str(SETUP / "ca.crt"),
        single_connection_client=True,
        socket_timeout=DEADLINE_S,
        retry=Retry(NoBackoff(), 0),
    )
    client.incr("count")
    return client


def await_service(host: Host, port: int) -> None:
    url = f"rediss://app:{secret('app.password')}@{host.address}:{port}"
    write = ["redis-cli", "-e", "-u", url, "--cacert", f"{SETUP}/ca.crt", "incr", "count"]
    until(f"{host.address} serves", lambda: failure_of(*write))


def admin_port_status(password: str) -> int:
    login = base64.b64encode(f"monitor:{password}".encode()).decode()
    request = urllib.request.Request("https://10.0.0.1:9121/metrics", headers={"Authorization": f"Basic {login}"})
    tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=SETUP / "ca.crt"))
    try:
        return int(urllib.request.build_opener(urllib.request.ProxyHandler({}), tls).open(request).status)
    except urllib.error.HTTPError as error:
        return error.code


def rotate_passwords(cluster: Cluster) -> None:
    for user in ["app", "backup", "monitor", "admin"]:
        cluster.follow("user=app", user=user)
        assert cluster.logins(user) == [3, 3]
        if user == "backup":
            cluster.hosts[0].run(cluster.follow("ringslot-backup.service").removeprefix("10.0.0.1 "))
        cluster.follow("$user resetpass", user=user)
    assert [admin_port_status(secret(f"monitor.{end}")) for end in ["old", "password"]] == [401, 200]
    cluster.run("all config get masterauth | tail -n 1 > secrets/node.old")
    cluster.follow("> secrets/node.password", 'masterauth "$(cat secrets/node', "node resetpass")


def renew_certificates(cluster: Cluster) -> None:
    cluster.follow("subjectAltName", "set tls-cert-file")
    for host in cluster.hosts:
        assert (
            ssl.get_server_certificate((host.address, 7000))
            == (SETUP / "hosts" / host.address / "node.crt").read_text()
        )


def hand_out_ca(cluster: Cluster, balancer: Host) -> None:
    assert f"{balancer.address} systemctl reload haproxy" in cluster.follow("set tls-ca-cert-file", "reload haproxy")
    balancer.run(f"{HAPROXY} -sf $(cat /var/lib/haproxy.pid)")


def rotate_set_up_of_init(hosts: list[Host], balancer: Host) -> Cluster:
    addresses = ",".join(host.address for host in hosts)
    run("ringslot", "init", "--hosts", addresses, "--one-address", balancer.address, "--tls", cwd=WORK)
    for host in hosts:
        host.run(block("production", "ringslot check"), SETUP / "hosts" / host.address)
    hosts[0].run("cp ringslot-backup /etc/default/", SETUP / "backup")
    cluster = Cluster(hosts, "--user admin")
    cluster.await_health()
    balancer.run(f"cp * /etc/haproxy/; {HAPROXY}", SETUP / "balancer")
    doors = [(balancer, 6379), *((host, 6380) for host in hosts)]
    for door in doors:
        await_service(*door)
    clients = [connect(*door) for door in doors]

    rotate_passwords(cluster)
    cluster.follow("> secrets/cluster.old", 'set cluster-secret "', 'cluster-secret-also ""')
    renew_certificates(cluster)
    clients[0].incr("count")
    cluster.follow("ca-old.key")
    hand_out_ca(cluster, balancer)
    renew_certificates(cluster)
    # Only a reload of the load balancer and the last step may close a client.
    count = max(client.incr("count") for client in clients[1:])
    cluster.follow("cp ca-new.crt")
    hand_out_ca(cluster, balancer)
    cluster.await_health()
    cluster.follow("client kill", user="app")
    assert "user=app" not in cluster.run("all client list")

    cluster.restart()
    for user in ["app", "backup", "monitor", "admin", "node"]:
        assert cluster.logins(user) == [0, 3], user
    secrets = cluster.run("all config get 'cluster-secret*'")
    assert (secrets.count(secret("cluster.old")), secrets.count(secret("cluster.new"))) == (0, 3)
    await_service(balancer, 6379)
    assert int(cluster.run("cli -h 10.0.0.1 -p 7000 -c get count")) > count
    hosts[0].start_unit("ringslot-backup.service")
    return cluster


def add_a_host_after_the_rotations(hosts: list[Host], new: Host, balancer: Host) -> None:
    """The new files are copies of outdated ones, and the new CA is from openssl."""
    operator = Operator(SETUP, [*hosts, new], balancer)
    steps = operator.run(block("scaling", "add-host 10.0.0.4"))
    assert "--take-secrets" in operator.refusal(block("scaling", "apply"))
    operator.run(block("rotating", "--take-secrets"))
    assert secret("app.password") in secret("app.url")
    assert secret("backup.password") in (SETUP / "backup/ringslot-backup").read_text()
    assert (SETUP / "hosts/10.0.0.1/ca.crt").read_text() == (SETUP / "ca.crt").read_text()
    operator.apply()
    new.run(commands(steps, "hosts/HOST"), SETUP / "hosts" / new.address)
    await_service(new, 6380)
    new.reset()


def rotate_requirepass(hosts: list[Host], lines: str, save: str = "") -> None:
    (SETUP / "secrets/default.password").write_text("first")
    for host in hosts:
        host.reset()
    for host in hosts:
        (host.root / "etc/ringslot/ringslot.conf").write_text(BY_HAND + lines)
        host.run("touch /etc/ringslot/users.acl; systemctl start ringslot")
    cluster = Cluster(hosts, 'nodes="10.0.0.1:6379', save)
    cluster.await_health()
    cluster.follow("> secrets/default.new")
    cluster.restart()
    assert cluster.logins("default") == [3, 3]
    cluster.follow('masterauth "$(cat secrets/default', "set requirepass")
    cluster.restart()
    assert cluster.logins("default") == [0, 3]


def rescue(cluster: Cluster, mistake: str, option: str) -> None:
    """Locks the operator out of all nodes, and follows the recipe that starts a node with this option."""
    host = cluster.hosts[2]
    failure_of(*cluster.shell(f"cli -h {host.address} -p 7000 {mistake}"))
    login = [f"REDISCLI_AUTH={secret('admin.password')}", "redis-cli", "-e", "--user", "admin"]
    probe = ["env", *login, "--tls", "--cacert", f"{SETUP}/ca.crt", "-p", "7000", "-h"]

    def usable() -> list[str]:
        return [one.address for one in cluster.hosts if not failure_of(*probe, one.address, "command")]

    until("no node is usable", usable)
    host.stop("ringslot")
    # The recipe is one session of a shell. The operator waits for the node's start and end, and for the others.
    connection, repair = block("recovering", "$cli " + mistake.split()[0]).strip().splitlines()
    script = f"""
        sudo() {{ shift 2; "$@"; }}
        await() {{ until "$@"; do [ $SECONDS -lt {DEADLINE_S} ]; sleep 0.2; done; }}
        export {login[0]}
        {block("recovering", "--daemonize yes " + option)}
        {connection.replace("--askpass", "")}
        await $cli -e ping
        {repair.replace("right-password", secret("admin.password"))}
        await {" ".join(probe)} 10.0.0.1 command > /dev/null
        process=$($cli info server | grep ^process_id | tr -dc 0-9)
        {block("recovering", "$cli shutdown")}
        await test ! -e /proc/$process/exe
    """
    host.run(script)
    cluster.await_health()
    assert len(usable()) == 3 and "rescue" not in cluster.run("all acl users")


def test(program: Path) -> None:
    *hosts, new, balancer = make_hosts(program, [1, 2, 3, 4, 10])
    cluster = rotate_set_up_of_init(hosts, balancer)
    rescue(cluster, "acl setuser admin resetpass '>mistyped'", "--user")
    rescue(cluster, "config set client-output-buffer-limit 'normal 1 0 0'", "--client")
    add_a_host_after_the_rotations(hosts, new, balancer)
    rotate_requirepass(hosts, "")
    rotate_requirepass(hosts, "aclfile /etc/ringslot/users.acl\n", page("all acl save"))


if __name__ == "__main__":
    main(test)
