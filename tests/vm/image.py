"""The guest's disk: Debian 13 with systemd, a kernel, an ssh server and the libraries that brood's
package needs. It is kept between runs, and rebuilt when the script below or those needs change."""

import hashlib
import pathlib

from tests.lib.distribution import debootstrap
from tests.lib.harness import call

RELEASE = "trixie"
HOST_ADDRESS, GUEST_ADDRESS, GUEST_NAME = "10.9.0.1", "10.9.0.2", "guest"

# Runs inside the tree, possibly not for the first time. $1 is the package's Depends field.
SETUP = f"""
export DEBIAN_FRONTEND=noninteractive
apt() {{ apt-get -y --no-install-recommends -o Dpkg::Options::=--force-unsafe-io "$@"; }}
printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d
chmod +x /usr/sbin/policy-rc.d
apt update -o Acquire::Check-Valid-Until=false
apt install systemd systemd-sysv dbus udev kmod procps iproute2 curl jq openssh-server \\
    initramfs-tools zstd e2fsprogs python3 podman crun
# A small initial RAM disk saves most of a minute, both here and at each boot.
printf 'MODULES=list\\nCOMPRESS=zstd\\nCOMPRESSLEVEL=1\\n' >/etc/initramfs-tools/conf.d/small
printf '%s\\n' virtio_pci virtio_blk ext4 crc32c_generic >/etc/initramfs-tools/modules
apt install linux-image-amd64
# The tests create their own database.
mkdir -p /etc/postgresql-common/createcluster.d
echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.d/tests.conf
apt install nfs-kernel-server postgresql
systemctl disable nfs-server nfs-blkmap nfs-client.target rpcbind rpcbind.socket postgresql
apt satisfy "$1"
apt clean
rm /usr/sbin/policy-rc.d

systemctl enable systemd-networkd
# These are not needed, and are slow on an emulated processor.
systemctl mask getty.target timers.target e2scrub_reap.service ldconfig.service
mkdir -p /etc/systemd/system-generators /var/log/journal /root/.ssh
for generator in $(ls /usr/lib/systemd/system-generators | grep -v fstab); do
    ln -sf /dev/null /etc/systemd/system-generators/$generator
done
rm -f /root/.ssh/key /root/.ssh/key.pub
ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/key
cp /root/.ssh/key.pub /root/.ssh/authorized_keys
echo 'UsePAM no' >/etc/ssh/sshd_config.d/tests.conf
echo '/dev/vda / ext4 defaults 0 0' >/etc/fstab
echo {GUEST_NAME} >/etc/hostname
printf '127.0.0.1 localhost\\n127.0.1.1 {GUEST_NAME}\\n' >/etc/hosts
: >/etc/resolv.conf
cat >/etc/systemd/network/ethernet.network <<END
[Match]
Name=e*
[Network]
Address={GUEST_ADDRESS}/24
LinkLocalAddressing=no
IPv6AcceptRA=no
END
"""
ENTER = """
mount -t proc proc "$0/proc"
mount --rbind /dev "$0/dev"
cp /etc/resolv.conf /etc/hosts "$0/etc"
exec chroot "$0" sh -ec "$1" setup "$2" </dev/null
"""


class Image:
    """The paths of an image's files in `directory`. A guest never writes to `disk`."""

    def __init__(self, directory):
        self.directory = pathlib.Path(directory)
        self.tree, self.disk = self.directory / RELEASE, self.directory / "disk.img"
        self.kernel, self.initrd = self.tree / "vmlinuz", self.tree / "initrd.img"
        self.key = self.tree / "root/.ssh/key"

    def update(self, package):
        """Builds the image for this package file, unless it is up to date."""
        depends = call("dpkg-deb", "--field", package, "Depends").strip()
        digest = hashlib.sha256((SETUP + depends).encode()).hexdigest()
        stamp = self.directory / "digest"
        if stamp.exists() and stamp.read_text("ascii") == digest:
            return
        print(f"# building the image in {self.directory}", flush=True)
        # Without a stamp, an earlier build was interrupted and the tree cannot be trusted.
        if stamp.exists():
            stamp.unlink()
        else:
            debootstrap(RELEASE, self.tree, ["ca-certificates"])
        unshare = ["unshare", "--mount", "--pid", "--fork"]
        call(*unshare, "sh", "-ec", ENTER, str(self.tree), SETUP, depends)
        self.disk.unlink(missing_ok=True)
        call("mke2fs", "-q", "-t", "ext4", "-d", str(self.tree), str(self.disk), "4G")
        stamp.write_text(digest, "ascii")
