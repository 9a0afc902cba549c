"""Follows the manual on machines with systemd: one service with the Debian package, and a cluster on three machines."""

from contextlib import ExitStack
from pathlib import Path

from machines import Machine
from manual import block

CONFIG = "/etc/ringslot/ringslot.conf"
INSTALL = "apt-get install --yes /mnt/*.deb"
BY_HAND = "reference/by-hand"
# The start of each shell on a machine of the cluster.
SHELL = f"export REDISCLI_AUTH=secret; secret={'5e' * 32}; cd /root; "


def configure(machine: Machine, lines: str) -> None:
    """Stops the service, and gives it the packaged configuration with some more lines."""
    machine.run("systemctl stop ringslot; systemctl reset-failed")
    machine.run(f"(cat /usr/share/doc/ringslot/config/ringslot.conf; echo 'cores 1\n{lines}') > {CONFIG}")


def assert_refuses(machine: Machine, lines: str, text: str) -> None:
    configure(machine, lines)
    assert machine.attempt("systemctl start ringslot").returncode != 0, f"it starts with: {lines}"
    machine.wait_for("journalctl -u ringslot", text)
    machine.run("systemctl stop ringslot")


def assert_has_key(machine: Machine, lines: str) -> None:
    configure(machine, lines)
    assert machine.run("systemctl start ringslot; redis-cli get hello") == "world"


def a_new_installation_runs(machine: Machine) -> None:
    machine.run(INSTALL)
    assert machine.attempt("systemctl is-active ringslot").stdout == "inactive\n"
    assert machine.run("systemd-analyze verify --man=no ringslot.service ringslot@a.service") == ""
    assert machine.run("touch /etc/ringslot/new; stat -c %G /etc/ringslot/new; rm /etc/ringslot/new") == "ringslot"
    machine.run("systemctl enable --now ringslot; redis-cli set hello world")
    assert machine.run("redis-cli config rewrite") == "OK"
    assert machine.run("systemctl restart ringslot; redis-cli get hello") == "world"
    machine.run("test -f /var/lib/ringslot/dump.rdb; systemctl kill --signal=KILL ringslot")
    machine.wait_for("redis-cli get hello", "world")
    assert machine.run("systemctl show --value -p NRestarts ringslot") == "1"


def the_timer_takes_backups(machine: Machine) -> None:
    """The machine has no S3 server, so rclone copies to a directory."""
    assert machine.run("systemd-analyze verify --man=no ringslot-backup.timer ringslot-backup.service") == ""
    state = "/var/lib/ringslot-backup"
    settings = f'BACKUP_OPTIONS="--from 127.0.0.1:6379 --copy-to :local:{state}/copies"\nBACKUP_KEEP=1'
    machine.run(f"umask 077; echo '{settings}' > /etc/default/ringslot-backup")
    for _ in range(2):
        machine.run(block("reference/storage", "enable --now"))
    assert "03:15:00" in machine.run("TZ=UTC systemctl list-timers ringslot-backup.timer")
    (copy,) = machine.run(f"ls {state}/copies").split()
    machine.run(f"ringslot check {state}/copies/{copy}; runuser -u nobody cat {state}/backup.prom")


def a_named_directory_counts_or_is_refused(machine: Machine) -> None:
    assert_refuses(machine, "dir /var/lib/redis", "this service has data in /var/lib/ringslot: dump.rdb")
    machine.run("install -d -m 750 -o redis -g redis /var/lib/redis; mv /var/lib/ringslot/dump.rdb /var/lib/redis")
    assert_refuses(machine, "dir /var/tmp", "PrivateTmp")
    assert_refuses(machine, "dir /var/lib/redis", "ReadWritePaths=/var/lib/redis")
    machine.run(block("reference/install", "ReadWritePaths"))
    assert machine.run("redis-cli get hello") == "world"
    assert machine.run("redis-cli save") == "OK"
    machine.run("systemctl stop ringslot; mv /var/lib/redis/dump.rdb /var/lib/ringslot")


