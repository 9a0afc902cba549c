"""Starts nodes as the systemd unit does, but without systemd: each has its data, or says why it does not start."""

import os
import subprocess
from pathlib import Path

from sandbox import DEADLINE_S, SOURCE, WORK, failure_of, main, run, start, until

STATE, NAMED, LOGS, CONFIG = WORK / "state", WORK / "named", WORK / "logs", WORK / "ringslot.conf"
# What the units of version 0.6.0 add to the command line.
OLD_UNIT = ["--dir", str(STATE)]


class Service:
    def __init__(self, program: Path) -> None:
        unit = (SOURCE / "deploy/ringslot.service").read_text().splitlines()
        assert "WorkingDirectory=/var/lib/ringslot" in unit and "StateDirectory=ringslot" in unit
        (line,) = [line for line in unit if line.startswith("ExecStart=")]
        self.program = program
        self.command = [str(program), str(CONFIG), *line.replace("/var/lib/ringslot", str(STATE)).split()[2:]]
        os.environ.update(STATE_DIRECTORY=str(STATE), LOGS_DIRECTORY=str(LOGS), RUNTIME_DIRECTORY=str(WORK))

    def ask(self, lines: str, question: str, *options: str) -> str:
        """Starts a node with these lines in its file, sends it one command, and stops it."""
        CONFIG.write_text(f"cores 1\n{lines}\n")
        node = start("node", *self.command, *options, cwd=STATE)

        def obstacle() -> str:
            assert node.poll() is None, f"no start with: {lines}"
            return failure_of(self.program, "health", "--ready", "--port", "6379")

        until("the node is ready", obstacle)
        answer = run("redis-cli", *question.split()).strip()
        node.terminate()
        assert node.wait(DEADLINE_S) == 0
        return answer

    def assert_refuses(self, lines: str, texts: list[str], *options: str) -> None:
        CONFIG.write_text(f"cores 1\n{lines}\n")
        command = [*self.command, *options]
        done = subprocess.run(command, cwd=STATE, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
        assert done.returncode == 1 and all(text in done.stdout + done.stderr for text in texts), done


def a_named_directory_counts(service: Service) -> None:
    service.ask(f"dir {NAMED}", "set from named")
    assert [file.name for file in NAMED.iterdir()] == ["dump.rdb"] and not list(STATE.iterdir())
    (WORK / "included.conf").write_text(f"dir {NAMED}\n")
    for lines in [f"dir {NAMED}", f"include {WORK}/included.conf"]:
        assert service.ask(lines, "get from") == "named"
        service.assert_refuses(lines, [f"dir {NAMED}", "would start empty", "ExecStart"], *OLD_UNIT)


def a_directory_that_cannot_keep_data_is_refused(service: Service) -> None:
    read_only, private, tmp = WORK / "read-only", WORK / "systemd-private-1-ringslot.service-a/tmp", WORK / "tmp"
    for folder in [read_only, private / "data", tmp]:
        folder.mkdir(parents=True)
    run("mount", "-t", "tmpfs", "-o", "ro", "tmpfs", read_only)
    run("mount", "--bind", private, tmp)
    service.assert_refuses(f"dir {read_only}", [f"ReadWritePaths={read_only}"])
    service.assert_refuses(f"dir {WORK}/missing", ["No such file"])
    service.assert_refuses(f"dir {tmp}/data", ["PrivateTmp"])


def data_in_the_state_directory_is_not_left_behind(service: Service) -> None:
    for name, setting in [("appendonlydir", "appendonly yes"), ("nodes.conf", "cluster-enabled yes")]:
        (STATE / name).touch()
        service.assert_refuses(f"dir {NAMED}\n{setting}", [f"has data in {STATE}: {name}"])
        (STATE / name).unlink()
    service.ask("dir .", "set from state", *OLD_UNIT)
    assert service.ask(f"dir {NAMED}", "get from", *OLD_UNIT) == "state"
    assert f"'--dir {STATE}' overrides it" in (WORK / "node.log").read_text()
    service.assert_refuses(f"dir {NAMED}", [f"has data in {STATE}: dump.rdb", "remove 'dir'"])
    (WORK / "link").symlink_to(STATE)
    for lines in ["", "dir ./", f"dir {WORK}/link"]:
        assert service.ask(lines, "get from") == "state"
    # An administrator's own unit may have --dir.
    assert service.ask("", "get from", "--dir", str(NAMED)) == "named"


def files_that_cannot_be_made_are_named(service: Service) -> None:
    file = WORK / "missing/file"
    for more in ["", "daemonize yes"]:
        service.assert_refuses(f"logfile {file}\n{more}", [str(file), f"can write to {LOGS}"])
    service.assert_refuses(f"unixsocket {file}", [str(file), f"can write to {WORK}"])


def test(program: Path) -> None:
    STATE.mkdir()
    NAMED.mkdir()
    service = Service(program)
    a_named_directory_counts(service)
    a_directory_that_cannot_keep_data_is_refused(service)
    data_in_the_state_directory_is_not_left_behind(service)
    files_that_cannot_be_made_are_named(service)


if __name__ == "__main__":
    main(test)
