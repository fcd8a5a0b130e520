"""A node that restores its file vacates the path for a moment. A program that
opens the path then must not take that for a deleted database."""

import os

import marmot
from case import ROWS
from failpoints import ALL, FailCase


class VacatedPath(FailCase):
    def test_a_program_waits_and_does_not_replace_the_database(self):
        cluster = self.fail_cluster()
        node = cluster[2]
        self.writes(cluster.session(1), "INSERT INTO rows VALUES('old', 1)")
        armed = self.restart_with(node, "image.install:1:delay=1500")
        self.assertSees(node, [("old", 1)], ALL)
        other = cluster.folder / "other.db"
        marmot.make_database(other, ROWS)

        armed.on()
        os.replace(other, node.path())
        self.assertTrue(marmot.eventually(armed.acted, every=0.01))
        session = cluster.session(node.id, busy_ms=20000)
        session.sql("CREATE TABLE IF NOT EXISTS rows(tag, n)")
        self.assertEqual(session.sql(ALL), [["old", 1]])
        self.writes(session, "INSERT INTO rows VALUES('new', 2)")
        for each in cluster.nodes:
            self.assertSees(each, [("new", 2), ("old", 1)], ALL)
