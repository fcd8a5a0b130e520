"""Subdirectories of -db-dir after an upgrade from 1.2.0, which left them local."""


import marmot
from managed_paths import WRITE, PathsCase, rows_of

CACHE, TENANT = "cache/local.db", "acme/main.db"


class Upgrade(PathsCase):
    def make_local(self, node, file):
        (node.dbs / file).parent.mkdir(exist_ok=True)
        marmot.make_database(node.dbs / file, f"{WRITE}; UPDATE rows SET n = {node.id}")

    def left_by_release(self, n=3):
        """Each host has a cache of its own, and the first one has a tenant."""
        cluster = self.directories(n)
        for node in cluster.nodes:
            (node.dbs / ".marmot-claim").touch()
            self.make_local(node, CACHE)
        self.make_local(cluster[1], TENANT)
        return cluster

    def restart(self, node, *flags):
        self.assertEqual(node.stop(), 0)
        node.program = marmot.MARMOT
        self.start([node], *flags)

    def assertWarns(self, node, text):
        self.assertTrue(marmot.eventually(lambda: text in self.warnings(node)),
                        self.warnings(node))

    def assertSeparate(self, nodes):
        for node in nodes:
            self.write(node.dbs / CACHE, f"UPDATE rows SET tag = 'host {node.id}'")
        for node in nodes:
            self.assertEqual(rows_of(node.dbs / CACHE), [(f"host {node.id}", node.id)])
            self.assertEqual(list(node.dbs.glob("cache/*marmot*")), [])

    def assertConflict(self, nodes):
        for node in nodes:
            self.assertWarns(node, f"{node.dbs / CACHE} and {CACHE} on node ")
            self.assertWarns(node, f"-db-exclude '{CACHE}'")
        self.assertSeparate(nodes)

    def test_separate_files_stay_writable_until_they_are_excluded(self):
        cluster = self.left_by_release()
        self.start(cluster.nodes)
        self.assertConflict(cluster.nodes)
        for node in cluster.nodes:
            self.restart(node, "-db-exclude", CACHE)
        for node in cluster.nodes:
            self.assertArrives(node.dbs / TENANT)
        self.assertSeparate(cluster.nodes)

    def test_the_file_that_remains_is_replicated_without_a_restart(self):
        cluster = self.left_by_release()
        (cluster[1].dbs / CACHE).unlink()
        self.start(cluster.nodes)
        self.assertConflict([cluster[2], cluster[3]])
        # The first host has no conflict, but its tenant would lack a majority.
        self.assertWarns(cluster[1], "has not confirmed")
        self.write(cluster[1].dbs / TENANT, "UPDATE rows SET tag = 'local'")
        self.assertFalse((cluster[1].dbs / f"{TENANT}-marmot").exists())
        (cluster[2].dbs / CACHE).rename(cluster.folder / "unwanted.db")
        for node in cluster.nodes:
            self.assertArrives(node.dbs / CACHE, [("host 3", 3)])
            self.assertArrives(node.dbs / TENANT, [("local", 1)])

    def test_a_file_stays_local_while_a_member_that_may_have_one_is_down(self):
        cluster = self.left_by_release()
        (cluster[2].dbs / CACHE).unlink()
        self.start(cluster.nodes)
        cluster[3].stop()
        self.restart(cluster[1])
        self.assertWarns(cluster[1], "because node 3")
        self.assertSeparate([cluster[1], cluster[3]])

    def test_db_subdirs_skips_the_check_but_replaces_nothing(self):
        cluster = self.left_by_release(2)
        self.start(cluster.nodes)
        self.restart(cluster[1], "-db-subdirs")
        self.assertWarns(cluster[2], "has databases in subdirectories")
        self.assertSeparate([cluster[2]])
        cluster[2].stop()
        cluster[2].start("-db-dir", cluster[2].dbs, "-db-subdirs")
        cluster[2].wait_log("holds another database .*-accept-cluster-copy")
        self.assertEqual(rows_of(cluster[1].dbs / CACHE), [("x", 1)])
        self.assertEqual(rows_of(cluster[2].dbs / CACHE), [("host 2", 2)])

    def test_a_single_node_imports_its_subdirectories(self):
        node = self.left_by_release(1)[1]
        (node.dbs / ".marmot-rules").write_text("inferred\n")
        self.start([node])
        node.wait_log(r"\bready db=acme_2Fmain")
        self.assertEqual((node.dbs / ".marmot-rules").read_text(), "explicit\n")
        node.stop()
        self.assertCannotWrite(node.dbs / "acme/new.db", "locked")

    @marmot.expensive
    def test_a_stopped_cluster_of_1_2_0_is_upgraded(self):
        cluster = self.directories()
        self.use_release(cluster.nodes, marmot.release("1.2.0"))
        for node in cluster.nodes:
            self.make_local(node, CACHE)
        self.make_local(cluster[1], TENANT)
        self.start(cluster.nodes)
        self.write(cluster[1].dbs / "app.db")
        self.write(cluster[1].dbs / "app.db", "UPDATE rows SET n = 4")
        cluster.stop()
        self.use_release(cluster.nodes)
        self.start(cluster.nodes)
        tenant = marmot.Session(cluster[1].dbs / TENANT, busy_ms=20000)
        self.addCleanup(tenant.close)
        tenant.sql("UPDATE rows SET n = 4")
        self.assertConflict(cluster.nodes)
        for node in cluster.nodes:
            self.restart(node, "-db-exclude", "cache")
        self.assertArrives(cluster[3].dbs / TENANT, [("x", 4)])
        tenant.sql("UPDATE rows SET n = n + 1")
        for node in cluster.nodes:
            self.assertArrives(node.dbs / "app.db", [("x", 4)])
            self.assertArrives(node.dbs / TENANT, [("x", 5)])
        self.assertSeparate(cluster.nodes)
