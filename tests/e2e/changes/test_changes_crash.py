"""-changes, and a node that dies between the lines and its file."""

import lines
from failpoints import BUILD, FailCase
from marmot import eventually


class ChangesCrash(FailCase, lines.LinesCase):
    def test_what_was_told_too_early_is_taken_back(self):
        """Its file never got that transaction, and then an image came."""
        cluster, session = self.image_cluster()
        node = cluster[3]
        before = lines.read(node)[-1]["source"]["txid"]
        self.assertEqual(node.stop(), 0)
        armed = self.armed(node, "apply.header:1:kill")
        node.program, node.env = BUILD / "marmot", armed.environment()
        self.start(node).wait_ready()
        armed.on()
        session.sql("CREATE TABLE early(a)")
        self.assertTrue(eventually(lambda: not node.running()))
        # Each change of leader may have added an empty transaction before this one.
        *empty, last = (e for e in lines.read(node) if e["source"]["txid"] > before)
        self.assertLessEqual({line["op"] for line in empty}, {"none"})
        early = last["source"]["txid"]
        session.call("random", seed=2, count=60)
        node.env = {}
        self.assertIn(self.check_image(cluster, session)[0], range(before, early))

    def test_commits_overtake_a_slow_event_job_and_no_event_is_lost(self):
        cluster = self.cluster(1, start=False)
        node = cluster[1]
        armed = self.armed(node, "changes.job:1:delay=7000")
        node.program, node.env = BUILD / "marmot", armed.environment()
        self.start(node).wait_ready()
        session = cluster.session(1)
        session.sql("CREATE TABLE t(id INTEGER PRIMARY KEY, a)")
        for _ in range(20):
            session.sql("INSERT INTO t(a) VALUES(randomblob(10000))")
        armed.on()
        session.sql("UPDATE t SET a = randomblob(10000)")
        self.assertNotIn("u", [line["op"] for line in lines.read(node)])
        session.sql("DELETE FROM t WHERE id > 10")
        cluster.session(1).sql("INSERT INTO t(a) VALUES('overtakes')")
        self.assertTrue(eventually(lambda: lines.last_is(node, "overtakes")))
        session.sql("INSERT INTO t(a) VALUES('waits')")
        self.assertNotIn("gap", [line["op"] for line in lines.read(node)])
        self.check_replay(cluster)
