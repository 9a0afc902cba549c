"""A machine under QEMU, with one disk that is mounted at /data. It is emulated in software, and so needs no KVM.

The first serial port carries the logs of the kernel and the nodes, and the second the commands for init.sh. The guest
can open no connection to the outside. QEMU ends with the namespaces of its situation, however that ends.
"""

import socket
import subprocess

from image import Image
from sandbox import DEADLINE_S, WORK, run

# These ports of the situation's loopback interface lead to the same ports of the guest.
PORTS = range(7000, 7004)
DISK = WORK / "disk"
# The checks of the timer fail on a busy host. Mitigations and the self-tests of ciphers only take time.
KERNEL_OPTIONS = "console=ttyS0 quiet panic=-1 oops=panic no_timer_check mitigations=off cryptomgr.notests"


class Guest:
    def __init__(self, image: Image, file_system: str) -> None:
        """Makes an empty disk, and boots."""
        self.image = image
        self.file_system = file_system
        run("truncate", "--size=512M", DISK)
        run(f"/sbin/mkfs.{file_system}", "-q", DISK)
        self.boot()

    def boot(self) -> None:
        forwards = ",".join(f"hostfwd=tcp:127.0.0.1:{port}-:{port}" for port in PORTS)
        command = [
            *("qemu-system-x86_64", "-nodefaults", "-no-reboot", "-display", "none"),
            # With a thread for each processor, QEMU sometimes crashes a kernel that patches its own code.
            *("-accel", "tcg,thread=single", "-cpu", "qemu64", "-smp", "2", "-m", "1536"),
            *("-kernel", str(self.image.kernel), "-initrd", str(self.image.initramfs), "-append", KERNEL_OPTIONS),
            *("-chardev", f"file,id=log,path={WORK}/guest.log,append=on", "-serial", "chardev:log", "-serial", "stdio"),
            *("-netdev", f"user,id=net,restrict=on,{forwards}", "-device", "virtio-net-pci,netdev=net,romfile="),
            *("-drive", f"file={DISK},format=raw,if=virtio", "-device", "virtio-rng-pci"),
        ]
        self.shell, other_end = socket.socketpair()
        self.shell.settimeout(3 * DEADLINE_S)
        self.lines = self.shell.makefile()
        with other_end:
            self.qemu = subprocess.Popen(command, stdin=other_end.fileno(), stdout=other_end.fileno())
        self.output_of("the boot")
        self.run(f"mount -t {self.file_system} /dev/vda /data")

    def run(self, line: str) -> str:
        """Runs a line of the shell as root, and returns its output. Fails if the line does."""
        self.shell.sendall(f"{line}\n".encode())
        return self.output_of(line)

    def cut_power(self) -> None:
        """Loses the guest's page cache. What the guest has sent to its disk stays, as on a disk without a cache."""
        self.qemu.kill()
        self.qemu.wait()
        self.lines.close()
        self.shell.close()

    def output_of(self, what: str) -> str:
        output = ""
        for line in self.lines:
            text, marker, status = line.partition("status=")
            output += text
            if marker:
                assert int(status) == 0, f"{what}: {output}"
                return output
        raise AssertionError(f"the guest has ended during {what}: {output}")
