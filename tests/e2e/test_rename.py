"""Databases that get another name, and with it another group, while programs
write to them."""

import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import marmot
from case import ROWS, Case
from marmot import eventually
from pane import ask, command, leaders, status
from stalls import StallWatch
from sharding import SHARDS, names


def shard(node, name):
    return next(d["shard"] for d in status(node)["databases"]
                if d["name"] == name)


class Renamed(Case):
    def begin(self, **options):
        return self.rows_cluster(3, flags=SHARDS, **options)

    def writer(self, cluster, node, tag, seconds):
        session = cluster.session(node.id, busy_ms=20000)
        session.sql("SELECT 1")
        stalls = self.enterContext(StallWatch())
        session.send("rows_until", tag=tag, seconds=seconds, rate=300)
        return session, tag, stalls

    def assertWrote(self, cluster, writer, longest, moves):
        """All that was acknowledged is everywhere, and nothing else."""
        session, tag, stalls = writer
        outcome = session.receive()
        self.assertEqual(outcome["unknown"], [], tag)
        # The write lock does not move with the database, so a writer on another
        # node can take it from the transaction in progress (CLIENT-RULES.md).
        self.assertLessEqual(outcome["refused"], moves, tag)
        self.assertGreater(len(outcome["acknowledged"]), 10, tag)
        self.assertLess(outcome["longest"] - stalls.seconds(), longest, tag)
        rows = [(n,) for n in outcome["acknowledged"]]
        for node in cluster.nodes:
            self.assertSees(node, rows, f"SELECT n FROM rows WHERE "
                            f"tag='{tag}' ORDER BY n")

    def rename(self, cluster, old, new, node=1):
        done = command("rename", old, new, node=cluster[node])
        if "no leader" in done.stdout:  # of one of the groups, so early
            self.assertTrue(eventually(lambda: cluster[node].log().count(
                " I leader shard=") >= 4))
            done = command("rename", old, new, node=cluster[node])
        self.assertEqual(done.returncode, 0, done.stdout)
        for each in cluster.nodes:
            if each.running():
                self.assertTrue(eventually(lambda n=each: new in names(n)),
                                each.log())
                self.assertNotIn(old, names(each))

    @marmot.expensive
    def test_programs_write_on_while_it_moves(self):
        """Through all groups and back, with a writer on each node."""
        cluster = self.begin()
        writers = [self.writer(cluster, n, f"w{n.id}", 8)
                   for n in cluster.nodes]
        shards, old = set(), "main"
        for new in ("alpha", "beta", "gamma", "delta", "main", "epsilon"):
            shards.add(shard(cluster[1], old))
            self.rename(cluster, old, new, 1 + len(shards) % 3)
            old = new
        self.assertGreater(len(shards), 2, shards)
        for writer in writers:
            self.assertWrote(cluster, writer, 3, cluster[1].log().count(" moved db="))
        self.assertSamePages(cluster)

    def test_the_open_transaction_of_a_sole_writer_survives_a_move(self):
        cluster = self.begin()
        session = cluster.session(2, busy_ms=30000)
        session.sql("BEGIN IMMEDIATE")
        session.sql("INSERT INTO rows VALUES('a', 1)")
        self.rename(cluster, "main", "alpha")
        cluster[2].wait_log(" moved db=")
        session.sql("COMMIT")
        self.assertSees(cluster[3], [("a", 1)], "SELECT * FROM rows")

    def test_the_command_waits_for_a_majority_that_is_silent_for_a_moment(self):
        cluster = self.begin()
        cluster[3].stop()
        cluster[2].process.send_signal(signal.SIGSTOP)
        time.sleep(0.5)  # Node 1 no longer counts it as reachable.
        resume = threading.Timer(0.4, cluster[2].process.send_signal, [signal.SIGCONT])
        resume.start()
        self.addCleanup(resume.join)
        done = command("rename", "main", "alpha", node=cluster[1])
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_a_restart_with_the_old_flag_follows(self):
        """Also of a node that was down when it happened."""
        cluster = self.begin()
        with cluster.session(1) as session:
            self.writes(session, "INSERT INTO rows VALUES('a', 1)")
        for node in cluster.nodes:
            self.assertSees(node, [("a", 1)], "SELECT * FROM rows")
        cluster[3].stop()
        self.rename(cluster, "main", "alpha")
        with marmot.Session(cluster[1].path()) as session:
            self.writes(session, "INSERT INTO rows VALUES('b', 2)")
        cluster[2].stop()
        for node in (cluster[2], cluster[3]):
            node.start()
        for node in cluster.nodes:
            self.assertSees(node, [(2,)], "SELECT count(*) FROM rows")
            self.assertTrue(eventually(lambda n=node: names(n) == ["alpha"]),
                            node.log())
        self.assertIn("renamed db=main to=alpha", cluster[2].log())
        self.assertIn("renamed db=main to=alpha", cluster[3].log())
        with marmot.Session(cluster[3].path()) as session:
            self.writes(session, "INSERT INTO rows VALUES('c', 3)")
        self.assertSamePages(cluster)
        for node in cluster.nodes:
            self.assertEqual(list(node.folder.glob("*.before*")), [])

    def test_who_joins_with_the_new_name_has_it(self):
        """Its log tells of the old name first, and then of the new one."""
        cluster = self.rows_cluster(3, flags=["-shards", "1"])
        with marmot.Session(cluster[1].path()) as session:
            self.writes(session, "INSERT INTO rows VALUES('before', 1)")
        self.rename(cluster, "main", "alpha")
        cluster.databases = ["alpha"]
        cluster.add(4, cluster.nodes[:1]).start()
        self.assertSees(cluster[4], [("before", 1)], "SELECT * FROM rows",
                        "alpha")

    def test_all_are_restarted_with_either_flag(self):
        """The whole cluster forgets what it had in memory."""
        cluster = self.begin()
        self.rename(cluster, "main", "alpha")
        with marmot.Session(cluster[2].path()) as session:
            self.writes(session, "INSERT INTO rows VALUES('a', 1)")
        for node in cluster.nodes:
            node.kill()
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            node.wait_ready()
            self.assertSees(node, [(1,)], "SELECT count(*) FROM rows")
        cluster.databases[:] = []
        for node in cluster.nodes:
            node.stop()
        for node in cluster.nodes:
            node.start("-db-path", f"alpha={node.path()}")
        for node in cluster.nodes:
            node.wait_log(r"\bready db=alpha\b")
        with marmot.Session(cluster[3].path()) as session:
            self.writes(session, "INSERT INTO rows VALUES('b', 2)")
        for node in cluster.nodes:
            self.assertSees(node, [(2,)], "SELECT count(*) FROM rows")
            self.assertEqual(names(node), ["alpha"])

    def test_a_node_that_gets_snapshots_alone_follows(self):
        """The logs no longer say that it moved, twice, when it comes back;
        also when both groups' logs are read anew."""
        cluster = self.rows_cluster(
            3, flags=[*SHARDS, "-max-log-entries", "16"])
        self.assertSees(cluster[3], [], "SELECT * FROM rows")

        def write(tag, count, node=1):
            with marmot.Session(cluster[node].path()) as session:
                for i in range(count):
                    self.writes(session,
                                f"INSERT INTO rows VALUES('{tag}', {i})")
        write("a", 60)
        cluster[3].stop()
        old = "main"
        for new in ("alpha", "beta", "main2"):
            self.rename(cluster, old, new)
            write(new, 80)
            old = new
        # Their groups go on, and forget that it was ever there.
        for name in ("main", "x1", "x2", "x3", "x4", "x5"):
            for node in cluster.nodes[:2]:
                done = command("attach", f"{name}={node.path(name + 'x')}",
                               node=node)
                self.assertEqual(done.returncode, 0, done.stdout)
            with marmot.Session(cluster[1].path(name + "x")) as session:
                self.writes(session, ROWS)
                for i in range(60):
                    self.writes(session, f"INSERT INTO rows VALUES('x', {i})")
        self.wait_compacted(cluster)
        cluster[3].start()
        self.assertSees(cluster[3], [(300,)], "SELECT count(*) FROM rows",
                        timeout=30)
        self.assertTrue(eventually(lambda: "main2" in names(cluster[3])),
                        cluster[3].log())
        self.assertNotIn("main", names(cluster[3]))
        write("back", 30, 3)
        self.assertSamePages(cluster)
        self.assertEqual(list(cluster[3].folder.glob("*.before*")), [])
        self.assertEqual(list(cluster[3].folder.glob("*.dropped*")), [])
        for node in cluster.nodes:
            node.kill()
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            self.assertSees(node, [(330,)], "SELECT count(*) FROM rows")
        write("again", 10, 2)
        self.assertSamePages(cluster)

    def test_a_start_without_a_majority_keeps_the_new_name(self):
        """Its snapshot has the old one, which may be another database's now."""
        cluster = self.rows_cluster(3, flags=["-shards", "1", "-max-log-entries", "16"])
        with cluster.session(1) as session:
            for i in range(60):
                self.writes(session, f"INSERT INTO rows VALUES('a', {i})")
        self.assertSamePages(cluster)
        self.assertTrue(eventually(lambda: any(
            g["log_entries"] < g["last"] for g in status(cluster[1])["groups"])))
        self.rename(cluster, "main", "alpha")
        for node in cluster.nodes:
            node.kill()
        cluster[1].start()
        self.assertTrue(eventually(lambda: names(cluster[1])))
        self.assertFalse(eventually(lambda: names(cluster[1]) != ["alpha"], 1))

    def test_two_change_places_while_a_node_is_away(self):
        cluster = self.rows_cluster(3, flags=["-shards", "1"], databases=["main", "next"])
        away = cluster[3]

        def paths():
            return names(away) and {
                d["name"]: d["path"] for d in status(away)["databases"]}
        with marmot.Session(away.path("next")) as session:
            self.writes(session, "CREATE TABLE other(a)")
        away.stop()
        for old, new in (("main", "spare"), ("next", "main"), ("spare", "next")):
            self.rename(cluster, old, new)
        changed = {"main": str(away.path("next")), "next": str(away.path())}
        for _ in range(2):
            away.start()
            self.assertTrue(eventually(lambda: paths() == changed), away.log())
            with marmot.Session(away.path("next")) as session:
                self.writes(session, "INSERT INTO other VALUES(1)")
            away.stop()
        self.assertSees(cluster[1], [(1,), (1,)], "SELECT * FROM other", "next")

    def test_a_name_of_the_past_restores_nothing(self):
        """The node learns of the new one while the command waits."""
        cluster = self.rows_cluster(3, flags=["-shards", "1"])
        backup = str(cluster.folder / "backup.db")
        marmot.make_database(backup, "CREATE TABLE other(a)")
        cluster[3].stop()
        self.rename(cluster, "main", "alpha")
        for node in cluster.nodes[:2]:
            node.kill()
        cluster[3].start()
        self.assertTrue(eventually(lambda: names(cluster[3]) == ["main"]))
        with ThreadPoolExecutor() as pool:
            asked = pool.submit(command, "restore", "main", backup, node=cluster[3])
            time.sleep(0.5)
            cluster[1].start()
        done = asked.result()
        self.assertIn("has no database main", done.stdout)
        self.assertEqual(done.returncode, 1)
        self.assertSees(cluster[3], [], "SELECT * FROM rows")

    def test_the_old_name_is_free_again(self):
        """Another database takes it, on the same nodes."""
        cluster = self.begin()
        self.rename(cluster, "main", "alpha")
        for node in cluster.nodes:
            done = command("attach", f"main={node.path('other')}", node=node)
            self.assertEqual(done.returncode, 0, done.stdout)
        with marmot.Session(cluster[2].path("other")) as session:
            self.writes(session, ROWS)
            self.writes(session, "INSERT INTO rows VALUES('new', 1)")
        for node in cluster.nodes:
            self.assertSees(node, [("new", 1)], "SELECT * FROM rows", "other")
            self.assertSees(node, [], "SELECT * FROM rows")
        for node in cluster.nodes:
            node.stop()
        cluster.databases[:] = []
        for node in cluster.nodes:
            node.start("-db-path", f"alpha={node.path()}")
        for node in cluster.nodes:
            self.assertTrue(
                eventually(lambda n=node: n.running() and
                           names(n) == ["alpha", "main"]), node.log())

    def test_wrong_words_are_refused_and_change_nothing(self):
        """Each with a message, and the status that a program expects."""
        cluster = self.cluster(1, databases=("one", "two"), flags=SHARDS)
        node = cluster[1]
        for name in ("one", "two"):
            with marmot.Session(node.path(name)) as session:
                self.writes(session, "CREATE TABLE t(x)")
        for path, code, text in (
                ("/rename/one", 400, "new name is missing"),
                ("/rename/one?to=", 400, "a name has"),
                ("/rename/one?to=a%20b", 400, "a name has"),
                ("/rename/one?to=" + 129 * "x", 400, "a name has"),
                ("/rename/a%20b?to=x", 400, "a name"),
                ("/rename/one?to=two", 409, "there is a database two"),
                ("/rename/one?to=one", 409, "there is a database one"),
                ("/rename/nothing?to=x", 404, "no database"),
        ):
            answer = ask(node, path, "POST")
            self.assertEqual(answer.status, code, path)
            self.assertIn(text, answer.body.decode(), path)
        self.assertEqual(ask(node, "/rename/one?to=x").status, 405)
        for words in (("rename",), ("rename", "one"), ("rename", "one", "a b"),
                      ("rename", "one", "x", "y")):
            done = command(*words, node=node)
            self.assertEqual(done.returncode, 2, words)
            self.assertIn("usage", done.stdout)
        self.assertEqual(names(node), ["one", "two"])


