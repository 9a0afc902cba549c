"""What a guest boots: a kernel of Debian, and an initramfs with BusyBox, some modules, ringslot and its libraries."""

import lzma
import re
import shutil
from dataclasses import dataclass
from pathlib import Path

from sandbox import WORK, run

# Each module comes after those that it needs. A kernel has no file for a module that is built in.
MODULES = [
    *("virtio_ring", "virtio", "virtio_pci_modern_dev", "virtio_pci_legacy_dev", "virtio_pci"),
    *("failover", "net_failover", "virtio_net", "virtio_blk", "rng-core", "virtio-rng", "libcrc32c", "xfs"),
]


@dataclass(frozen=True)
class Image:
    kernel: Path
    initramfs: Path


def build(program: Path, kernels: Path, version: str) -> Image:
    """Packs the image for one version of Linux. scripts/install/kernels.sh has filled the folder `kernels`."""
    root = WORK / "root"

    def place(name: str) -> Path:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        return root / name

    shutil.copyfile(Path(__file__).with_name("init.sh"), place("init"))
    place("init").chmod(0o755)
    shutil.copy(next((kernels / "busybox").glob("**/bin/busybox")), place("bin/busybox"))
    run("strip", "-o", place("bin/ringslot"), program)
    for library in re.findall(r"/(\S+) \(0x", run("ldd", program)):
        shutil.copy(f"/{library}", place(library))

    files = {file.name.partition(".")[0]: file for file in (kernels / version).rglob("*.ko*")}
    for position, name in enumerate(MODULES):
        if file := files.get(name):
            content = lzma.decompress(file.read_bytes()) if file.suffix == ".xz" else file.read_bytes()
            place(f"modules/{position:02}-{name}.ko").write_bytes(content)

    run("chmod", "-R", "a+rX", root)
    run("sh", "-c", "find . | bin/busybox cpio -o -H newc >../initramfs", cwd=root)
    return Image(next((kernels / version).glob("boot/vmlinuz-*")), WORK / "initramfs")
