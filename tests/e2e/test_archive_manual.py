"""The commands of docs/ARCHIVE.md, on the machine of test_manual.py."""

import os
import unittest

import test_manual


@unittest.skipUnless(os.geteuid() == 0, "a machine of its own needs root")
class ArchiveManual(unittest.TestCase):
    setUp = test_manual.Typed.setUp

    def test_from_the_first_backup_to_a_new_cluster(self):
        node, *_ = self.follow("ARCHIVE.md#set-up-a-directory")
        self.follow("ARCHIVE.md#recover-deleted-rows")
        self.follow("ARCHIVE.md#restore-a-whole-database")
        self.type("marmot verify -archive")
        node.terminate()
        self.follow("ARCHIVE.md#recover-from-the-loss-of-all-hosts")
