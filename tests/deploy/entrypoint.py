"""Runs the image's entry point with stand-ins for the programs that it starts, which print their arguments."""

import subprocess
from pathlib import Path

from sandbox import SOURCE, WORK, main, run

BIN = WORK / "bin"
FILE = "/etc/ringslot/ringslot.conf"
OPEN = "with protected-mode no"
DROPPED = "chown -R -f ringslot:ringslot /data\nsetpriv --reuid ringslot --regid ringslot --clear-groups"


def script(path: Path, text: str) -> None:
    path.write_text(text)
    path.chmod(0o755)


def prepare() -> None:
    BIN.mkdir()
    for name in ["ringslot", "redis-cli", "setpriv", "bash"]:
        script(BIN / name, f'#!/bin/sh\necho {name} "$@" ${{RINGSLOT_DEFAULTS:+with $RINGSLOT_DEFAULTS}}\n')
    script(BIN / "chown", '#!/bin/sh\necho chown "$@"\n')
    script(BIN / "id", '#!/bin/sh\necho "$USER_ID"\n')
    for name in ["ringslot-entrypoint", "redis-server", "valkey-server"]:
        (BIN / name).symlink_to(SOURCE / "deploy/entrypoint.sh")


def started(*command: str, by: str = "ringslot-entrypoint", user: int = 999, **variables: str) -> str:
    """Returns the command lines that the entry point runs, with the defaults that they get."""
    environment = {"PATH": f"{BIN}:/usr/bin:/bin", "USER_ID": str(user), **variables}
    done = subprocess.run([BIN / by, *command], cwd=WORK, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done
    return done.stdout.strip()


def check_own_commands(program: Path) -> None:
    # A file that is mounted from Windows is executable.
    script(WORK / "settings", "port 7000\n")
    lines = run(program, "--help").partition("Examples:")[0].splitlines()
    subcommands = [words[1] for words in map(str.split, lines) if words[:1] == ["ringslot"] and words[1].isalpha()]
    assert "export" in subcommands
    for name in subcommands:
        # The name of a subcommand is not that of a program, even if there is one.
        script(BIN / name, "#!/bin/sh\nexit 1\n")
    for first in [[], ["ringslot"], ["/usr/local/bin/ringslot"]]:
        assert started(*first) == f"ringslot {FILE}"
        assert started(*first, "--save", "", "--port", "1") == f"ringslot {FILE} --save  --port 1"
        for word in [*subcommands, "-", "-v", "--help", "/my.conf", "my.conf", "settings", f"{WORK}/settings"]:
            assert started(*first, word, "x") == f"ringslot {word} x"
    for name in subcommands:
        assert started(name, user=0).startswith(DROPPED) == (name == "cluster"), name


def check_commands_of_redis() -> None:
    for name in ["redis-server", "valkey-server"]:
        assert started(name) == started(by=name) == f"ringslot {OPEN}"
        assert started(name, "/my.conf", "--port", "1") == f"ringslot /my.conf --port 1 {OPEN}"
        assert started("--port", "1", by=name) == f"ringslot --port 1 {OPEN}"
    assert started("redis-server", RINGSLOT_DEFAULTS="protected-mode yes") == f"ringslot {OPEN} protected-mode yes"
    assert started(VALKEY_EXTRA_FLAGS="--requirepass *") == f"ringslot {FILE} --requirepass *"
    assert started("health", VALKEY_EXTRA_FLAGS="--port 1") == "ringslot health"
    assert started("redis-sentinel", "/my.conf") == "ringslot --sentinel"


def check_other_programs() -> None:
    assert started("redis-cli", "ping") == started(f"{BIN}/redis-cli", "ping") == "redis-cli ping"
    assert started("sh", "-c", "umask") == started("/bin/sh", "-c", "umask") == "0077"
    assert started("/usr/bin/env", "echo", "hello") == "hello"
    assert started("sh", "-ec", "redis-server") == "bash --posix -O xpg_echo -ec redis-server"


def check_root() -> None:
    assert started(user=0) == f"{DROPPED} ringslot {FILE}"
    assert started("/my.conf", user=0) == f"{DROPPED} ringslot /my.conf"
    assert started("redis-server", user=0) == started(by="redis-server", user=0) == f"{DROPPED} ringslot {OPEN}"
    assert started("redis-cli", user=0) == "redis-cli"
    assert started("--version", user=0) == "ringslot --version"


def test(program: Path) -> None:
    prepare()
    check_own_commands(program)
    check_commands_of_redis()
    check_other_programs()
    check_root()


if __name__ == "__main__":
    main(test)
