"""Programs keep using a database while its node repairs local damage."""

import os

from failpoints import FailCase
from marmot import PYTHON, eventually, run

COUNT = "SELECT count(*) FROM rows"


class DuringRepair(FailCase):
    def setUp(self):
        self.nodes = self.fail_cluster()
        self.node = self.nodes[1]
        with self.nodes.session(1) as session:
            self.writes(session, "INSERT INTO rows VALUES('before', 0)")

    def test_a_program_connects_while_the_old_file_is_being_closed(self):
        self.node.stop()
        armed = self.armed(self.node, "file.abandoned:1:delay=2000")
        # With these settings, glibc overwrites all memory that is freed.
        tunables = "glibc.malloc.perturb=165:glibc.malloc.tcache_count=0"
        self.node.env = armed.environment() | {"GLIBC_TUNABLES": tunables}
        self.node.start().wait_log(r"\bready db=main\b")
        armed.on()
        os.unlink(self.node.path())
        self.assertTrue(eventually(armed.acted))
        session = self.nodes.session(1, busy_ms=20000)
        session.sql("INSERT INTO rows VALUES('after', 0)")
        self.assertSees(self.nodes[2], [(2,)], COUNT)

    def test_a_reader_waits_for_a_deleted_database(self):
        script = (
            "import sqlite3, subprocess, sys\n"
            "subprocess.run(['/bin/rm', sys.argv[1]], env={}, check=True)\n"
            "db = sqlite3.connect(sys.argv[1], timeout=30)\n"
            f"print(*db.execute({COUNT!r}).fetchone())\n"
        )
        done = run([PYTHON, "-c", script, self.node.path()], preload=True)
        self.assertEqual(done.stdout, "1\n")
