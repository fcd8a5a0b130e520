"""A host that is a virtual machine, with Debian's kernel and its security modules.

QEMU emulates it in software. It is on the same bridge as the other hosts, and is
controlled through ssh."""

import os
import pathlib
import shlex
import subprocess

import hosts
import images
import manual
import route
from hosts import do, eventually

PATIENCE = 900
# The cloud kernel has NVMe and ext4 built in, so it needs no initrd. The removals shorten
# each boot and each reload of systemd.
SYSTEM = r"""
apt-get install -q --no-install-recommends apparmor busybox-static kmod policycoreutils \
    selinux-policy-default selinux-utils
cd /tmp
apt-get download -q $(apt-cache depends linux-image-cloud-amd64 | awk '/Depends: linux-image/ {print $2}')
dpkg-deb --fsys-tarfile linux-image-*.deb | tar -x --keep-directory-symlink -C /
depmod $(ls /usr/lib/modules)
apt-get clean
rm -f linux-image-*.deb /.autorelabel
find /etc/apparmor.d -maxdepth 1 -type f ! -name runc ! -name crun -delete
systemctl disable haproxy podman podman-auto-update podman-clean-transient podman-restart \
    netavark-dhcp-proxy netavark-firewalld-reload
systemctl mask getty.target timers.target ldconfig.service modprobe@.service
find /usr/lib/systemd/system-generators -type f ! -name 'podman-*' ! -name '*fstab*' -delete
cd /usr/lib/systemd/system
rm sysinit.target.wants/sys-* sysinit.target.wants/systemd-binfmt.* sysinit.target.wants/*-catalog-update.*
cat >/etc/systemd/system/address.service <<END
[Unit]
ConditionVirtualization=!container
Before=network.target network-online.target ssh.service
[Service]
Type=oneshot
ExecStart=sh -ec 'modprobe virtio_net; ip addr add 10.77.0.1/24 dev eth0; ip link set eth0 up'
[Install]
WantedBy=multi-user.target
END
systemctl enable address
useradd -r shop
setfiles -F -m -e /dev /etc/selinux/default/contexts/files/file_contexts /
"""
LAYER = route.Layer("confined", images.ENGINES + SYSTEM)
IMAGE = pathlib.Path(f"{LAYER.root}.image")


def make_image():
    LAYER.make()
    if not IMAGE.exists() or IMAGE.stat().st_mtime < os.path.getmtime(f"{LAYER.root}.made"):
        draft = pathlib.Path(f"{IMAGE}.new")
        draft.unlink(missing_ok=True)
        do("mke2fs", "-q", "-t", "ext4", "-E", "lazy_itable_init=0", "-d", LAYER.root, draft, "6G")
        draft.rename(IMAGE)


class VirtualHost:
    """This is db1. `module` is apparmor or selinux.

    If it is alone, its clock counts instructions, so that its timeouts do not depend on this
    machine's load."""

    name, address, port = "db1", "10.77.0.1", "port1"

    def __init__(self, lan, module, is_alone=False):
        self.module, self.is_alone = module, is_alone
        self.disk, self.console = lan.folder / "disk", lan.folder / "console"
        self.machine = self.reader = None
        self.reader_problems = []
        self.ssh = ["chroot", LAYER.root, "ssh", "-o", "UserKnownHostsFile=/dev/null"]
        self.ssh += ["-o", "LogLevel=error", "-o", "KexAlgorithms=curve25519-sha256", self.address]
        do("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", IMAGE, self.disk)
        do("ip", "tuntap", "add", self.port, "mode", "tap")
        do("ip", "link", "set", self.port, "master", "lan", "up")

    def boot(self):
        (kernel,) = LAYER.root.glob("boot/vmlinuz-*")
        options = f"""console=ttyS0 quiet panic=-1 root=/dev/nvme0n1 rootwait rw mitigations=off
            security={self.module} systemd.hostname={self.name} sysctl.kernel.printk_ratelimit=0
            sysctl.kernel.yama.ptrace_scope=1 init_on_alloc=0 cryptomgr.notests
            init=/usr/lib/systemd/systemd"""
        command = f"""qemu-system-x86_64 -accel tcg -cpu Westmere {"-icount shift=0" * self.is_alone}
            -m 1024 -nodefaults -display none -no-reboot -serial file:{self.console}
            -device virtio-rng -drive file={self.disk},if=none,id=disk -device nvme,drive=disk,serial=1
            -nic tap,ifname={self.port},script=no,downscript=no,model=virtio -kernel {kernel} -append"""
        self.machine = hosts.spawn([*command.split(), " ".join(options.split())])
        if not eventually(lambda: do(*self.ssh, "true", check=False).returncode == 0, PATIENCE, 2):
            raise AssertionError(self.console.read_text("utf-8", "replace"))
        self.reader = manual.Reader(self.ssh)

    def type(self, command):
        self.reader.begin(command)
        return self.reader.end(timeout=PATIENCE)

    def write(self, path, text):
        self.type(f"mkdir -p $(dirname {path}) && printf %s {shlex.quote(text)} >{path}")

    def upload(self, source, path):
        with open(source, "rb") as file:
            subprocess.run([*self.ssh, f"cat >{path}"], stdin=file, check=True, timeout=PATIENCE)

    def link(self, state):
        do("ip", "link", "set", self.port, state)

    def pull_the_plug(self):
        """The host loses all that it has not written to its disk."""
        if self.machine is not None:
            self.machine.kill()
            self.machine.wait()
        if self.reader is not None:
            self.reader_problems += self.reader.kill()
        self.machine = self.reader = None

    def close(self):
        self.pull_the_plug()
        do("ip", "link", "del", self.port)
        return self.reader_problems
