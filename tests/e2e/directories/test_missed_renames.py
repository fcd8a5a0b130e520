"""A node has yet to carry out a rename or a delete that the cluster has made."""

from concurrent.futures import ThreadPoolExecutor

from file_calls import DirectoryCase, count

import pane

INSERT = """
def insert(db):
    try:
        db.executescript("INSERT INTO t VALUES(1)")
        return "ok"
    except sqlite3.Error as error:
        return error.sqlite_errorname
"""
NAMES = [f"{n}.db" for n in range(8)]


class Restart(DirectoryCase):
    def miss(self, call):
        self.start("-shards", 16)
        self.program(f"for name in {NAMES}: build(name, 5).close()")
        for name in NAMES:
            self.assertRows(name, 5)
        self.nodes[3].stop()
        self.program(f"for name in {NAMES}: {call}")

    def insert_during_start(self, prefix="", setup=""):
        code = f"""
from concurrent.futures import ThreadPoolExecutor
{setup}
dbs = [sqlite3.connect("{prefix}" + name, timeout=20, check_same_thread=False)
       for name in {NAMES}]
results = ThreadPoolExecutor(len(dbs)).map(insert, dbs)
open("../waiting", "w").close()
print(*results)"""
        with ThreadPoolExecutor() as pool:
            results = pool.submit(self.program, INSERT + code, 3)
            self.assertBecomes(self.path("../waiting", 3).exists, True)
            self.nodes[3].start()
            return set(results.result())

    def test_a_write_to_the_old_name_does_not_change_the_renamed_file(self):
        self.miss("os.rename(name, 'x' + name)")
        self.assertEqual(self.insert_during_start(), {"SQLITE_READONLY_DBMOVED"})
        for name in NAMES:
            self.assertRows("x" + name, 5)

    def test_a_write_to_the_new_name_waits_for_the_file(self):
        self.miss("os.rename(name, 'x' + name)")
        self.assertEqual(self.insert_during_start("x"), {"ok"})
        for name in NAMES:
            self.assertRows("x" + name, 6)

    def test_a_strict_read_of_the_new_name_waits_for_the_file(self):
        self.miss("os.rename(name, 'x' + name)")
        setup = "os.environ['MARMOT_READ'] = 'now'"
        self.assertEqual(self.insert_during_start("x", setup), {"ok"})

    def test_a_write_to_a_deleted_file_does_not_wait_for_its_timeout(self):
        self.miss("os.remove(name)")
        self.assertEqual(self.insert_during_start(), {"SQLITE_READONLY_DBMOVED"})
        code = "db = build('a.db', 1); os.remove('a.db'); print(insert(db))"
        self.assertEqual(self.program(INSERT + code), ["SQLITE_READONLY_DBMOVED"])

    def test_a_restart_saves_no_second_copy_of_a_deleted_database(self):
        self.miss("os.rename(name, 'x' + name); os.remove('x' + name)")
        saved = set(self.path("").glob("*.dropped-*"))
        self.assertEqual(len(saved), len(NAMES))
        for number in 1, 2:
            self.nodes[number].stop()
        self.nodes.start()
        self.program("build('b.db', 1).close()")
        self.assertRows("b.db", 1)
        self.assertEqual(set(self.path("").glob("*.dropped-*")), saved)

    def test_a_node_that_has_not_read_its_log_calls_no_database_missing(self):
        self.start()
        self.nodes[3].stop()
        self.program("build('b.db', 1).close()")
        for number in 1, 2:
            self.nodes[number].stop()
        self.nodes[3].start().wait_log("started")
        for command in (
            ("rename", "b.db", "c.db"),
            ("drop", "-yes", "b.db"),
            ("backup", "b.db", self.path("../backup")),
        ):
            done = pane.command(*command, node=self.nodes[3])
            self.assertEqual(done.returncode, 1, done.stdout)
            self.assertIn("cannot tell yet", done.stdout)


class Stuck(DirectoryCase):
    def test_a_node_that_cannot_move_a_file_refuses_writes_to_it(self):
        self.start()
        self.path("old", 3).write_text("This file takes the directory's place.")
        self.program("os.mkdir('old'); os.rename('a.db', 'old/a.db')")
        output = self.program(
            INSERT
            + """
db = sqlite3.connect("a.db", timeout=1)
print(insert(db), *db.execute("PRAGMA marmot_status").fetchone())""",
            node=3,
        )
        self.assertEqual(output[0], "SQLITE_BUSY")
        self.assertIn("renamed to old/a.db", " ".join(output))
        self.assertEqual(count(self.path("old/a.db")), 5)
        self.path("old", 3).unlink()
        self.assertRows("old/a.db", 5)
        self.program("build('old/a.db', 1).close()", node=3)
        self.assertRows("old/a.db", 6)
