"""The manual's single container, with the archive's default settings."""

import shlex
import shutil

import marmot

from archive import SiteCase, values

IDLE = "trap 'exit 0' TERM; echo application runs; tail --pid=$$ -f /dev/null & wait"
UNAVAILABLE = 503, b"<Error><Code>ServiceUnavailable</Code></Error>"
ADD_TO_ALL = """
import sqlite3, sys
for path in sys.argv[2:]:
    db = sqlite3.connect(path, timeout=60, isolation_level=None)
    db.execute("BEGIN IMMEDIATE")
    db.execute("CREATE TABLE IF NOT EXISTS t(v)")
    db.execute("INSERT INTO t VALUES(?)", sys.argv[1:2])
    db.execute("COMMIT")
    db.close()
"""


def tenants(count):
    return [f"tenant{i}.db" for i in range(count)]


class DeploymentCase(SiteCase):
    def setUp(self):
        super().setUp()
        self.prepare_archive()

    def use_s3(self, server=None, **options):
        s3 = super().use_s3(server, **options)
        self.prepare_archive()
        return s3

    def volume(self):
        """Returns a node with empty directories that has not started."""
        node = self.cluster(1, start=False, databases=())[1]
        (node.folder / "data").mkdir()
        node.env = self.env
        return node

    def launch(self, node, *flags, script=IDLE):
        flags += "-db-dir", node.folder / "data"
        flags += "-archive", self.url
        return node.start(*flags, "-exec", shlex.join(["sh", "-c", script]))

    def deploy(self, *flags, script=IDLE, node=None):
        """Starts a container, and waits for its application."""
        node = self.launch(node or self.volume(), *flags, script=script)
        node.wait_log("application runs", 120)
        return node

    def retire(self, node):
        """Stops a container within the manual's 60 s, and deletes its volume."""
        self.assertEqual(node.stop(60), 0)
        node.wipe()
        shutil.rmtree(node.folder / "data")

    def add_to_all(self, node, files, value):
        paths = [node.folder / "data" / file for file in files]
        words = [marmot.PYTHON, "-c", ADD_TO_ALL, value, *paths]
        done = marmot.run(words, preload=True, timeout=600)
        self.assertEqual(done.returncode, 0, done.stdout)

    def restored_all(self, *flags):
        """Returns the values of each database in the archive."""
        out = self.folder / "all"
        shutil.rmtree(out, ignore_errors=True)
        self.command("restore", "-all", "-o", out, self.url, *flags, timeout=600)
        return {path.name: values(path) for path in out.glob("*.db")}