class InFolders(Case):
    def test_a_file_of_a_folder_keeps_its_name(self):
        """-db-dir: also after a restart, and nobody makes another file."""
        cluster = self.cluster(2, databases=(), start=False, flags=SHARDS)
        for node in cluster.nodes:
            (node.folder / "dbs").mkdir()
        marmot.make_database(cluster[1].folder / "dbs" / "main.db", ROWS)

        def start():
            for node in cluster.nodes:
                node.start("-db-dir", node.folder / "dbs")
            for node in cluster.nodes:
                node.wait_ready()

        def see(rows):
            for node in cluster.nodes:
                path = str(node.folder / "dbs" / "main.db")
                self.assertTrue(
                    eventually(lambda p=path: marmot.read_plain(
                        p, "SELECT count(*) FROM rows") == [(rows,)]),
                    node.log())
                self.assertEqual(names(node), ["alpha"])
                self.assertFalse((node.folder / "dbs" / "alpha").exists())

        start()
        self.assertTrue(eventually(
            lambda: (cluster[2].folder / "dbs" / "main.db").exists()))
        for node in cluster.nodes:
            node.wait_log(r"\bready db=main.db\b")
        self.assertTrue(eventually(lambda: all(leaders(cluster[1]).values())))
        done = command("rename", "main.db", "alpha", node=cluster[1])
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertTrue(eventually(lambda: names(cluster[2]) == ["alpha"]),
                        cluster[2].log())
        for n in (1, 2):
            with marmot.Session(cluster[2].folder / "dbs" / "main.db") as s:
                self.writes(s, f"INSERT INTO rows VALUES('a', {n})")
            see(n)
            for node in cluster.nodes:
                node.stop()
            start()
            see(n)

    def test_what_a_program_created_moves_as_well(self):
        """It was born empty: no majority had to hold its content first."""
        cluster = self.cluster(3, flags=SHARDS)
        with marmot.Session(cluster[1].path()) as session:
            self.writes(session, ROWS)
        for i, new in enumerate(("a", "b", "c", "main")):
            old, node = ("main", "a", "b", "c")[i], cluster[1 + i % 3]
            self.assertBecomes(lambda n=node: names(n), [old])
            done = command("rename", old, new, node=node)
            self.assertEqual(done.returncode, 0, done.stdout)
        with marmot.Session(cluster[2].path()) as session:
            self.writes(session, "INSERT INTO rows VALUES('a', 1)")
        self.assertSamePages(cluster)
