"""The archive in a directory. long_archive.py has S3, Litestream and large sizes."""

import datetime
import glob
import os
import pathlib
import shutil
import signal
import time

import marmot
from case import ROWS
from marmot import eventually

import pane
from archive import FAST, ArchiveCase, state

COUNT = "SELECT count(*) FROM rows"
INSERT = "INSERT INTO rows VALUES('a', 1)"


class Archive(ArchiveCase):
    def started(self, n=3, **options):
        cluster = self.archiving(n, **options)
        marmot.make_database(cluster[1].path(), ROWS)
        cluster.start()
        self.archived(cluster[1])
        return cluster

    def files(self, level):
        return sorted(pathlib.Path(self.url).glob(f"main/*/ltx/{level}/*.ltx"))

    def test_a_txid_between_two_states_gives_the_earlier_one_and_a_warning(self):
        cluster = self.started(1, flags=["-archive-every", "1h"])
        first = self.archived(cluster[1])
        cluster.session(1).script(f"{INSERT}; {INSERT}")
        self.command("verify", "-archive", node=cluster[1])  # It archives at once.
        self.assertEqual(self.archived(cluster[1]), first + 2)

        def restore(txid):
            out = self.output()
            said = self.command("restore", "-o", out, f"{self.url}/main", "-txid", txid)
            return said, marmot.read_plain(out, COUNT)

        said, rows = restore(first + 1)
        self.assertIn(
            f"no state at txid {first + 1}; using the last one before it, txid {first}",
            said,
        )
        self.assertEqual(rows, [(0,)])
        said, rows = restore(first + 2)
        self.assertNotIn("warning", said)
        self.assertEqual(rows, [(2,)])

    def test_a_delete_is_undone_and_so_is_the_restore(self):
        cluster = self.started()
        app = cluster.session(2)
        app.call("repeat", sql=["INSERT INTO rows VALUES(?, ?)"], count=30, tag="a")
        txid = self.archived(cluster[2])
        moment = datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=2)
        time.sleep(0.01)
        app.sql("DELETE FROM rows WHERE n > 4")

        self.env = {"TZ": "EET-2"}
        at = moment.strftime("%Y-%m-%d %H:%M:%S.%f")
        said = self.command("restore", "main", self.url, "-at", at, node=cluster[3])
        self.assertIn("+02:00, assuming the local time zone EET", said)
        self.assertIn(f"(txid {txid})", said)
        self.assertSees(cluster[1], [(30,)], COUNT)
        undo = said.split("to undo this, run: marmot ")[1].split()
        self.command(*undo, node=cluster[2])
        self.assertSees(cluster[1], [(5,)], COUNT)
        self.assertEqual([*cluster.folder.glob("*/.marmot-restore*")], [])

        said = self.command("verify", "-archive", node=cluster[2])
        self.assertIn("restores to the live checksum", said)
        (history,) = self.command_json("history", self.url)
        self.assertEqual(history["ranges"][0]["to"]["txid"], state(cluster[2])[1])
        self.assertRegex(self.command("history", self.url, "main"), r"main .* current")
        self.assertRegex(self.command("status", node=cluster[1]), r"(?m)^archive: .*: \d+ s behind")

    def test_another_node_continues_and_a_stop_archives_the_rest(self):
        cluster = self.started(flags=["-archive-every", "1h", "-archive-rate", "200"])
        self.assertBecomes(lambda: (state(cluster[2])[0] or {}).get("node"), 1)
        app = cluster.session(3)
        app.sql(INSERT)
        metrics = pane.ask(cluster[3], "/metrics").body.decode()
        self.assertIn("\nmarmot_archive_waiting_databases 1\n", metrics)
        self.assertTrue(eventually(lambda: state(cluster[2])[0]["behind_seconds"] > 0))
        cluster[1].kill()
        self.writes(app, INSERT)
        self.assertSees(cluster[2], [(2,)], COUNT)
        self.assertEqual(cluster[2].stop(), 0)
        self.assertEqual(self.restored(COUNT), [(2,)])
        self.assertEqual(len(self.files(9)), 1)

    def test_the_backlog_is_unknown_after_a_restart_without_a_majority(self):
        cluster = self.started(2, flags=["-archive-every", "1h"])
        cluster.session(1).sql(INSERT)
        for node in cluster.nodes:
            node.kill()
        cluster[1].start().wait_log("started node=")
        said = self.command("status", node=cluster[1])
        self.assertRegex(said, r"archive: backlog unknown; .*has a majority")
        metrics = pane.ask(cluster[1], "/metrics").body.decode()
        self.assertIn("\nmarmot_archive_behind_seconds NaN\n", metrics)
        self.assertIn("\nmarmot_archive_waiting_databases NaN\n", metrics)
        cluster[2].start().wait_ready()
        self.assertBecomes(lambda: pane.ask(cluster[1], "/health").status, 200)
        said = self.command("status", node=cluster[1])
        self.assertRegex(said, r"archive: \d+ s behind, \d databases? waiting")

    def test_a_warning_ends_although_another_node_does_the_uploads(self):
        cluster = self.started()

        def warning_nodes():
            texts = [pane.ask(node, "/health").body for node in cluster.nodes]
            return sum(b"cannot archive" in text for text in texts)

        away = pathlib.Path(self.url).rename(self.folder / "away")
        cluster.session(1).sql(INSERT)
        self.assertBecomes(warning_nodes, 3)
        away.rename(self.url)
        self.assertBecomes(warning_nodes, 0)

    def test_a_node_reports_that_the_archive_is_far_behind(self):
        cluster = self.started(1)

        def warns():
            return "far behind" in str(pane.status(cluster[1])["health"]["warnings"])

        away = pathlib.Path(self.url).rename(self.folder / "away")
        cluster.session(1).sql(INSERT)
        self.assertFalse(warns())
        self.assertBecomes(warns, True)
        self.assertEqual(
            pane.status(cluster[1])["overview"]["verdict"],
            {"state": "degraded", "text": "the archive is far behind"},
        )
        away.rename(self.url)
        pane.ask(cluster[1], "/archive/main", "POST")  # It ends the backoff.
        self.assertBecomes(warns, False)

    def test_a_corrupt_local_page_is_repaired_and_not_archived(self):
        cluster = self.archiving(3)
        filler = "CREATE TABLE filler AS SELECT zeroblob(100000) AS b"
        marmot.make_database(cluster[1].path(), f"{ROWS}; {filler}")
        cluster.start()
        node = cluster[1]
        self.archived(node)
        with open(node.path(), "r+b") as file:
            times = os.stat(file.fileno())
            node.process.send_signal(signal.SIGSTOP)
            os.pwrite(file.fileno(), b"x", 9 * 4096 + 1000)
            # A failing disk leaves the modification time alone.
            os.utime(file.fileno(), ns=(times.st_atime_ns, times.st_mtime_ns))
            node.process.send_signal(signal.SIGCONT)

        pane.ask(node, "/archive/main?full=1", "POST")
        node.wait_log("archive_failed .*page 10 of the local file is corrupt")
        node.wait_log("repaired db=main")
        node.wait_log("archive_resumed")
        self.command("verify", "-archive", node=node)

    def test_damage_is_reported_and_verify_replaces_it(self):
        cluster = self.started(1)
        app = cluster.session(1)
        txids = []
        for _ in range(3):
            app.sql(INSERT)
            txids.append(self.archived(cluster[1]))
        victim = self.files(0)[-2]
        victim.write_bytes(victim.read_bytes()[:-9])
        out = self.output()
        said = self.command("restore", "-o", out, f"{self.url}/main", status=1)
        self.assertRegex(said, rf"{victim.name} is truncated.* -txid {txids[0]}\b")
        self.assertEqual([*self.folder.iterdir()], [pathlib.Path(self.url)])
        victim.unlink()
        self.command("restore", "main", self.url, node=cluster[1], status=1)
        self.assertEqual(app.value(COUNT), 3)
        self.assertIn("files are missing", self.command("history", self.url))
        self.command("verify", "-archive", "main", node=cluster[1], status=1)
        self.assertTrue(eventually(lambda: len(self.files(9)) == 2))
        self.command("verify", "-archive", "main", node=cluster[1])

        pathlib.Path(self.url).rename(self.folder / "lost")
        app.sql(INSERT)
        cluster[1].wait_log("archive_failed .*does not exist")
        self.assertIn("cannot archive", pane.ask(cluster[1], "/health").body.decode())
        pathlib.Path(self.url, "@index").mkdir(parents=True)
        self.archived(cluster[1])
        self.assertEqual(self.restored(COUNT), [(4,)])

    def test_a_new_cluster_fills_itself_and_programs_wait_for_that(self):
        cluster = self.archiving(databases=())
        for node in cluster.nodes:
            (node.folder / "data").mkdir()

        def start(*flags):
            for node in cluster.nodes:
                node.start("-db-dir", node.folder / "data", *flags)
            for node in cluster.nodes:
                node.wait_ready()

        start()
        names = ["data/main", "data/dropped", "data/moved", "data/" + "é" * 70]
        pathlib.Path(cluster[1].path(names[2])).touch(0o600)
        for name in names:
            cluster.session(1, name).script(f"{ROWS}; {INSERT}")
        cluster.close_sessions()
        self.command("rename", "moved.db", "renamed", node=cluster[1])
        for database in pane.status(cluster[1])["databases"]:
            self.archived(cluster[1], database["name"])
        self.command("drop", "dropped.db", "-yes", node=cluster[1])
        self.assertTrue(
            eventually(lambda: "dropped\n" in self.command("history", self.url))
        )
        self.erase(cluster)
        for node in cluster.nodes:
            shutil.rmtree(node.folder / "data")
            (node.folder / "data").mkdir()

        away = pathlib.Path(self.url).rename(self.folder / "away")
        start("-archive-restore")
        cluster[2].wait_log("archive_restore_failed .*does not exist")
        impatient = cluster.session(2, "data/main", busy_ms=100)
        self.assertRefused(impatient, ROWS)
        self.assertRefused(impatient, "SELECT * FROM sqlite_schema")
        waiting = cluster.session(3, "data/main", busy_ms=60000)
        waiting.send("sql", sql=INSERT)
        away.rename(self.url)
        waiting.receive()
        for node in cluster.nodes:
            self.assertSees(node, [(2,)], COUNT, names[0])
            self.assertSees(node, [(1,)], COUNT, names[3])
        self.archived(cluster[1], "renamed")
        first = next(n for n in cluster.nodes if "enrolling db=renamed" in n.log())
        self.assertSees(first, [(1,)], COUNT, "data/moved")
        mode = pathlib.Path(first.path(names[2])).stat().st_mode
        self.assertEqual(mode & 0o777, 0o600)
        cluster.session(1, "data/dropped").sql(ROWS)

    def test_a_cluster_that_starts_empty_warns_and_keeps_the_old_history(self):
        cluster = self.started(1)
        cluster.session(1).sql(INSERT)
        self.archived(cluster[1])
        old = self.timeline(cluster[1])
        self.erase(cluster)
        cluster.start()
        cluster.session(1).sql(ROWS)
        cluster[1].wait_log("archive_new_history .*-history ID")
        self.archived(cluster[1])
        self.assertIn(old, self.refused())
        self.assertEqual(self.restored(COUNT, "-history", old), [(1,)])

    def test_a_restart_continues_the_files_and_a_rollback_is_noticed(self):
        cluster = self.started(1)
        node, old = cluster[1], self.folder / "old"
        self.assertEqual(node.stop(), 0)
        old.mkdir()
        marmot.run(["cp", "-a", node.raft, node.path(), old])
        node.start().wait_ready()
        cluster.session(1).sql(INSERT)
        self.archived(node)
        self.assertEqual(len(self.files(9)), 1)

        self.erase(cluster)
        marmot.run(["cp", "-a", *old.iterdir(), node.folder])
        node.start().wait_log("archive_other_writer .*has newer transactions")
        app = cluster.session(1)
        app.sql("CREATE TABLE other(a)")
        for _ in range(3):
            app.sql("INSERT INTO other VALUES(1)")
        self.archived(node)
        new = self.timeline(node)
        self.assertIn(new, self.refused())
        self.assertEqual(self.restored(COUNT, "-history", new), [(0,)])

    def test_expired_files_and_dropped_databases_are_deleted(self):
        cluster = self.started(1, flags=[*FAST, "-archive-keep", "1s"])
        first, app = self.files(9)[0], cluster.session(1)

        def pruned():
            app.sql(INSERT)
            return not first.exists()

        self.assertTrue(eventually(pruned, every=0.2))
        self.archived(cluster[1])
        self.assertEqual(self.restored(COUNT), [(app.value(COUNT),)])
        cluster.close_sessions()
        self.command("drop", "main", "-yes", node=cluster[1])
        # Path.glob() raises an error if the node removes a directory meanwhile.
        self.assertBecomes(
            lambda: glob.glob(f"{self.url}/[!@]*", include_hidden=True), []
        )

    def test_mistakes_on_the_command_line(self):
        self.env = {
            "AWS_ENDPOINT_URL": f"http://127.0.0.1:{marmot.free_port()}",
            "AWS_ACCESS_KEY_ID": "test",
            "AWS_SECRET_ACCESS_KEY": "test",
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        out, here = self.output(), self.folder
        for status, words, message in [
            (2, ["restore", "-o", out, here, "-at", "noon"], "not a valid time"),
            (2, ["restore", "-o", out, here, "-at", "now", "-txid", 1], "either"),
            (1, ["restore", "-o", here, here], "exists"),
            (1, ["restore", "-o", out, here], "has no archive"),
            (1, ["history", "s3://me:hidden@bucket"], "s3://BUCKET/PREFIX"),
            (1, ["history", "gs://bucket"], "a directory or s3://"),
        ]:
            said = self.command(*words, status=status)
            self.assertIn(message, said)
            self.assertNotIn("hidden", said)
        (here / "generations").mkdir()
        self.assertIn("Litestream 0.3", self.command("history", here, status=1))
