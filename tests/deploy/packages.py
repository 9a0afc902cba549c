"""Runs `make dist`, unpacks the tarball and the Debian package, and runs a cluster with the files of each."""

import platform
import re
import shlex
from pathlib import Path

from sandbox import SOURCE, WORK, failure_of, main, run, start, until


def assert_cluster_serves(program: Path, ports: range) -> None:
    def obstacles() -> str:
        return "".join(failure_of(program, "health", "--ready", "--port", str(port)) for port in ports)

    until(f"the nodes of {program} are ready", obstacles)
    for key in "abc":
        assert run("redis-cli", "-c", "-p", str(ports[0]), "set", key, "kept").strip() == "OK"
        assert run("redis-cli", "-c", "-p", str(ports[1]), "get", key).strip() == "kept"


def run_local_cluster(name: str, program: Path) -> None:
    start(name, program, "cluster", "--port", "7000")
    assert_cluster_serves(program, range(7000, 7003))


def assert_links_lead_somewhere(folder: Path) -> None:
    pages = list(folder.rglob("*.md"))
    links = [(page, to) for page in pages for to in re.findall(r"\]\((?!\w+:)([^)#\s]+)", page.read_text())]
    assert not [(page, to) for page, to in links if not (page.parent / to).exists()]
    # Only links into the source may have become plain text.
    for name in ["ringslot.conf", "CHANGELOG.md", "console.png", "alerts.yaml", "cluster-bus.md", "connection.py"]:
        assert any(page.parent.name in ["manual", "reference"] and to.endswith(name) for page, to in links), name
    assert any(page.name == "CHANGELOG.md" and to.endswith("upgrading.md") for page, to in links)


def assert_notices_are_whole(notices: str) -> None:
    entries = notices.split("\n===== ")[1:]
    for name, holder in [
        ("The standard library", "The Rust Project Developers"),
        ("aws-lc-sys", "The OpenSSL Project"),
        ("libmimalloc-sys", "Microsoft Corporation"),
        ("lua-src", "Lua.org, PUC-Rio"),
        ("glommio", "Datadog"),
        ("frostem", "Martin Porter"),
        ("regex-syntax", "Unicode, Inc."),
    ]:
        assert any(entry.startswith(name) and holder in entry for entry in entries), name
    assert all("\n----- " in entry for entry in entries)
    assert not [entry for entry in entries if entry.startswith(("ringslot", "proptest"))]


def assert_documents_are_whole(folder: Path, program: Path) -> None:
    assert_links_lead_somewhere(folder)
    manual = "".join(page.read_text() for part in ["manual", "reference"] for page in folder.rglob(f"{part}/*.md"))
    named = set(re.findall(r"(?<!tests/)\bdeploy/[\w./-]*\w", manual)) - {"deploy/Dockerfile", "deploy/pgo.sh"}
    assert "deploy/haproxy.cfg" in named
    for file in named:
        assert (folder / file).exists(), file
    notices = (folder / "third-party/NOTICES.txt").read_text()
    assert_notices_are_whole(notices)
    page = "rust-standard-library.html"
    assert (folder / "third-party" / page).exists() == (page in notices)
    # The messages of panics have the paths of crates, so the program itself names much of what is linked.
    for crate in set(re.findall(rb"/registry/src/[\w.-]+/([\w.+-]+)/", program.read_bytes())):
        assert f"\n===== {crate.decode()}\n" in notices, crate


