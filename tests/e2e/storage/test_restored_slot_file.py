"""A restore of a whole directory writes an old copy over the mapped slot file."""

import pathlib

import marmot
from case import Case

INSERT = "INSERT INTO rows VALUES('a', 1)"
COUNT = "SELECT count(*) FROM rows"
NOTICED = " W socket_gone .*overwritten"

# The connection makes the node map the slot file that it creates after the drop.
RESTORE = """
import os, pathlib, socket, sqlite3, sys, time
file, slot = pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[1] + "-marmot-slot")
db = sqlite3.connect(file, isolation_level=None)
db.execute("BEGIN IMMEDIATE")
copies = {path: path.read_bytes() for path in (slot, file)}
db.close()
file.unlink()
with socket.socket(socket.AF_UNIX) as session:
    while session.connect_ex(f"{file}-marmot"):
        time.sleep(0.001)
    time.sleep(0.001)
    slot.unlink()
    for path, content in copies.items():
        path.write_bytes(content)
    time.sleep(1)
    sqlite3.connect(file, timeout=20, isolation_level=None).execute("DELETE FROM rows")
"""


class RestoredSlotFile(Case):
    def setUp(self):
        self.nodes = self.rows_cluster(1)
        self.node = self.nodes[1]
        self.slot = pathlib.Path(self.node.path() + "-marmot-slot")

    def copy_during_a_write(self, session):
        session.sql("BEGIN IMMEDIATE")
        copy = self.slot.read_bytes()
        session.sql(INSERT)
        session.sql("COMMIT")
        return copy

    def overwrite(self, copy):
        with open(self.slot, "r+b") as file:
            file.write(copy)

    def test_the_copy_names_a_session_that_has_ended(self):
        with marmot.Session(self.node.path()) as backup:
            copy = self.copy_during_a_write(backup)
        with marmot.Session(self.node.path()) as connected:
            connected.sql(INSERT)
            self.overwrite(copy)
        self.nodes.session(1).sql(INSERT)
        self.node.wait_log(NOTICED)
        self.assertSees(self.node, [(3,)], COUNT)

    def test_the_copy_names_a_session_that_is_idle(self):
        idle = self.nodes.session(1)
        copy = self.copy_during_a_write(idle)
        idle.sql(INSERT)
        self.overwrite(copy)
        self.nodes.session(1).sql(INSERT)
        idle.sql(INSERT)
        self.assertSees(self.node, [(4,)], COUNT)

    def test_the_node_reads_the_file_while_the_copy_has_truncated_it(self):
        idle = self.nodes.session(1)
        copy = self.copy_during_a_write(idle)
        with open(self.slot, "wb") as file:
            self.node.wait_log(" W socket_gone ")
            file.write(copy)
        for _ in range(2):
            self.nodes.session(1).sql(INSERT)
        self.assertSees(self.node, [(3,)], COUNT)

    def test_a_program_deletes_and_restores_the_whole_directory(self):
        marmot.run([marmot.PYTHON, "-c", RESTORE, self.node.path()], preload=True).check_returncode()
        self.writes(self.nodes.session(1), INSERT)
        self.assertSees(self.node, [(1,)], COUNT)

    def test_an_open_transaction_still_excludes_other_writers(self):
        writer, other = self.nodes.session(1), self.nodes.session(1, busy_ms=200)
        writer.sql(INSERT)
        copy = self.slot.read_bytes()
        writer.sql(INSERT)
        writer.sql("BEGIN IMMEDIATE")
        self.overwrite(copy)
        self.assertRefused(other, INSERT)
        self.node.wait_log(NOTICED)
        writer.sql("ROLLBACK")
        self.writes(other, INSERT)
        self.assertSees(self.node, [(3,)], COUNT)
        self.assertIntact(self.node)
