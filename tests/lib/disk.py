"""A small ext4 disk that can fail. Needs root."""

import contextlib
import subprocess


class Disk:
    """Mounts a new, empty image on `directory`."""

    def __init__(self, directory, megabytes=64):
        self.directory = directory
        directory.mkdir(exist_ok=True)
        image = directory.with_suffix(".image")
        with open(image, "xb") as file:
            file.truncate(megabytes << 20)
        subprocess.run(["mkfs.ext4", "-q", image], check=True)
        subprocess.run(["mount", "-o", "loop", image, directory], check=True)
        image.unlink()

    def fill(self):
        filler = self.directory / "filler"
        with open(filler, "ab", buffering=0) as file, contextlib.suppress(OSError):
            while True:
                file.write(bytes(4096))

    def free(self):
        (self.directory / "filler").unlink()

    def fail(self):
        """The file system stops writing, as it does after an error of the device."""
        subprocess.run(["mount", "-o", "remount,abort", self.directory], check=True)

    def close(self):
        subprocess.run(["umount", "-l", self.directory], check=True)
