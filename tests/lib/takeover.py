"""A container that takes over the archive from a running one."""

import re
import shlex

import marmot
from marmot import eventually

from archive import ArchiveCase, state

WRITER = """
import itertools, os, signal, sqlite3, sys, time
signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
sys.excepthook = lambda *_: signal.pause()  # The node decides the exit status.
db = sqlite3.connect(sys.argv[1], timeout=20, isolation_level=None)
db.execute("CREATE TABLE IF NOT EXISTS t(writer)")
for count in itertools.count(1):
    db.execute("INSERT INTO t VALUES(?)", sys.argv[2:])
    os.write(1, b"acknowledged %d\\n" % count)
    time.sleep(0.05)
"""


def acknowledged(node):
    return len(re.findall("acknowledged \\d", node.log()))


class TakeoverCase(ArchiveCase):
    def container(self, name, url, env, *flags):
        node = self.cluster(1, start=False)[1]
        node.env = env
        writer = shlex.join([marmot.PYTHON, "-c", WRITER, node.path(), name])
        archive = "-archive", url, "-archive-every", "1s"
        node.start(*archive, "-archive-rate", 200, *flags, "-exec", writer)
        self.assert_writes(node)
        return node

    def assert_writes(self, node):
        node.wait_log(f"acknowledged {acknowledged(node) + 2}$")

    def check_takeover(self, url, env, set_reachable, *flags):
        """Only the old container uses `url` and `env`, and only the new one `flags`."""
        self.prepare_archive()
        old = self.container("old", url, env, "-stop-delay=60s", "-archive-lease=optional")
        self.assertTrue(eventually(lambda: state(old)[0]["txid"]))
        set_reachable(False)
        new = self.container("new", self.url, self.env, *flags)
        self.assert_writes(old)
        self.assertTrue(eventually(lambda: state(new)[0]["txid"]))

        set_reachable(True)
        self.assertEqual(old.wait_exit(), 1)
        self.assertIn("archive_lease_lost", old.log())
        new.wait_log("archive_other_writer")
        self.assert_writes(new)
        self.stop(new)
        refusal = self.refused()
        for name, node in ("old", old), ("new", new):
            self.assertIn(self.timeline(node), refusal)
            rows = self.restored("SELECT * FROM t", "-history", self.timeline(node))
            self.assertEqual(rows, marmot.read_plain(node.path(), "SELECT * FROM t"))
            self.assertGreaterEqual(rows.count((name,)), acknowledged(node))

    def stop(self, node):
        node.process.terminate()
        self.assertEqual(node.wait_exit(), 0)
