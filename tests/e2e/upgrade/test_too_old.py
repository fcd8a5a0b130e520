"""Libraries, nodes and supervisors on one host refuse those older than 1.3.0."""

import fcntl
import socket
import struct
import unittest

import marmot
from case import ROWS, Case

INSERT = "INSERT INTO rows VALUES('a', 1)"
COUNT = "SELECT count(*) FROM rows"


@unittest.skipUnless(marmot.RELEASE.exists(), "run scripts/build-release")
class TooOld(Case):
    def test_a_node_refuses_the_writes_of_an_old_library(self):
        cluster = self.rows_cluster(1)
        library = marmot.release("0.5.0") / marmot.PRELOAD.name
        old = cluster.session(1, env={"LD_PRELOAD": library})
        with self.assertRaises(marmot.SqlError) as caught:
            old.sql(INSERT)
        self.assertEqual(caught.exception.name, "SQLITE_CANTOPEN")
        cluster[1].wait_log("library_too_old .*needs 1.3.0 or later.*restart the program")
        self.writes(cluster.session(1), INSERT)
        self.assertEqual(old.sql(COUNT), [[1]])

    def test_a_library_of_1_3_0_that_cannot_use_the_slot_file_is_served(self):
        """Such a library does not send its release."""
        cluster = self.rows_cluster(1)
        library = marmot.RELEASE / marmot.PRELOAD.name
        with open(f"{cluster[1].path()}-marmot-slot", "r+b") as slot:
            fcntl.lockf(slot, fcntl.LOCK_EX, 0, 4096)  # These are the bytes of all sessions.
            session = cluster.session(1, busy_ms=20000, env={"LD_PRELOAD": library})
            session.sql(INSERT)
        session.sql(INSERT)
        self.assertSees(cluster[1], [(2,)], COUNT)

    def test_the_library_refuses_an_old_node(self):
        node = self.cluster(1, start=False)[1]
        node.program = marmot.release("0.5.0") / "marmot"
        marmot.make_database(node.path(), ROWS)
        node.cluster.start()
        done = marmot.run(["sqlite3", node.path(), INSERT], True, env={"MARMOT_LOG": "stderr"})
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("needs 1.3.0 or later. Upgrade the node", done.stdout)

    def test_a_node_refuses_a_supervisor_that_sends_no_details(self):
        node = self.rows_cluster(1)[1]
        with socket.socket(socket.AF_UNIX) as line:
            line.connect(f"{node.path()}-marmot")
            line.sendall(struct.pack("<IBBH112x", 112, 1, 26, 0))
            self.assertIn(b"needs version 1.3.0 or later of marmot run", line.recv(4096))
