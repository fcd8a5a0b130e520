"""Other clusters in the archive, and an archive that is in trouble."""

import datetime
import glob
import os
import pathlib
import re
import shutil

import drill
import marmot
from archive_recovery import VALUES, RecoveryCase
from marmot import eventually

import pane
from archive import state


class Drill(drill.Drill):
    """long_drill.py runs more seeds."""


drill.add_seeds(Drill, [2, 9, 10])


class OtherClusters(RecoveryCase):
    def test_a_rehearsal_and_an_unused_clone_write_nothing(self):
        cluster = self.site(1)
        self.write(cluster[1], "a")
        clone = self.clone(cluster)
        self.write(cluster[1], "b")
        before = self.contents()
        self.assert_warns(self.start_site(clone)[1], "has newer transactions")
        self.command("drop", "a.db", "-yes", node=clone[1])
        own = self.folder / "staging"
        flags = "-archive-restore-from", self.url, "-archive", own
        staging = self.site(1, *flags)
        self.write(staging[1], "x")
        self.assertEqual(clone.stop() + staging.stop(), [0, 0])
        self.assertEqual(self.contents(), before)
        self.url = own
        self.assertEqual(self.text(), "abx")

    def test_a_rehearsal_does_not_restore_a_dropped_or_renamed_name_again(self):
        node = self.site(1)[1]
        for file in "a.db", "b.db", "c.db":
            self.write(node, "old", file)
        staging = self.site(1, "-archive-restore-from", self.url, archives=False)
        node = staging[1]
        for file in "a.db", "b.db", "c.db":
            self.add(node, file, "x")
        for file in "a.db", "b.db":
            self.command("drop", file, "-yes", node=node)
            node.wait_log(f"detached db={file}")
        self.command("rename", "c.db", "d.db", node=node)
        self.add(node, "a.db", "new")
        self.assert_values(node, "a.db", ["new"])
        staging.stop()
        self.start_site(staging)
        # A new name waits until all names in the archive have been considered.
        self.add(node, "e.db", "new")
        self.assertFalse((node.folder / "data/b.db").exists())
        self.add(node, "b.db", "new")
        self.assert_values(node, "b.db", ["new"])
        self.assert_values(node, "c.db", ["old", "x"])
        staging.stop()
        data = node.folder / "data"
        flags = "-cleanup", "-db-dir", data, "-raft-path", node.raft
        done = marmot.run([marmot.MARMOT, *flags])
        self.assertEqual(done.returncode, 0, done.stdout)
        shutil.rmtree(data)
        self.assert_values(self.start_site(staging)[1], "b.db", ["old"])

    def rehearsal(self, size, *files):
        """Returns the node of production, and a cluster that restores from it."""
        node = self.site(1)[1]
        for file in files:
            self.write(node, "old", file)
        flags = "-archive-restore-from", self.url, "-max-log-entries", 32
        return node, self.site(size, *flags, archives=False)

    def assert_starts_without(self, node, *files):
        (node.folder / "data").mkdir(exist_ok=True)
        node.start("-db-dir", node.folder / "data").wait_ready()
        # A new name waits until all names in the archive have been considered.
        self.add(node, "new.db", "new")
        for file in files:
            self.assertFalse((node.folder / "data" / file).exists(), file)
            self.add(node, file, "new")
            self.assert_values(node, file, ["new"])

    def test_a_node_that_joins_a_rehearsal_restores_no_former_name(self):
        production, staging = self.rehearsal(1, "a.db", "b.db")
        for file in "a.db", "b.db":
            self.add(staging[1], file, "x")
        self.command("drop", "a.db", "-yes", node=staging[1])
        self.command("rename", "b.db", "c.db", node=staging[1])
        self.command("drop", "c.db", "-yes", node=staging[1])
        self.write(production, "old", "d.db")
        # The new node must not find the names in the log.
        app = staging.session(1, "data/busy")
        app.script("CREATE TABLE t(v);" + "INSERT INTO t VALUES(1);" * 200)
        late = staging.add(2, [staging[1]])
        self.assert_starts_without(late, "a.db", "b.db")
        self.assert_warns(late, ".db was not restored")
        self.assert_values(late, "d.db", ["old"])

    def test_a_drop_keeps_no_other_name_from_an_original_node(self):
        production, staging = self.rehearsal(1, "a.db")
        self.add(staging[1], "a.db", "x")
        self.command("drop", "a.db", "-yes", node=staging[1])
        staging.stop()
        same_bucket = "b61.db"  # See catalog_bucket().
        self.write(production, "old", same_bucket)
        self.assert_values(self.start_site(staging)[1], same_bucket, ["old"])

    def test_a_node_that_was_down_does_not_restore_a_dropped_name(self):
        production, staging = self.rehearsal(3, "a.db")
        self.add(staging[3], "a.db", "x")
        staging[3].stop()
        self.write(production, "old", "b.db")
        self.add(staging[1], "b.db", "x")
        self.command("drop", "b.db", "-yes", node=staging[1])
        self.assert_starts_without(staging[3], "b.db")

    def test_a_restore_waits_while_the_used_names_are_unreadable(self):
        _, staging = self.rehearsal(1, "a.db")
        node = staging[1]
        self.add(node, "a.db", "x")
        self.command("drop", "a.db", "-yes", node=node)
        node.wait_log("detached db=a.db")
        staging.stop()
        records = list(node.raft.glob("*.used"))
        for record in records:
            record.unlink()
            record.symlink_to(record)
        node.start("-db-dir", node.folder / "data")
        node.wait_log("archive_restored|archive_restore_failed.*-raft-path")
        for record in records:
            (node.raft / "empty").touch()
            (node.raft / "empty").replace(record)
        self.add(node, "a.db", "new")
        self.assert_values(node, "a.db", ["new"])

    def test_a_second_writer_fails_verify_until_the_operator_chooses(self):
        cluster = self.site(1)
        node = cluster[1]
        early = self.write(node, "a")
        spare = self.site(1, "-archive-restore")[1]
        self.write(spare, "x")
        other = self.timeline(spare)
        # Production is idle, and the spare must still not pass for its successor.
        self.assert_warns(node, "also writes to the archive")
        self.assertIn(other, self.refused("a.db"))
        said = self.command("verify", "-archive", node=node, status=1)
        self.assertIn(other, said)
        self.assertIn(f"-archive-restore={self.timeline(node)}", said)
        self.assertEqual([spare.stop(), node.stop()], [0, 0])
        cluster.flags += [f"-archive-restore={self.timeline(node)}"]
        self.write(self.start_site(cluster)[1], "b")
        self.command("verify", "-archive", node=node)
        self.assertEqual([self.text(), self.text("-at", early)], ["ab", "a"])
        self.assertEqual(self.text("-history", other), "ax")
        self.assertIn(f"superseded, timeline {other}", self.command("history", self.url))
        node.stop()
        cluster.flags += ["-archive-keep", "1s"]
        self.start_site(cluster)
        self.assertBecomes(lambda: len(glob.glob(f"{self.url}/*/*")), 2)
        self.assertEqual(self.text(), "ab")

    def test_an_idle_cluster_leaves_the_timeline_that_its_clone_continues(self):
        cluster = self.site(1)
        node = cluster[1]
        for file in "a.db", "untouched.db":
            self.write(node, "a", file)
        clone = self.start_site(self.clone(cluster))[1]
        self.write(clone, "x")
        self.assert_warns(node, "also writes to the archive")
        for writer, rows in (node, "a"), (clone, "ax"):
            choice = "-history", self.timeline(writer)
            self.assertIn(choice[1], self.refused("a.db"))
            self.assertEqual(self.text(*choice), rows)
            self.assertEqual(self.text(*choice, name="untouched.db"), "a")

    def outlive_a_displaced_clone(self, *flags):
        """Returns production, which is ahead of the clone's timeline, and its id."""
        cluster = self.site(1, *flags)
        self.write(cluster[1], "a")
        clone = self.clone(cluster)
        with marmot.Session(cluster[1].path("data/a")) as app:
            app.script("UPDATE t SET v = v || 'b';" * 9)
        self.flush(cluster[1], "a.db")
        self.write(self.start_site(clone)[1], "x")
        clone.stop()
        return cluster, self.timeline(clone[1])

    def test_production_warns_of_a_clone_that_has_begun_its_own_timeline(self):
        # A listing of all timelines would come only after 60 intervals.
        cluster, _ = self.outlive_a_displaced_clone("-archive-every", "2s")
        node = cluster[1]
        self.assert_warns(node, f"-archive-restore={self.timeline(node)}")
        node.wait_log("archive_other_writer .*also writes to the archive")
        cluster.stop()
        cluster.flags += [f"-archive-restore={self.timeline(node)}"]
        self.flush(self.start_site(cluster)[1], "a.db")
        self.assertNotIn("also writes", str(pane.status(node)["health"]))

    def test_a_choice_does_not_continue_the_timeline_of_a_clone(self):
        cluster, other = self.outlive_a_displaced_clone()
        cluster.stop()
        cluster.flags += [f"-archive-restore={self.timeline(cluster[1])}"]
        self.flush(self.start_site(cluster)[1], "a.db")
        self.assertEqual(self.text(), "a" + 9 * "b")
        self.assertEqual(self.text("-history", other), "ax")

    def test_a_displaced_cluster_does_not_continue_the_timeline_of_a_clone(self):
        cluster, other = self.outlive_a_displaced_clone()
        self.write(self.start_site(self.clone(cluster))[1], "y")
        self.write(cluster[1], "c")
        own = self.timeline(cluster[1])
        self.assertEqual(self.text("-history", own), "a" + 9 * "b" + "c")
        self.assertEqual(self.text("-history", other), "ax")

    def test_an_idle_database_survives_its_drop_by_a_clone(self):
        cluster = self.site(1, "-archive-keep", "2s")
        self.write(cluster[1], "a")
        clone = self.start_site(self.clone(cluster))[1]
        self.flush(clone, "a.db")
        self.command("drop", "a.db", "-yes", node=clone)
        self.assert_warns(cluster[1], "also writes to the archive")
        self.archived(cluster[1], "a.db")
        self.assertEqual(
            self.text("-history", state(cluster[1], "a.db")[0]["history"]), "a"
        )

    def test_a_failed_recovery_does_not_hide_the_data_from_the_next(self):
        old = self.site(1)[1]
        self.write(old, "a")
        cluster_id = self.command_json("history", self.url)[0]["cluster"]
        old.kill()
        disk = pathlib.Path(self.url).rename(self.folder / "disk")
        self.prepare_archive()  # The operator takes the mount point for a new archive.
        first = self.site(1, "-archive-restore")[1]
        self.assert_warns(first, "found no database")
        self.write(first, "x")
        pathlib.Path(self.url).rename(self.folder / "lost")
        disk.rename(self.url)
        self.write(first, "y")
        advice = f"on empty directories with -archive-restore={self.timeline(old)}"
        self.assert_warns(first, advice)
        restore = "restore", "a.db", self.url
        self.assertIn(cluster_id, self.command(*restore, node=first, status=1))
        own = state(first, "a.db")[0]["history"]
        said = self.command(*restore, "-history", own, node=first)
        self.command(*said.split("to undo this, run: marmot ")[1].split(), node=first)
        first.kill()
        second = self.site(1, "-archive-restore")
        self.assert_warns(second[1], cluster_id)
        self.assertRefused(
            second.session(1, "data/a", busy_ms=100), "SELECT * FROM sqlite_schema"
        )
        second[1].kill()
        third = self.site(1, f"-archive-restore={cluster_id}")[1]
        self.write(third, "b")
        self.assertEqual(self.text(), "ab")


