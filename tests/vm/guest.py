"""A virtual machine in qemu: booting it, running scripts in it, and cutting its power or network.

The processor is emulated, so that the tests need no KVM. Because a boot then takes about a minute,
a run boots once (`prepare`), and each scenario resumes a copy of that machine."""

import json
import os
import shutil
import socket
import subprocess
import time

from tests.lib.harness import call, wait_until
from tests.vm.image import GUEST_ADDRESS, HOST_ADDRESS

SNAPSHOT = "prepared"
BOOT_SECONDS, SCRIPT_SECONDS = 600, 120
# norandmaps lets qemu reuse its translation of shared libraries for each new process.
# On a busy host, systemd's own services can take longer to start than its default of 90 s.
KERNEL_ARGUMENTS = (
    "root=/dev/vda rw console=ttyS0 quiet mitigations=off cryptomgr.notests norandmaps "
    f"systemd.default_timeout_start_sec={BOOT_SECONDS}"
)


class Guest:
    """One CPU, 1 GiB, no swap, and a watchdog device. Its files are in `directory`. It is connected
    to the network namespace of this process, which must not hold another guest. All time limits are
    multiplied by `slow`."""

    def __init__(self, image, directory, slow):
        self.image, self.directory, self.slow = image, directory, slow
        self.disk = os.path.join(directory, "disk.qcow2")
        self.ssh = ["ssh", "-F", "none", "-S", f"{directory}/ssh", f"root@{GUEST_ADDRESS}"]
        self.qemu = self.monitor = self.connection = None
        self.events = []  # those that qemu has sent on its monitor

    # ------------------------------------------------------------ starting and stopping

    def prepare(self, package):
        """Boots the image, installs the package file, and saves the running machine in `disk`."""
        backing = ["-b", str(self.image.disk), "-F", "raw"]
        call("qemu-img", "create", "-f", "qcow2", *backing, self.disk)
        self.start()
        self.run("systemctl is-system-running --wait", BOOT_SECONDS)
        self.install(package)
        # The snapshot is smaller without the page cache, and must not hold a connection.
        self.run("sync; echo 1 >/proc/sys/vm/drop_caches")
        self.disconnect()
        error = self.command("human-monitor-command", {"command-line": f"savevm {SNAPSHOT}"})
        assert not error, f"savevm: {error}"

    def resume(self, prepared):
        """Starts from a copy of the disk that `prepare` has left."""
        shutil.copy(prepared, self.disk)
        self.start("-loadvm", SNAPSHOT)
        self.run(f"date --set=@{time.time()}")

    def start(self, *options):
        call("ip", "tuntap", "add", "tap0", "mode", "tap")
        call("ip", "address", "add", f"{HOST_ADDRESS}/24", "dev", "tap0")
        call("ip", "link", "set", "tap0", "up")
        ours, theirs = socket.socketpair()
        with ours, theirs, open(f"{self.directory}/qemu.log", "wb") as log:
            self.qemu = subprocess.Popen(
                ["qemu-system-x86_64", "-accel", "tcg", "-m", "1024", "-nodefaults"]
                + ["-display", "none", "-serial", f"file:{self.directory}/console.log"]
                + ["-kernel", self.image.kernel, "-initrd", self.image.initrd]
                + ["-append", KERNEL_ARGUMENTS]
                + ["-drive", f"file={self.disk},if=virtio,cache=unsafe"]
                + ["-nic", "tap,ifname=tap0,script=no,downscript=no,model=virtio-net-pci"]
                + ["-device", "virtio-rng-pci", "-device", "i6300esb"]
                + ["-chardev", f"socket,id=qmp,fd={theirs.fileno()}", "-mon", "qmp,mode=control"]
                + list(options),
                pass_fds=[theirs.fileno()],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
            self.monitor = ours.makefile("rw", encoding="utf-8")
        self.command("qmp_capabilities")
        self.connect()

    def close(self):
        self.disconnect()
        if self.qemu is not None:
            self.qemu.terminate()
            self.qemu.wait()

    # ------------------------------------------------------------ qemu's monitor

    def command(self, name, arguments=None):
        """Runs a QMP command and returns its result."""
        print(json.dumps({"execute": name, "arguments": arguments or {}}), file=self.monitor)
        self.monitor.flush()
        for message in map(json.loads, self.monitor):
            assert "error" not in message, f"qemu: {name}: {message}"
            if "return" in message:
                return message["return"]
            if "event" in message:
                self.events.append(message)
        raise AssertionError("qemu has ended")

    def times_of(self, event):
        """When qemu has reported this event (RESET, WATCHDOG), on the clock of time.time()."""
        self.command("query-status")
        stamps = [each["timestamp"] for each in self.events if each["event"] == event]
        return [stamp["seconds"] + stamp["microseconds"] / 1e6 for stamp in stamps]

    # ------------------------------------------------------------ ssh

    def connect(self):
        """Waits until the guest accepts a login. All scripts share this connection, because a key
        exchange takes seconds on the emulated processor."""
        self.disconnect()

        def connected():
            if self.connection is None or self.connection.poll() is not None:
                self.connection = subprocess.Popen(
                    [*self.ssh, "-M", "-N", "-i", self.image.key]
                    + ["-oBatchMode=yes", "-oConnectTimeout=20", "-oStrictHostKeyChecking=no"]
                    + ["-oUserKnownHostsFile=/dev/null", "-oKexAlgorithms=curve25519-sha256"],
                    stdin=subprocess.DEVNULL,
                    stderr=subprocess.DEVNULL,
                )
            return os.path.exists(f"{self.directory}/ssh")

        wait_until("the guest accepts a login", connected, BOOT_SECONDS * self.slow, 0.5)

    def disconnect(self):
        if self.connection is not None:
            self.connection.terminate()
            self.connection.wait()
        self.connection = None

    def run(self, script, seconds=SCRIPT_SECONDS, stdin=subprocess.DEVNULL):
        """Runs a shell script as root and returns its output, without the surrounding white space.
        Raises AssertionError at the first command that fails."""
        try:
            output = call(*self.ssh, f"set -e\n{script}", stdin=stdin, timeout=seconds * self.slow)
        except subprocess.TimeoutExpired as error:
            raise AssertionError(f"not ended within {error.timeout:.0f} s: {script}") from None
        return output.strip()

    def install(self, package):
        """Installs or upgrades a package from a file on the host, and returns dpkg's output."""
        with open(package, "rb") as file:
            return self.run("cat >/root/package.deb; dpkg -i /root/package.deb", stdin=file)

    def unit(self, name, attribute):
        """A property of a systemd unit."""
        return self.run(f"systemctl show --value --property={attribute} {name}")

    # ------------------------------------------------------------ faults

    def reboot(self):
        """Shuts down in order, and returns when the next boot accepts a login."""
        resets = len(self.times_of("RESET"))
        # A script that itself asked for the reboot might be killed before it has returned.
        self.run("systemd-run --on-active=1 --timer-property=AccuracySec=1 systemctl reboot")
        wait_until(
            "the guest has shut down",
            lambda: len(self.times_of("RESET")) > resets,
            BOOT_SECONDS * self.slow,
            0.5,
        )
        self.connect()

    def cut_power(self):
        """The guest loses its memory, including the page cache, and stays off until `power_on`.
        What it has passed to its disk is kept, whether or not that was flushed."""
        self.command("stop")
        self.command("system_reset")

    def power_on(self):
        self.command("cont")
        self.connect()

    def set_network(self, connected):
        """Drops or passes all packets. The guest's own link stays up, as behind a failed switch."""
        call("ip", "link", "set", "tap0", "up" if connected else "down")
