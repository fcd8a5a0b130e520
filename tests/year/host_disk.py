"""A host's ext4 disk, which can fill up and lose power. Needs root."""

import errno
import fcntl
import os
import struct
import subprocess

from marmot import eventually

SIZE_BYTES = 900 << 20
LOOP_MAJOR = 7
EXT4_IOC_SHUTDOWN = 0x8004587D
EXT4_GOING_FLAGS_NOLOGFLUSH = 2


class HostDisk:
    """An image file, and the directory on which it is mounted.

    The kernel releases the loop device when the mount ends."""

    def __init__(self, image, directory):
        self.image, self.directory = image, directory
        self._filler = directory / "filler"
        directory.mkdir()

    def format(self):
        """Replaces the image with an empty file system."""
        self.image.unlink(missing_ok=True)
        with self.image.open("xb") as file:
            file.truncate(SIZE_BYTES)
        subprocess.run(["mkfs.ext4", "-q", "-m0", "-b4096", self.image], check=True)

    def mount(self):
        subprocess.run(["mount", "-o", "loop", self.image, self.directory], check=True)

    def mounted(self):
        return self.directory.is_mount()

    def sync(self):
        subprocess.run(["sync", "--file-system", self.directory], check=True)

    def cut_power(self):
        """Discards everything that was not synced, and unmounts the disk."""
        descriptor = os.open(self.directory, os.O_RDONLY)
        try:
            # On a bare mount point, the ioctl would stop the machine's own disk.
            device = os.fstat(descriptor).st_dev
            if not self.mounted() or os.major(device) != LOOP_MAJOR:
                raise RuntimeError(f"{self.directory} is not a mounted loop device")
            flags = struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH)
            fcntl.ioctl(descriptor, EXT4_IOC_SHUTDOWN, flags)
        finally:
            os.close(descriptor)
        # The children of a killed process can keep files open for a moment.
        if not eventually(self._try_unmount):
            raise RuntimeError(f"cannot unmount {self.directory}: it is still in use")

    def _try_unmount(self):
        command = ["umount", self.directory]
        return subprocess.call(command, stderr=subprocess.DEVNULL) == 0

    def fill(self):
        """Allocates every free block. The blocks are not written, so this is fast."""
        if not self.mounted():
            raise RuntimeError(f"cannot fill {self.directory}: it is not mounted")
        with self._filler.open("ab") as file:
            for step_bytes in 64 << 20, 4 << 20, 128 << 10, 4096:
                while _extend(file.fileno(), step_bytes):
                    pass

    def free(self):
        """Undoes fill(), if the disk was filled."""
        self._filler.unlink(missing_ok=True)

    def save(self, destination):
        """Writes a listing and an archive of the files to the directory `destination`."""
        with (destination / "disk.txt").open("w") as listing:
            command = ["ls", "-laiR", "--full-time", "."]
            subprocess.run(command, cwd=self.directory, stdout=listing, check=True)
        command = ["tar", "--exclude=store.reserve", "--exclude=filler", "--sparse"]
        command += ["--warning=no-file-ignored"]  # tar cannot store sockets.
        command += ["-cf", destination / "disk.tar", self.directory.name]
        subprocess.run(command, cwd=self.directory.parent, check=True)


def _extend(descriptor, size_bytes):
    """Allocates more of a file. Returns False if the disk lacks the space."""
    try:
        os.posix_fallocate(descriptor, os.fstat(descriptor).st_size, size_bytes)
    except OSError as error:
        if error.errno != errno.ENOSPC:
            raise
        return False
    return True
