"""A commit succeeds however long its change events take."""

import os
from concurrent.futures import ThreadPoolExecutor

import lines
import marmot
from failpoints import BUILD, FailCase

ROWS = int(os.environ.get("MARMOT_CHANGES_ROWS", "3000000"))
# Each REAL value takes long to format, and its column name fills the event.
FILL = f"""
CREATE TABLE big(id INTEGER PRIMARY KEY, a, b, c, d);
CREATE TABLE small(a);
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {ROWS})
INSERT INTO big SELECT i, i / 7.0, i / 11.0, i / 13.0, i / 17.0 FROM n
"""


class LargeTransactions(lines.LinesCase):
    def test_millions_of_rows_are_dropped_while_commits_continue(self):
        cluster = self.cluster(1, start=False)
        node = cluster[1]
        marmot.make_database(node.path(), FILL)
        self.start(node).wait_ready()
        session = cluster.session(1, busy_ms=20000)
        session.sql("PRAGMA secure_delete = OFF")
        session.sql("INSERT INTO small VALUES('first')")
        session.sql("DROP TABLE big")
        for n in range(100):
            session.sql("INSERT INTO small VALUES(?)", f"row {n}")
        self.assertTrue(marmot.eventually(lambda: lines.last_is(node, "row 99"), 600))
        counts = dict.fromkeys((b'{"op":"d"', b'{"op":"c"', b'{"op":"g'), 0)
        for file in (node.folder / "changes" / "main").glob("*.jsonl"):
            with open(file, "rb") as events:
                for line in events:
                    for start in counts:
                        counts[start] += line.startswith(start)
        # The only gap stands for the rows that were there at the start.
        self.assertEqual(list(counts.values()), [ROWS, 101, 1])


class SlowJobs(FailCase, lines.LinesCase):
    def test_writers_on_all_nodes_continue_and_a_stop_loses_no_event(self):
        """The jobs last longer than the commit deadline."""
        cluster = self.cluster(3, start=False)
        switches = []
        for node in cluster.nodes:
            switches.append(self.armed(node, "changes.job:1:delay=16000"))
            node.program, node.env = BUILD / "marmot", switches[-1].environment()
            self.start(node)
        for node in cluster.nodes:
            node.wait_ready()
        sessions = [cluster.session(n, busy_ms=20000) for n in (1, 1, 1, 1, 2, 3)]
        self.writes(sessions[0], "CREATE TABLE t(id INTEGER PRIMARY KEY, a)")
        self.assertSamePages(cluster)
        for switch in switches:
            switch.on()

        def write(session):
            for n in range(100):
                size = 100000 if n == 20 else 10
                session.sql("INSERT INTO t(a) VALUES(randomblob(?))", size)

        with ThreadPoolExecutor(len(sessions)) as pool:
            list(pool.map(write, sessions))
        cluster.close_sessions()
        self.assertEqual(cluster[1].stop(), 0)
        self.assertIn("changes_late", cluster[1].log())
        cluster[1].env = {}
        self.start(cluster[1]).wait_ready()
        self.writes(cluster.session(1), "INSERT INTO t(a) VALUES('last')")
        for node in cluster.nodes:
            self.assertTrue(marmot.eventually(lambda n=node: lines.last_is(n, "last")))
            self.assertEqual(sum(e["op"] == "c" for e in lines.read(node)), 601)
        self.check_replay(cluster)
