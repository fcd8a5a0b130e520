"""The commands of docs/ARCHIVE.md, on the machine of test_manual.py."""

import os
import pathlib
import signal
import unittest

import test_manual


@unittest.skipUnless(os.geteuid() == 0, "a machine of its own needs root")
class ArchiveManual(unittest.TestCase):
    setUp = test_manual.Typed.setUp

    def test_from_the_first_backup_to_a_new_cluster(self):
        node, *said = self.follow("ARCHIVE.md#set-up-a-directory")
        self.assertRegex(said[-1], r"\napp +[0-9a-f]{16} .* current\n")
        said = self.follow("ARCHIVE.md#recover-deleted-rows")
        self.assertEqual(said[-1], "1|tea\n2|milk\n3|bread\n")
        (said,) = self.follow("ARCHIVE.md#restore-a-whole-database")
        self.assertIn("to undo this, run: marmot restore app backups -txid 5\n", said)
        self.type("marmot verify -archive")
        wrapper = node.process.pid  # nsenter runs the node as its child.
        children = pathlib.Path(f"/proc/{wrapper}/task/{wrapper}/children")
        os.kill(int(children.read_text("ascii")), signal.SIGKILL)
        node.process.wait()
        said = self.follow("ARCHIVE.md#recover-from-the-loss-of-all-hosts")
        self.assertEqual(said[-1], "1|tea\n2|milk\n")