class Restores(RecoveryCase):
    def test_a_path_in_the_directory_names_a_database(self):
        node = self.site(1)[1]
        (node.folder / "data/t").mkdir()
        names = {"t/a.db": "t_2Fa.db-marmot", "my b.db": "my_20b.db-marmot"}
        for file, name in names.items():
            self.add(node, file, file)
            self.flush(node, name)
        node.stop()
        for file in names:
            self.assertEqual(self.text(name=file), file)
            self.assertIn(f"\n{file} ", self.command("history", self.url, file, node=node))
            self.assertIn(f"\n{file} ", self.command("history", f"{self.url}/{file}"))
        self.assertIn("t/c.db", self.command("history", f"{self.url}/t/c.db", status=1))

    def test_a_drop_before_the_first_upload_after_recover_is_not_ambiguous(self):
        cluster = self.site(2)
        node, away = cluster[1], self.folder / "away"
        self.write(node, "a")
        cluster.stop()
        self.command("recover", "-raft-path", node.raft, "-yes")
        os.rename(self.url, away)
        pathlib.Path(self.url).touch()
        node.start("-db-dir", node.folder / "data").wait_ready()
        self.command("drop", "a.db", "-yes", node=node)
        os.unlink(self.url)
        os.rename(away, self.url)
        self.assertBecomes(lambda: "dropped" in self.command("history", self.url), True)
        self.assertNotIn("ambiguous", self.command("history", self.url))

    def test_all_live_databases_return_to_one_time(self):
        node = self.site(1)[1]
        files = "a.db", "dropped.db", "renamed.db"
        *_, at = (self.write(node, "a", file) for file in files)
        for file in *files, "later.db":
            self.write(node, "b", file)
        self.command("drop", "dropped.db", "-yes", node=node)
        self.command("rename", "renamed.db", "new", node=node)
        self.command("restore", "-all", self.url, "-at", at, node=node)
        for file in files:
            self.assert_values(node, file, "a")
        self.assert_values(node, "later.db", "b")

    def test_a_time_before_a_swap_gives_each_name_its_own_content(self):
        node = self.site(1)[1]
        data = node.folder / "data"
        self.write(node, "a")
        at = self.write(node, "n", "next.db")
        marmot.run(["mv", data / "next.db", data / "a.db"], preload=True)
        self.flush(node, "a.db")
        self.assertEqual((self.text("-at", at), self.text()), ("a", "n"))
        self.command("restore", "-all", self.url, "-at", at, node=node)
        self.assert_values(node, "a.db", "a")
        self.assert_values(node, "next.db", "n")

    def test_a_renamed_database_keeps_its_path_after_the_old_name_expires(self):
        node = self.site(1, "-archive-keep", "1s")[1]
        self.write(node, "a")
        self.command("rename", "a.db", "new", node=node)
        self.write(node, "b", "b.db")
        self.command("drop", "b.db", "-yes", node=node)
        node.wait_log("archive_pruned db=-")
        node.kill()
        self.assert_values(self.site(1, "-archive-restore")[1], "a.db", "a")

    def test_a_database_renamed_before_its_archive_began_is_never_read_as_empty(self):
        cluster = self.site(1, archives=False)
        self.add(cluster[1], "a.db", "a")
        self.command("rename", "a.db", "new", node=cluster[1])
        cluster.stop()
        cluster.flags += ["-archive", self.url]
        self.flush(self.start_site(cluster)[1], "new")
        cluster.stop()
        disk = pathlib.Path(self.url).rename(self.folder / "disk")
        cluster = self.site(1, "-archive-restore")
        self.assertRefused(cluster.session(1, "data/a", busy_ms=100), VALUES)
        disk.rename(self.url)
        self.assertEqual(cluster.session(1, "data/a", busy_ms=30000).value(VALUES), "a")
        self.flush(cluster[1], "new")

    def test_a_renamed_database_returns_on_all_hosts_despite_a_restart(self):
        node = self.site(1)[1]
        self.write(node, "a")
        self.command("rename", "a.db", "new", node=node)
        self.flush(node, "new")
        node.stop()
        cluster = self.site(3, "-archive-restore")
        cluster[1].wait_log("archive_restored|ready db=new")
        cluster.stop()
        for node in self.start_site(cluster).nodes:
            self.archived(node, "new")
            self.assert_values(node, "a.db", "a")

    def test_a_file_that_a_program_has_renamed_returns_at_its_new_path(self):
        node = self.site(1)[1]
        self.write(node, "a")
        history, data = state(node, "a.db")[0]["history"], node.folder / "data"
        marmot.run(["mv", data / "a.db", data / "b.db"], preload=True)
        self.write(node, "b", "b.db")
        self.wait_ended("a.db", history)
        node.kill()
        node = self.site(1, "-archive-restore")[1]
        self.write(node, "c")
        self.assert_values(node, "a.db", "c")
        self.assert_values(node, "b.db", "ab")

    def test_the_archive_has_the_new_path_before_the_file_does(self):
        cluster = self.site(3, "-shards", 1)
        self.write(cluster[1], "a")
        archiving = cluster[pane.placed_leaders(cluster[1])[0]]
        other = cluster[archiving.id % 3 + 1]
        obstacle, data = archiving.folder / "data/b.db", other.folder / "data"
        for node in other, archiving:
            self.assert_values(node, "a.db", "a")
        obstacle.mkdir()
        marmot.run(["mv", data / "a.db", data / "b.db"], preload=True)
        archiving.wait_log("not_renamed")
        self.assertTrue(eventually(lambda: "b.db" in self.command("history", self.url)))
        obstacle.rmdir()
        self.write(other, "b", "b.db")
        self.command("restore", "-all", "-o", self.folder / "all", self.url)
        self.assertEqual([path.name for path in self.folder.glob("all/*.db")], ["b.db"])

    def test_files_from_a_bucket_are_continued_in_a_directory(self):
        cluster = self.site(1)
        early = self.write(cluster[1], "a")
        self.write(cluster[1], "b")
        cluster.stop()
        for level in [*pathlib.Path(self.url).glob("*/*/ltx/*")]:
            level.rename(level.parent.parent / f"000{level.name}")
        self.write(self.start_site(cluster)[1], "c")
        self.assertEqual((self.text("-at", early), self.text()), ("a", "abc"))