def check_glibc(program: Path) -> None:
    check = SOURCE / "deploy/check-glibc.sh"
    # With a newer glibc than that of Debian 12, the standard library and the C code take newer symbols.
    if platform.libc_ver()[1] in ["2.34", "2.35", "2.36"]:
        run(check, program)
    # A library of our own has any version, whatever glibc the machine has.
    (WORK / "library.c").write_text("void recent(void) {}")
    (WORK / "main.c").write_text("__attribute__((weak)) void recent(void); void _start(void) { recent(); }")
    for version, fits in [("2.4", True), ("2.34", True), ("2.35", False), ("2.100", False), ("ABI_DT_RELR", False)]:
        (WORK / "versions").write_text(f"GLIBC_{version} {{ recent; }};")
        run("cc", "-shared", "-Wl,--version-script=versions", "-o", "library.so", "library.c", cwd=WORK)
        run("cc", "-nostdlib", "-Wl,--no-as-needed", "-o", "main", "main.c", "library.so", cwd=WORK)
        failure = failure_of(check, WORK / "main")
        assert not failure if fits else f"GLIBC_{version} recent" in failure, (version, failure)
    assert failure_of(check, WORK / "main.c")


def run_tarball(tarball: Path) -> None:
    run("tar", "-xzf", tarball, cwd=WORK)
    folder = WORK / tarball.name.removesuffix(".tar.gz")
    for file in ["config/ringslot.conf", "deploy/ringslot.service", "deploy/helm/ringslot/Chart.yaml", "LICENSE-MIT"]:
        assert (folder / file).is_file(), file
    assert_documents_are_whole(folder, folder / "bin/ringslot")
    run_local_cluster("tarball", folder / "bin/ringslot")


def run_debian_package(package: Path) -> None:
    """Runs the command line of the packaged unit, with all paths moved into the unpacked package."""
    root = WORK / "root"
    run("dpkg-deb", "--raw-extract", package, root)
    assert "libc6" in run("dpkg-deb", "--field", package, "Depends")
    assert (root / "DEBIAN/conffiles").read_text() == "/etc/ringslot/ringslot.conf\n"
    for script in ["postinst", "prerm", "postrm"]:
        run("sh", "-n", root / "DEBIAN" / script)
    assert "chmod 2770 /etc/ringslot\n" in (root / "DEBIAN/postinst").read_text()
    assert re.fullmatch(r".+ <.+@.+>\n", run("dpkg-deb", "--field", package, "Maintainer"))
    assert (root / "usr/share/doc/ringslot/changelog.gz").is_file()
    assert_documents_are_whole(root / "usr/share/doc/ringslot", root / "usr/bin/ringslot")
    assert "rclone" in run("dpkg-deb", "--field", package, "Recommends")
    assert "\nExecStart=/usr/bin/ringslot backup " in (root / "lib/systemd/system/ringslot-backup.service").read_text()
    assert (root / "lib/systemd/system/ringslot-backup.timer").is_file()
    unit = (root / "lib/systemd/system/ringslot@.service").read_text()
    (line,) = [line.removeprefix("ExecStart=") for line in unit.splitlines() if line.startswith("ExecStart=")]
    assert "\nWorkingDirectory=/var/lib/ringslot/%i\n" in unit and "\nLogsDirectory=ringslot\n" in unit
    config = (root / "etc/ringslot/ringslot.conf").read_text()
    ports = range(7100, 7103)
    for port in ports:
        (root / f"etc/ringslot/{port}.conf").write_text(f"{config}port {port}\ncores 1\ncluster-enabled yes\n")
        state = root / f"var/lib/ringslot/{port}"
        state.mkdir(parents=True)
        command = shlex.split(f" {line}".replace(" /", f" {root}/").replace("%i", str(port)))
        start(f"debian-{port}", *command, cwd=state)
    program = root / "usr/bin/ringslot"
    until("the nodes are alive", lambda: "".join(failure_of(program, "health", "-p", str(port)) for port in ports))
    run("redis-cli", "--cluster", "create", *(f"127.0.0.1:{port}" for port in ports), "--cluster-yes")
    assert_cluster_serves(program, ports)


def test(program: Path) -> None:
    check_glibc(program)
    run("make", "dist", f"BINARY={program}", f"DIST={WORK}/dist", cwd=SOURCE)
    (tarball,), (package,) = WORK.glob("dist/*.tar.gz"), WORK.glob("dist/*.deb")
    run_tarball(tarball)
    run_debian_package(package)


if __name__ == "__main__":
    main(test)
