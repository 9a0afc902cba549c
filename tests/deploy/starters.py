"""Each function starts a kind of configuration as its page says, and checks the result. configurations.py hands out the texts."""

import base64
import os
import re
import shlex
import shutil
from pathlib import Path

from configured import Node, assert_is_a_cluster, await_success, give_name, start_node, with_secret
from helm import render
from hosts import Host
from manual import Example, block, configurations, example
from sandbox import SOURCE, WORK, run, start

PASSWORD = "requirepass PASSWORD\nmasterauth PASSWORD\n"
# A directive with such a name concerns other nodes.
OF_SEVERAL_NODES = re.compile(r"(?m)^\S*(cluster|repl|sync-commit|master|last-copy|zone)")


def hosts(count: int) -> list[Host]:
    return [Host(number) for number in range(1, count + 1)]


def small_cluster() -> str:
    return example("reference/by-hand", "conf", "cluster-shards 1").text


def any_lines(one: Example) -> None:
    """A file with `cluster-join` has to form its cluster as it is. Other lines are added to a small cluster or a single node."""
    if not OF_SEVERAL_NODES.search(one.text):
        node = start_node(Host(1), one.text if "user default" in one.text else PASSWORD + one.text)
        node.assert_has_its_values()
        assert [node.ask("set", "a", "value"), node.ask("get", "a")] == ["OK", "value"]
        return
    text = one.text if "cluster-join" in one.text else small_cluster() + one.text
    values = dict(re.findall(r"(?m)^(\S+) (.*)", text))
    shards = int(values["cluster-shards"])
    machines = hosts(shards * (1 + int(values["cluster-replicas"])))
    give_name(machines, "nodes.example.com")
    nodes = [start_node(host, text) for host in machines]
    assert_is_a_cluster(nodes, shards)
    if shards < 3:
        nodes[0].await_reply("cluster info", f"cluster_voters:{len(nodes)}")
    if values.get("sync-commit") == "yes":
        nodes[0].await_reply("info", f"sync_commit_members:{len(nodes) // shards}")
    if values.get("config-cluster") == "yes":
        nodes[0].ask("config", "set", "timeout", "777")
        nodes[-1].await_reply("config get timeout", "777")
    if values.get("acl-cluster") == "yes":
        nodes[0].ask("acl", "setuser", "added")
        nodes[-1].await_reply("acl users", "added")


def witness(one: Example) -> None:
    text = small_cluster() + "cluster-replicas 1\n"
    nodes = [start_node(host, text) for host in hosts(2)]
    third = start_node(Host(3), text + one.text)
    assert_is_a_cluster(nodes, 1)
    third.assert_has_its_values()
    nodes[0].await_reply("cluster info", "role=witness,state=up")


def first_cluster(_: Example) -> None:
    login, nodes = block("reference/by-hand", "password=", secret="5e" * 32), []
    for host in hosts(3):
        host.run(login + block("reference/by-hand", "cluster-announce-ip", address=host.address, cores="1"))
        host.run(block("reference/by-hand", "enable --now"))
        nodes += [Node(host, file.read_text()) for file in host.root.glob("etc/ringslot/*.conf")]
    for node in nodes:
        node.await_reply("ping", "PONG")
    host.run(login + block("reference/by-hand", "--cluster create"))
    assert len(nodes) == 6
    assert_is_a_cluster(nodes, 3)


def created_cluster(one: Example) -> None:
    """redis-cli makes a cluster of six nodes, each of which has its own address in `bind`."""
    nodes = [start_node(host, one.text.replace("10.0.0.1", host.address)) for host in hosts(6)]
    create = ["--cluster", "create", *(f"{node.host.address}:{node.port}" for node in nodes), "--cluster-replicas", "1"]
    run("redis-cli", *nodes[0].options, *create, "--cluster-yes", cwd=WORK)
    assert_is_a_cluster(nodes, 3)


