"""File operations that cannot finish at once: a stopped node, a dead program, a slow copy."""

import os
import pathlib
import time

import marmot
from file_calls import PRELUDE, DirectoryCase, count, plain_file
from methods import METHODS, SUPERVISED, session_with

ID = "01234567-89ab-cdef-0123-456789abcdef"
LARGE = "CREATE TABLE t(a);" + "INSERT INTO t VALUES(randomblob(3000));" * 100


class StoppedNode(DirectoryCase):
    def test_calls_fail(self):
        self.start()
        plain_file(self.path("../new.db", 3), 1)
        self.path("../shop", 3).mkdir()
        plain_file(self.path("../shop/b.db", 3), 2)
        calls = """print(error_of(os.rename, "../new.db", "new.db"),
            error_of(os.rename, "../shop", "shop"), error_of(os.remove, "a.db"))"""
        self.nodes[3].stop()
        self.assertEqual(self.program(calls, 3), ["EBUSY"] * 3)
        self.assertEqual(count(self.path("a.db", 3)), 5)
        self.nodes[3].start().wait_ready()
        self.assertEqual(self.program(calls, 3), ["None"] * 3)
        for name, rows in ("new.db", 1), ("shop/b.db", 2), ("a.db", None):
            self.assertRows(name, rows)

    def test_a_node_that_stops_during_the_request_has_not_agreed(self):
        self.start()
        plain_file(self.path("../new.db", 3), 1)
        self.nodes[3].stop()
        self.path(".marmot", 3).unlink(missing_ok=True)
        call = """
import socket, threading
node = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
node.bind(".marmot")
def discard_requests():
    while node.recv(4096):
        pass
threading.Thread(target=discard_requests, daemon=True).start()
print(error_of(os.rename, "../new.db", "new.db"))"""
        self.assertEqual(self.program(call, 3), ["EBUSY"])

    def test_other_files_can_be_moved_in(self):
        self.start()
        self.nodes[3].stop()
        self.program(
            """
os.mkdir("../images"); open("../images/logo", "w").close(); open("../notes", "w").close()
os.rename("../images", "images"); os.rename("../notes", "notes")""",
            3,
        )
        self.assertTrue(self.path("images/logo", 3).exists())


class OldConnections(DirectoryCase):
    def test_an_idle_connection_does_not_block_the_new_name(self):
        self.start()
        old = "a.db"
        for rows, method in enumerate(METHODS, 6):
            new = f"{method}.db"
            session = session_with(self, method, self.path(old, 2), busy_ms=10000)
            self.assertEqual(session.value("SELECT count(*) FROM t"), rows - 1)
            self.program(f"os.rename('{old}', '{new}')")
            self.assertBecomes(self.path(f"{new}-marmot", 2).exists, True)
            session.call("sql_at", path=str(self.path(new, 2)), sql="INSERT INTO t VALUES(1)")
            self.assertRows(new, rows)
            session.close()
            old = new

    def test_a_database_gets_its_name_back(self):
        """SQLite reuses the descriptor of the closed connection, and opens only the -wal."""
        self.start()
        program = f"""{PRELUDE}
old = build("a.db", 1)
os.rename("a.db", "b.db")
other = build("b.db", 1)
old.close()
os.rename("b.db", "a.db")
build("a.db", 1)"""
        done = marmot.run([*SUPERVISED, marmot.PYTHON, "-c", program, self.path("")])
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertRows("a.db", 8)


class TemporaryNames(DirectoryCase):
    def test_the_import_of_a_dead_program_is_dropped_and_saved(self):
        self.start()
        name = f".incoming-{ID}"
        self.program(f"build('{name}', 3).close()")
        self.assertRows(name, 3)
        self.nodes[1].wait_log("import_abandoned")
        self.assertRows(name, None)
        saved = lambda: [count(path) for path in self.path("").glob(f"{name}.dropped-*")]
        self.assertBecomes(saved, [3])
        self.assertRows("a.db", 5)


class SlowCopies(DirectoryCase):
    def source(self):
        marmot.make_database(str(self.path("../source")), LARGE)
        return self.path("../source").read_bytes()

    def wait_for_scan(self, name):
        plain_file(self.path(f"../{name}"), 1).rename(self.path(name))
        self.assertRows(name, 1)

    def test_a_database_that_follows_its_wal_slowly(self):
        self.start()
        self.program(f"""
db = sqlite3.connect("../source")
db.executescript("PRAGMA journal_mode=wal; {LARGE} PRAGMA wal_checkpoint(TRUNCATE)")
db.executescript("INSERT INTO t VALUES(1)")
os._exit(0)""")
        content = self.path("../source").read_bytes()
        self.path("b.db-wal").write_bytes(self.path("../source-wal").read_bytes())
        with open(self.path("b.db"), "wb", buffering=0) as target:
            target.write(content[:40960])
            self.wait_for_scan("later.db")
            target.write(content[40960:])
        self.assertRows("b.db", 101)

    def test_a_copy_that_has_its_final_size_from_the_start(self):
        self.start()
        content = self.source()
        target = pathlib.Path(self.path("b.db"))
        self.path("../half").write_bytes(content[:40960].ljust(len(content), b"\0"))
        os.rename(self.path("../half"), target)
        self.nodes[1].wait_log(r"b\.db is not replicated, because it is corrupt")
        time.sleep(0.5)
        self.assertFalse(count(self.path("b.db", 2)))
        with open(target, "r+b") as file:
            file.write(content)
        self.assertRows("b.db", 100)