class Times(RecoveryCase):
    def time_after_the_tolerance(self, node):
        """At this interval, a restore may lack the commits of 1.15 s."""
        self.assertTrue(eventually(lambda: state(node, "a.db")[0]["behind_seconds"] > 2))
        return datetime.datetime.now(datetime.UTC).isoformat()

    def neighbours(self, at):
        words = "restore", "-o", self.output(), f"{self.url}/a.db", "-at", at
        times = re.findall(r"use -at (\S+Z)", self.command(*words, status=1))
        return [self.text("-at", moment) for moment in times]

    def test_a_time_in_an_outage_is_refused_with_the_neighbouring_states(self):
        node = self.site(1)[1]
        quiet = self.write(node, "a")
        with self.without(pathlib.Path(self.url)):
            self.add(node, "a.db", "b")
            during = self.time_after_the_tolerance(node)
            self.add(node, "a.db", "c")
        self.flush(node, "a.db")
        self.assertEqual(self.neighbours(during), ["a", "abc"])
        self.assertEqual(self.text("-at", quiet), "a")

    def test_a_commit_before_a_crash_is_not_dated_after_the_restart(self):
        cluster = self.site(1)
        self.write(cluster[1], "a")
        with self.without(pathlib.Path(self.url)):
            self.add(cluster[1], "a.db", "b")
            during = self.time_after_the_tolerance(cluster[1])
            cluster[1].kill()
        self.flush(self.start_site(cluster)[1], "a.db")
        self.assertEqual(self.neighbours(during), ["a", "ab"])

    def test_a_dropped_database_warns_of_its_last_commits(self):
        node = self.site(1, "-archive-every", "1h")[1]
        self.write(node, "a")
        self.add(node, "a.db", "b")
        self.command("drop", "a.db", "-yes", node=node)
        node.stop()
        said = self.command("restore", "-o", self.output(), f"{self.url}/a.db")
        self.assertIn("warning: the archive lacks the commits", said)

    def test_the_node_warns_if_the_rate_stretches_the_interval(self):
        # The warning applies from 4 to 12 seconds of delay. Then the archive is "far behind".
        node = self.site(1, "-archive-rate", 1, "-archive-every", "2s")[1]
        marmot.make_database(str(self.folder / "seed.db"), "CREATE TABLE t(v)")
        for number in range(20):
            shutil.copy(self.folder / "seed.db", node.path(f"data/{number}"))
        self.assert_warns(node, "interval has stretched")