def logs_and_sockets_have_a_place(machine: Machine) -> None:
    assert_refuses(machine, "logfile /var/log/node.log", "/var/log/node.log: Read-only file system")
    machine.wait_for("journalctl -u ringslot", "can write to /var/log/ringslot")
    assert_has_key(machine, "logfile /var/log/ringslot/main.log\nunixsocket /run/ringslot/main.sock")
    other = "cores 1\nport 6380\nlogfile /var/log/ringslot/other.log\nunixsocket /run/ringslot/other/node.sock"
    machine.run(f"umask 027; echo '{other}' > /etc/ringslot/other.conf; systemctl start ringslot@other")
    for action in ["restart", "stop", "start"]:
        assert machine.run(f"systemctl {action} ringslot; redis-cli -s /run/ringslot/other/node.sock ping") == "PONG"
    assert machine.run("systemctl restart ringslot@other; redis-cli -s /run/ringslot/main.sock ping") == "PONG"
    machine.run("test -s /var/log/ringslot/main.log; test -s /var/log/ringslot/other.log")


def an_upgrade_restarts_nothing_and_a_purge_keeps_the_data(machine: Machine) -> None:
    processes = "systemctl show -p MainPID ringslot ringslot@other"
    before = machine.run(processes)
    machine.run("dpkg --install /mnt/*.deb")
    assert machine.run(processes) == before
    machine.run("chmod 00770 /etc/ringslot; cd /etc/ringslot; echo 'dir /srv' > a.conf")
    machine.run("""echo 'dir "/var/lib/ringslot/b"' > /etc/ringslot/b.conf""")
    (warning,) = machine.run("/var/lib/dpkg/info/ringslot.postinst configure 0.6.0").splitlines()
    assert "a.conf says 'dir /srv'" in warning and machine.run("stat -c %a /etc/ringslot") == "2770"
    machine.run("redis-cli -p 6380 set last write; apt-get purge --yes ringslot")
    assert machine.run(processes).split() == ["MainPID=0"] * 2
    machine.run(f"{INSTALL}; systemctl start ringslot ringslot@other")
    assert machine.run("redis-cli get hello; redis-cli -p 6380 get last").split() == ["world", "write"]


def one_service(installation: Path) -> None:
    with Machine(installation, 9) as machine:
        a_new_installation_runs(machine)
        the_timer_takes_backups(machine)
        a_named_directory_counts_or_is_refused(machine)
        logs_and_sockets_have_a_place(machine)
        an_upgrade_restarts_nothing_and_a_purge_keeps_the_data(machine)


def assert_cluster_is_whole(machine: Machine) -> None:
    machine.wait_for(SHELL + block(BY_HAND, "grep cluster_state"), "cluster_state:ok", 6)
    machine.wait_for(SHELL + block(BY_HAND, "6379 info replication"), "master_link_status:up", 3)


def first_cluster(installation: Path) -> None:
    """Two machines have the Debian package, and the third has the tarball."""
    with ExitStack() as stack:
        machines = [stack.enter_context(Machine(installation, number)) for number in [1, 2, 3]]
        first, second, third = machines
        first.run(INSTALL)
        second.run(INSTALL)
        third.run("cd /root; tar -xf /mnt/*.tar.gz --strip-components 1; install bin/ringslot /usr/local/bin")
        for machine in machines:
            machine.run(block(BY_HAND, "useradd"))
            machine.run(SHELL + block(BY_HAND, "cluster-announce-ip", address=machine.address, cores="1"))
            machine.run(SHELL + block(BY_HAND, "daemon-reload") + block(BY_HAND, "enable --now"))
        first.run(SHELL + block(BY_HAND, "--cluster create"))
        assert_cluster_is_whole(first)
        assert first.run(SHELL + block(BY_HAND, "set hello")).split() == ["OK", "world"]

        for machine in [first, second]:
            machine.run(block("upgrading", "apt-get", package="'--reinstall /mnt/*.deb'"))
        third.run(SHELL + "install -D bin/ringslot target/release/ringslot\n" + block("upgrading", "ringslot.previous"))
        for machine in machines:
            machine.run(block(BY_HAND, "systemctl restart"))
        assert_cluster_is_whole(first)
        for machine in [second, third]:
            machine.reboot()
            assert_cluster_is_whole(first)

        first.run("systemctl stop ringslot@6379 ringslot@6380")
        first.run(block(BY_HAND, "--daemonize"))
        assert_cluster_is_whole(second)
        assert second.run(SHELL + "redis-cli -c -h 10.0.0.2 get hello") == "world"
