"""A commit succeeds however long its change events take."""

import os

import lines
import marmot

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