class Trouble(RecoveryCase):
    def test_keys_that_are_invalid_or_hang_do_not_hold_up_the_node(self):
        keys, self.url = self.folder / "keys", "s3://bucket/prod"
        self.env = {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{marmot.free_port()}"}
        keys.touch()
        cluster = self.site(1, "-archive-keys", keys)
        self.add(cluster[1], "a.db", "a")
        self.assert_warns(cluster[1], "S3 needs AWS_ACCESS_KEY_ID")
        cluster.stop()
        keys.unlink()
        os.mkfifo(keys)  # Opening it blocks, like a file on a share that hangs.
        cluster.flags += ["-archive-restore", "-db-path", f"new={cluster[1].path()}"]
        self.add(self.start_site(cluster)[1], "a.db", "b")
        self.assertEqual(cluster[1].stop(15), 0)

    def test_the_warning_of_a_first_deployment_ends(self):
        self.prepare_archive()
        node = self.site(1, "-archive-restore", "-archive-keep", "1s")[1]
        node.wait_log("archive_nothing_restored.*found no database")
        self.assertBecomes(lambda: "found no" in str(pane.status(node)["health"]), False)

    def write_during_a_lost_mount(self, node):
        self.write(node, "a")
        disk = pathlib.Path(self.url).rename(self.folder / "disk")
        os.mkdir(self.url)
        self.add(node, "a.db", "b")
        pane.ask(node, "/archive/a.db", "POST")
        self.assert_warns(node, "Check the mount")
        os.rmdir(self.url)  # It fails if the node has written there.
        disk.rename(self.url)

    def test_an_idle_node_notices_that_a_lost_mount_has_returned(self):
        self.write_during_a_lost_mount(self.site(1)[1])
        self.assertBecomes(self.text, "ab")

    def test_an_idle_cluster_notices_that_a_lost_mount_has_returned(self):
        self.write_during_a_lost_mount(self.site(3)[1])
        self.assertBecomes(self.text, "ab")

    def test_a_stopping_node_notices_that_a_lost_mount_has_returned(self):
        node = self.site(1, "-archive-every", "1h")[1]
        self.write_during_a_lost_mount(node)
        self.assertEqual(node.stop(), 0)
        self.assertEqual(self.text(), "ab")

    def container(self, *flags):
        """A node whose program exits with status 0 on SIGTERM."""
        script = 'trap "exit 0" TERM; echo trap is set; while :; do sleep 0.1; done'
        flags += "-archive-every", "1h", "-exec", f"sh -c '{script}'"
        self.prepare_archive()
        node = self.site(1, *flags)[1]
        node.wait_log("trap is set")
        return node

    def test_a_recovering_node_takes_no_requests_before_it_has_the_rows(self):
        old = self.site(1)[1]
        self.write(old, "a")
        self.assertEqual(old.stop(), 0)
        (file,) = pathlib.Path(self.url).rglob("*.ltx")
        node = self.site(1, "-archive-restore", start=False)[1]
        with self.without(file):
            node.start("-db-dir", node.folder / "data").wait_log("archive_restore_failed")
            self.assertFalse(eventually(lambda: pane.ask(node, "/health").status == 200, 3))
            node.kill()
        node.start("-db-dir", node.folder / "data").wait_ready()
        self.assertBecomes(lambda: pane.ask(node, "/health").status, 200)
        with marmot.Session(node.folder / "data" / "a.db") as app:
            self.assertEqual(app.value(VALUES), "a")

    def lose_the_newest_file(self, node):
        self.write(node, "a")
        before = self.contents()
        self.write(node, "b")
        for path in self.contents().keys() - before.keys():
            if path.suffix == ".ltx":
                path.unlink()

    def test_an_idle_node_replaces_a_deleted_file(self):
        node = self.site(1)[1]
        self.lose_the_newest_file(node)
        self.assert_replaces_it(node)

    @marmot.expensive
    def test_the_warning_about_a_deleted_file_ends(self):
        node = self.site(1)[1]
        self.lose_the_newest_file(node)
        self.assert_replaces_it(node)

        def has_ended():
            return "files were deleted" not in str(pane.status(node)["health"])

        self.assertTrue(eventually(has_ended, 60))

    def assert_replaces_it(self, node):
        self.assert_warns(node, "files were deleted")
        self.assertBecomes(lambda: pane.status(node)["archive"]["waiting"], 0)
        self.assertEqual(self.text(), "ab")

    def test_a_stop_with_exec_replaces_a_deleted_file(self):
        node = self.container()
        self.lose_the_newest_file(node)
        self.assertEqual(node.stop(), 0)
        self.assertEqual(self.text(), "ab")

    def test_a_stop_with_exec_notices_a_loss_during_its_last_upload(self):
        node = self.container()
        node.stop()
        slow = ["strace", "-Df", "--seccomp-bpf", "-o", "/dev/null"]
        slow += ["-e", "trace=/^rename", "-e", "inject=/^rename:delay_enter=200ms"]
        node.start_command([*slow, *node.command("-db-dir", node.folder / "data")])
        node.wait_log("trap is set")
        self.write(node, "c", "busy.db")
        self.lose_the_newest_file(node)
        self.add(node, "busy.db", "d")
        self.assertEqual(node.stop(), 0)
        self.assertEqual((self.text(), self.text(name="busy.db")), ("ab", "cd"))

    def test_a_successor_replaces_a_file_that_its_predecessor_reported(self):
        cluster = self.site(3)
        self.write(cluster[1], "a")
        before = self.contents()
        self.write(cluster[1], "b")
        for node in cluster.nodes:
            self.archived(node, "a.db")
        cluster[1].kill()
        for path in self.contents().keys() - before.keys():
            if path.suffix == ".ltx":
                path.unlink()
        self.assert_replaces_it(cluster[2])

    def remove_the_directory(self, _):
        os.rename(self.url, f"{self.url}.hidden")

    def empty_the_directory(self, node):
        self.remove_the_directory(node)
        os.mkdir(self.url)

    def hang_the_directory(self, node):
        last = self.records()[-1]
        slow = last.with_stem(f"{int(last.stem, 16) + 1:016x}").relative_to(self.url)
        node.stop()
        slow = ["strace", "-Df", "--seccomp-bpf", "-o", "/dev/null", "-P", f"./{slow}"]
        slow += ["-e", "trace=/^open", "-e", "inject=/^open:delay_enter=30s"]
        node.start_command([*slow, *node.command("-db-dir", node.folder / "data")])
        node.wait_log("trap is set")
        self.archived(node, "a.db")

    def test_a_stop_with_exec_fails_if_the_directory_is_gone_empty_or_hangs(self):
        """Each node keeps trying for 25 s, so the three stop side by side."""
        nodes = []
        for fault in (
            self.hang_the_directory,
            self.remove_the_directory,
            self.empty_the_directory,
        ):
            self.url = str(self.folder / fault.__name__)
            nodes.append(node := self.container())
            self.write(node, "a")
            fault(node)
            node.process.terminate()
        for node in nodes:
            node.wait_log("archive_incomplete", 60)
            self.assertEqual(node.wait_exit(), 1)

    def test_a_node_that_sees_another_directory_warns(self):
        self.url = "/proc/self/cwd/archive"
        cluster = self.site(2, start=False)
        for node in cluster.nodes:
            (node.folder / "data").mkdir()
            node.spare_reserve()
            command = node.command("-db-dir", node.folder / "data")
            node.start_command(["env", "-C", node.folder, *command])
        self.add(cluster[1].wait_ready(), "a.db", "a")

        def warns():
            """Either node can write the first record, and then the other warns."""
            warnings = [pane.status(node)["health"]["warnings"] for node in cluster.nodes]
            return "Mount the same directory" in str(warnings)

        self.assertBecomes(warns, True)
