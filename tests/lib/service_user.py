"""Three nodes that run as a user of their own, as those of the package do."""

import os
import shutil
import unittest

import marmot
from case import Case

GROUP, SERVICE, WEB, OTHER = 34567, 34501, 34502, 34503


def as_user(user):
    return ["setpriv", f"--reuid={user}", f"--regid={GROUP}", "--clear-groups"]


@unittest.skipIf(os.geteuid() != 0, "needs root, to start programs as other users")
class ServiceUserCase(Case):
    """Each node replicates its directory `dbs`, which is named d."""

    flags = ()
    directory_mode = 0o2770

    def setUp(self):
        self.hosts = self.cluster(3, start=False, databases=(), flags=self.flags)
        self.hosts.folder.chmod(0o755)
        for product in marmot.MARMOT, marmot.PRELOAD, marmot.BUILD / "libmarmot.so":
            shutil.copy(product, self.hosts.folder)
        for node in self.hosts.nodes:
            node.program, node.dbs = self.hosts.folder / "marmot", node.folder / "d"
            node.dbs.mkdir()
            for directory in node.folder, node.dbs:
                os.chown(directory, SERVICE, GROUP)
                directory.chmod(self.directory_mode)
            self.start(node)
        for node in self.hosts.nodes:
            node.wait_ready()

    @staticmethod
    def start(node):
        command = node.command("-db-dir", node.dbs)
        return node.start_command([*as_user(SERVICE), *command])