def prometheus(one: Example) -> None:
    """Prometheus scrapes a set-up of `ringslot init`. monitoring.py has the user for a hand-written configuration."""
    run("ringslot", "init", "--hosts", "10.0.0.1,10.0.0.2,10.0.0.3", "--tls", cwd=WORK)
    setup = WORK / "ringslot-setup"
    for host in hosts(3):
        host.run("cp * /etc/ringslot/; systemctl start ringslot", setup / "hosts" / host.address)
    for file in [setup / "ca.crt", setup / "secrets/monitor.password", SOURCE / "deploy/monitoring/alerts.yaml"]:
        shutil.copy(file, WORK)
    (WORK / "prometheus.yml").write_text(one.text + "global: {scrape_interval: 1s}\n")
    run("promtool", "check", "config", WORK / "prometheus.yml")
    Host(10).start("prometheus", "prometheus --config.file=prometheus.yml --storage.tsdb.path=tsdb")
    await_success(host, "promtool query instant http://10.0.0.10:9090 'sum(ringslot_ready)' | grep '=> 3 '")


def in_a_terminal(host: Host, commands: str) -> None:
    """Runs commands that do not end, because they start a node."""
    start("terminal", *host.shell(commands))


def first_node(one: Example) -> None:
    host, (*_, node, client) = Host(1), one.text.splitlines()
    in_a_terminal(host, node)
    await_success(host, client + "\nredis-cli get hello | grep world")


def service(one: Example) -> None:
    host = Host(1)
    host.run("useradd() { :; }; mkdir -p /etc/systemd/system\n" + one.text, SOURCE)
    await_success(host, "redis-cli -e set a value; redis-cli -e save; test -f /var/lib/ringslot/dump.rdb")


def container(one: Example) -> None:
    """The image's entry point gets the words after the image's name. containers.py has the real engine."""
    host, (arguments,) = Host(2), re.findall(r"(?m)^docker run .* ringslot(.*)", one.text)
    text = (SOURCE / "config/ringslot.conf").read_text().replace("\nprotected-mode yes", "\nprotected-mode no")
    (host.root / "etc/ringslot/ringslot.conf").write_text(text)
    in_a_terminal(host, f"id() {{ echo 999; }}; set -- {arguments}; . {SOURCE}/deploy/entrypoint.sh")
    node = Node(host, "port 6379" + arguments.replace(" --", "\n"))
    node.await_reply("set a value", "^OK$")
    node.assert_has_its_values()


def core_ports(one: Example) -> None:
    in_a_terminal(host := Host(1), one.text)
    await_success(host, "redis-cli -e -p 7000 cluster addslotsrange 0 16383")
    first, second = re.findall(r"\d+", one.text.partition("#")[2])
    await_success(host, f"redis-cli -e -p {first} set a value; redis-cli -p {second} get a | grep value")


def tls(one: Example) -> None:
    in_a_terminal(host := Host(1), one.text)
    await_success(host, example("reference/access", "inline", "--cert alice.crt").text + " set a value | grep OK")


def sentinel(one: Example) -> None:
    (WORK / "bin/redis-server").symlink_to(Path(os.environ["RINGSLOT_PEERS"], "redis_7/bin/redis-server"))
    in_a_terminal(host := Host(1), one.text)
    await_success(host, example("reference/clients", "inline", "ckquorum").text + " | grep 'OK 3 usable'")
    await_success(host, "redis-cli -e -p 6401 set a value; redis-cli -p 6402 get a | grep value")
    await_success(host, "for port in 6411 6412 6413; do redis-cli -p $port sentinel replicas shop | grep -x 6402; done")
    stop, watch = block("reference/clients", "get-master-addr-by-name").splitlines()
    host.run(stop)
    await_success(host, watch.removeprefix("watch ") + " | grep 6402; redis-cli -e -p 6402 set a new")


