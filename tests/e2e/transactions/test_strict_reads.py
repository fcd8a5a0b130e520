"""Strict reads hold for new databases and for programs with a shifted clock."""

import glob

import marmot
import tenants
from reads import COUNT, INSERT, ReadsCase

TABLES = "SELECT name FROM sqlite_schema"


def fake_time(setting, library=""):
    [faketime] = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    return {"LD_PRELOAD": f"{library} {faketime}", "FAKETIME": setting,
            "FAKETIME_DONT_FAKE_MONOTONIC": 0, "NO_FAKE_STAT": 1}


class StrictReads(ReadsCase):
    def test_a_read_of_an_empty_file_is_checked(self):
        cluster = tenants.cluster(3, flags=["-shards", "1"])
        self.addCleanup(cluster.close)
        cluster.start()
        readers = {}
        for error, library in (
            ("SQLITE_LOCKED", marmot.PRELOAD),
            ("SQLITE_PERM", marmot.alone(marmot.PRELOAD, cluster.folder)),
        ):
            readers[error] = self.enterContext(marmot.Session(
                tenants.path(cluster[3], "new"),
                env={"MARMOT_READ": "now", "LD_PRELOAD": library}))
            self.assertEqual(readers[error].sql(TABLES), [])

        self.pause(cluster[1], cluster[2])
        for reader in readers.values():
            reader.send("sql", sql=TABLES)
        for error, reader in readers.items():
            self.assertRaisesRegex(marmot.SqlError, error, reader.receive)
        self.resume(cluster[1], cluster[2])

        with marmot.Session(tenants.path(cluster[1], "new"), busy_ms=30000) as writer:
            writer.sql("CREATE TABLE t(a)")
        for reader in readers.values():
            self.assertEqual(reader.sql(TABLES), [["t"]])

    def assertNeverStale(self, cluster, env):
        """Node 3 stalls, and its programs must not miss a commit of node 1."""
        writer = cluster.session(3, env=env, busy_ms=30000)
        reader = cluster.session(3, env={**env, "MARMOT_READ": "now"})
        for n in range(3):
            reader.sql(COUNT)
            writer.sql(INSERT, n)
        writer.sql("PRAGMA busy_timeout=100")
        self.pause(cluster[3])
        cluster.session(1, busy_ms=30000).sql(INSERT, 0)
        self.assertRefused(writer, "BEGIN IMMEDIATE")
        self.assertRefused(reader, COUNT, "SQLITE_LOCKED")
        self.resume(cluster[3])

    def test_a_program_whose_clock_is_behind_the_nodes(self):
        cluster = self.led_by_one()
        cluster[3].stop()
        cluster[3].env = fake_time("+1h")
        cluster[3].start().wait_ready()
        self.assertNeverStale(cluster, {})

    def test_a_program_whose_clock_stands_still(self):
        env = fake_time("2020-01-01 00:00:00", marmot.PRELOAD)
        self.assertNeverStale(self.led_by_one(), env)

    def test_marmot_wait_can_fail_instead_of_returning_timeout(self):
        session = self.rows_cluster(1).session(1)
        position = session.value("PRAGMA marmot_position")
        for value in "now,error", "now,9000,error", f"{position}, ERROR":
            self.assertEqual(session.value(f"PRAGMA marmot_wait='{value}'"), "ok")
        self.assertEqual(session.value("PRAGMA marmot_wait='999,10'"), "timeout")
        for value, text in ("999,10,error", "timed out"), ("now,errors", "takes"):
            with self.assertRaisesRegex(marmot.SqlError, text):
                session.sql(f"PRAGMA marmot_wait='{value}'")
