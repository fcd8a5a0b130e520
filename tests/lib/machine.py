"""A machine in namespaces of its own that has only `make install`. Needs root."""

import os
import pathlib
import subprocess
import tempfile
import unittest

import manual
import marmot

# This system with ports, users and files of its own, which end with it.
MACHINE = r"""
cd "$1" && mount -t tmpfs machine . && cd "$1" && mkdir upper work root &&
mount -t overlay -o lowerdir=/,upperdir=upper,workdir=work machine root &&
for folder in tmp srv mnt var/backups; do
    mount -t tmpfs machine root/$folder || exit
done &&
mount --rbind /dev root/dev && mount -t proc proc root/proc &&
mkdir root/mnt/build && mount --bind -o ro "$3" root/mnt/build &&
ip link set lo up || exit
echo made
make -s -C "$2" -o all install BUILD="$3" DESTDIR="$1/root" \
    PREFIX=/usr/local LIBDIR=/usr/local/lib || exit
exec chroot root sh -c 'echo installed; cd /mnt; exec sleep infinity'
"""
# A command that replaces the installed program with an unpacked release.
RELEASE = """
rm /usr/local/bin/marmot && mkdir -p /mnt/release/systemd /mnt/release/bin /mnt/release/lib &&
cp /mnt/build/marmot /mnt/release/bin && cp /mnt/build/libmarmot*.so /mnt/release/lib &&
mkdir -p /mnt/release/lib/by-libc/{\\$PLATFORM,x86_64,haswell,xeon_phi,aarch64} &&
(for at in /mnt/release/lib/by-libc/*; do ln -s ../../libmarmot{,-preload}.so "$at"; done) &&
echo '[Service]' | tee /mnt/release/systemd/marmot{,@}.service >/dev/null && useradd -r shop"""
OWN = ["--mount", "--net", "--pid"]
PATH = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


@unittest.skipUnless(os.geteuid() == 0, "a machine of its own needs root")
class MachineCase(unittest.TestCase):
    def setUp(self):
        folder = tempfile.mkdtemp(prefix="marmot-manual-")
        self.addCleanup(os.rmdir, folder)
        machine = marmot.spawn(
            ["unshare", *OWN, "--kill-child", "sh", "-c", MACHINE, "sh", folder]
            + [marmot.ROOT, marmot.BUILD],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self.addCleanup(machine.communicate)
        self.addCleanup(machine.kill)
        if (said := machine.stdout.readline()) != "made\n":
            self.skipTest(f"no machine of its own can be made here: {said.strip()}")
        self.assertEqual(machine.stdout.readline(), "installed\n")
        task = pathlib.Path(f"/proc/{machine.pid}/task/{machine.pid}")
        first = int((task / "children").read_text("ascii"))
        self.reader = manual.Reader(
            ["nsenter", "-t", first, *OWN, "--root", "--wdns=/mnt"], env={"PATH": PATH}
        )
        self.addCleanup(self.reader.close)
        self.type, self.follow = self.reader.type, self.reader.follow