def with_the_file_of_redis(one: Example) -> None:
    """The node takes over the files of a Redis that has rewritten its configuration."""
    host, text = Host(9), PASSWORD + "bind 10.0.0.9\ndir /var/lib\nappendonly yes\ncluster-enabled yes\n"
    (host.root / "etc/redis").mkdir()
    (host.root / "etc/redis/redis.conf").write_text(text)
    host.start("redis", f"{os.environ['RINGSLOT_PEERS']}/redis_7/bin/redis-server /etc/redis/redis.conf")
    node = Node(host, text)
    for command in ["cluster addslotsrange 0 16383", "set a value", "config rewrite"]:
        node.await_reply(command, "^OK$")
    host.stop("redis")
    in_a_terminal(host, one.text)
    node.await_reply("get a", "^value$")
    node.assert_has_its_values()


def without_ssh(commands: str) -> str:
    return re.sub(r"scp -r \S+:", "cp -r ", commands)


def files_set_aside(one: Example) -> None:
    primary, former = (start_node(host, "protected-mode no\nappendonly yes\n") for host in hosts(2))
    assert [primary.ask("set", "kept", "value"), former.ask("set", "lost", "value")] == ["OK", "OK"]
    former.ask("replicaof", primary.host.address, "6379")
    former.await_reply("info", "(?s)(?=.*aside_sets:1).*master_link_status:up")
    in_a_terminal(former.host, re.sub(r"aside-\d+", "aside-*", without_ssh(one.text)))
    await_success(former.host, "redis-cli -p 7999 get lost | grep value")
    former.host.run(block("persistence", "old-backup").replace(":7000", ":6379"))
    assert primary.ask("mget", "kept", "lost").split() == ["value", "value"]


def chart(one: Example) -> None:
    """Starts the pods' commands on hosts, with the values that the section has set so far. tests/kubernetes has real upgrades."""
    so_far = "\n".join(it.text for it in configurations(one.page) if one.heading <= it.line <= one.line)
    settings = re.findall(r"(--set(?:-string)?)[ =](\S+?)=('.*?'|\S+)", so_far)
    values = {name: value.strip("'") for _, name, value in settings}
    objects = render([f"{option}={name}={values[name]}" for option, name, _ in settings] + ["auth.password=PASSWORD"])
    text = objects["ConfigMap", "shop-ringslot"]["data"]["ringslot.conf"].replace("dir /data", "dir /var/lib")
    if "existingSecret" in values:
        secret = with_secret(example("reference/chart", "conf", "masteruser").text)
    else:
        secret = base64.b64decode(objects["Secret", "shop-ringslot"]["data"]["secret.conf"]).decode()
    spec = objects["StatefulSet", "shop-ringslot"]["spec"]
    (main,) = spec["template"]["spec"]["containers"]
    variables = [f"{variable['name']}={variable['value']}" for variable in main["env"] if "value" in variable]
    pods = hosts(spec["replicas"])
    give_name(pods, "shop-ringslot-nodes.test.svc.cluster.local shop-ringslot-nodes")
    for number, pod in enumerate(pods):
        for name, content in {"config/ringslot.conf": text, "secret/secret.conf": secret}.items():
            file = pod.root / "etc/ringslot" / name
            file.parent.mkdir()
            file.write_text(content)
        command = shlex.join(["env", *variables, *main["command"], *main["args"]])
        for name, content in {"POD_IP": pod.address, "POD_NAME": f"shop-ringslot-{number}", "ZONE": ""}.items():
            command = command.replace(f"$({name})", content)
        pod.start("pod", command)
    nodes = [Node(pod, f"{text}\n{secret}\n{values.get('config', '')}", "PASSWORD") for pod in pods]
    has_one_address = values.get("oneAddress") == "true"
    assert_is_a_cluster(nodes, 1 if has_one_address else int(values.get("shards", 3)))
    if has_one_address:
        for node in nodes:
            node.await_reply("-p 6380 mset a 1 b 2", "^OK$")
    if "oneAddress" in values:
        await_success(pods[0], "echo PASSWORD | " + block("kubernetes", "ringslot status").partition(" -- ")[2])
