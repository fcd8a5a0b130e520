"""Sequences of calls that plain SQLite allows work on a replicated database."""

from case import SharedCase

TABLES = "CREATE TABLE t(a); CREATE TABLE u(a); INSERT INTO u VALUES(1), (2), (3)"


class LikeSqlite(SharedCase):
    databases = ("cursor", "stale")
    prepared = dict.fromkeys(databases, TABLES)

    def test_commits_while_a_cursor_is_open(self):
        session = self.session(2, "cursor")
        self.assertEqual(session.call("first", sql="SELECT a FROM u"), [1])
        for n in range(3):
            session.sql("INSERT INTO t VALUES(?)", n)
        self.assertEqual(session.call("rest"), [[2], [3]])
        self.assertSees(self.shared[1], [(3,)], "SELECT count(*) FROM t", "cursor")

    def test_a_commit_of_another_connection_makes_the_cursor_stale(self):
        session = self.session(2, "stale")
        session.call("first", sql="SELECT a FROM u")
        session.sql("INSERT INTO t VALUES(1)")
        self.session(3, "stale").sql("INSERT INTO t VALUES(2)")
        self.assertRefused(session, "INSERT INTO t VALUES(3)", "SQLITE_BUSY_SNAPSHOT")
