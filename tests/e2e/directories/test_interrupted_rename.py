"""A node dies while it renames one database over another."""

import marmot
from failpoints import BUILD, FailCase

ROWS = "SELECT name FROM t"


class InterruptedRename(FailCase):
    def check(self, point):
        node = self.cluster(1, databases=(), start=False)[1]
        data = node.folder / "data"
        data.mkdir()
        armed = self.armed(node, f"{point}:1:kill")
        node.program, node.env = BUILD / "marmot", armed.environment()
        node.start("-db-dir", data).wait_ready()
        for name in "new", "old":
            with marmot.Session(str(data / f"{name}.db")) as session:
                self.writes(session, f"CREATE TABLE t AS SELECT '{name}' AS name")
        armed.on()
        marmot.run(["mv", data / "new.db", data / "old.db"], preload=True)
        self.assertDies(node.process, point)

        node.env = {}
        node.start("-db-dir", data).wait_ready()
        with marmot.Session(str(data / "old.db")) as session:
            self.writes(session, "INSERT INTO t VALUES('later')")
        self.assertEqual(marmot.read_plain(data / "old.db", ROWS), [("new",), ("later",)])
        self.assertEqual(list(data.glob("*.before-marmot-*")), [])
        saved = data.glob("old.db.dropped-*[0-9]")
        self.assertEqual({tuple(marmot.read_plain(path, ROWS)) for path in saved}, {(("old",),)})

    def test_before_the_replaced_database_is_saved(self):
        self.check("file.move_recorded")

    def test_after_the_replaced_database_is_saved(self):
        self.check("file.move_prepared")

    def test_before_the_wal_follows(self):
        self.check("file.moved")
