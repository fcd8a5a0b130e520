"""What the tests of the portable release share."""

import os
import pathlib
import subprocess
import tempfile
import unittest

from marmot import ROOT, eventually

PREPARED = pathlib.Path(os.environ["PREPARED"])


def run(*command, check=True, timeout=600):
    """Returns the standard output and error of a command."""
    done = subprocess.run(
        [str(word) for word in command],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=timeout,
        check=False,
    )
    if check and done.returncode != 0:
        raise AssertionError(f"{command}: status {done.returncode}\n{done.stdout}")
    return done.stdout


def unpack(arch, directory):
    (tarball,) = ROOT.glob(f"build/dist/marmot-*-linux-{arch}.tar.gz")
    directory.mkdir(exist_ok=True)
    run("tar", "-xzf", tarball, "-C", directory, "--strip-components=1")


class Case(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def spawn(self, *command):
        log = self.directory / f"{os.path.basename(command[0])}.log"
        with open(log, "ab") as out:
            process = subprocess.Popen(command, stdout=out, stderr=out)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return log

    def wait_for(self, check, explain):
        if not eventually(check, 120, 0.5):
            self.fail(explain())
