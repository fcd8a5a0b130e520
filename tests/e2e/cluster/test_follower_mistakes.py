"""Tokens, and what a follower does about bad input, foreign files and full disks."""

import json
import os
import pathlib
import signal
import socket
import sqlite3
import time

import marmot
from case import ROWS
from followers import BLOBS, FollowerCase, create_token, fill_blobs
from marmot import eventually
from ports import free_port
from small_disk import SmallDisk

import pane

COUNT = "SELECT count(*) FROM rows"
INSERT = "INSERT INTO rows VALUES('a', 1)"


class MistakeCase(FollowerCase):
    def assertFails(self, done, pattern, status=1):
        self.assertEqual(done.returncode, status, done.stdout)
        self.assertRegex(done.stdout, pattern)

    def assertRefuses(self, follower, pattern):
        self.assertFails(marmot.run(follower.command()), pattern)


class Tokens(MistakeCase):
    def labels(self, node):
        answer = pane.command("follow-token", "-list", "-json", node=node).stdout
        return [(t["label"], t["database"]) for t in json.loads(answer)["tokens"]]

    def test_every_member_lists_a_token_and_no_output_shows_its_key(self):
        cluster = self.sources(3)
        follower = self.following(cluster)
        key = follower.token.read_text().split("/")[4]
        shown = [follower.log(), follower.get("/health")[1], follower.get("/metrics")[1],
                 pathlib.Path(f"/proc/{follower.process.pid}/cmdline").read_text()]
        for node in cluster.nodes:
            self.assertEqual(self.labels(node), [("edge", "main")])
            shown += [node.log(), json.dumps(pane.status(node)),
                      pane.command("follow-token", "-list", node=node).stdout]
        self.assertNotIn(key, "".join(shown))
        for method, path in ("GET", ""), ("POST", "/create/x"), ("POST", "/revoke/edge"):
            answer = pane.ask_plainly(cluster[1], "/follow-tokens" + path, method)
            self.assertEqual(answer.status, 403)

    def test_a_token_names_the_members_and_takes_the_path_of_a_database(self):
        cluster = self.sources()
        done = pane.command("follow-token", "edge", cluster[1].path(), node=cluster[1])
        self.assertRegex(done.stdout, rf"^marmot-follow-1/main/{cluster[1].follow}/\S+\n$")

    def test_bad_requests_name_their_remedy(self):
        cluster = self.sources()
        create_token(cluster, "edge")
        for words, pattern, status in (
            (["edge", "main"], "label edge is in use", 1),
            (["other", "missing"], "missing", 1),
            (["-revoke", "other"], "no token has the label other", 1),
            (["a b", "main"], "a label has", 2),
            (["-from", "a b", "other", "main"], "-from must be", 2),
            (["edge"], "usage", 2),
            (["-list", "-revoke", "edge"], "usage", 2),
        ):
            self.assertFails(pane.command("follow-token", *words, node=cluster[1]), pattern, status)
        self.assertEqual(self.labels(cluster[1]), [("edge", "main")])

    def test_only_a_node_with_databases_and_the_flag_is_a_source(self):
        cluster = self.rows_cluster(1)
        self.assertFails(pane.command("follow-token", "edge", "main", node=cluster[1]),
                         "-bind-follow")
        self.assertFails(marmot.run([marmot.MARMOT, "-node-id", 1, "-role", "witness",
                                     "-raft-path", cluster.folder / "w", "-bind-follow",
                                     f"127.0.0.1:{free_port()}"]), "remove -bind-follow", 2)

    def test_a_revoked_follower_keeps_its_file_and_takes_a_new_token(self):
        cluster = self.sources(3)
        follower = self.following(cluster, "-from", cluster[3].follow)
        pane.command("follow-token", "-revoke", "edge", node=cluster[1])
        follower.wait_log("has been revoked.*marmot follow-token", timeout=5)
        self.writes(cluster.session(1), INSERT)
        follower.wait_log("does not accept the token")
        self.assertEqual(follower.read(COUNT), [(0,)])
        create_token(cluster, "edge")
        self.assertBecomes(lambda: follower.read(COUNT), [(1,)])

    def test_a_member_that_missed_a_revocation_serves_nothing(self):
        cluster = self.sources(3)
        token = create_token(cluster, "edge")
        self.assertEqual(self.labels(cluster[3]), [("edge", "main")])
        cluster[3].process.send_signal(signal.SIGSTOP)
        self.assertTrue(eventually(lambda: "revoked" in pane.command(
            "follow-token", "-revoke", "edge", node=cluster[1]).stdout))
        follower = self.follower(cluster, token, "-from", cluster[3].follow).start()
        follower.wait_log("follower_failed")
        cluster[3].process.send_signal(signal.SIGCONT)
        follower.wait_log("does not accept the token")
        self.assertLocked(follower)

    def test_tokens_survive_compaction_and_a_restart(self):
        cluster = self.sources(flags=("-shards", "1", "-max-log-entries", "16"))
        token, _ = create_token(cluster, "kept"), create_token(cluster, "gone")
        pane.command("follow-token", "-revoke", "gone", node=cluster[1])
        session = cluster.session(1)
        for _ in range(100):
            session.sql(INSERT)
        self.wait_compacted(cluster)
        cluster[1].kill()
        cluster.start()
        self.assertEqual(self.labels(cluster[1]), [("kept", "main")])
        self.assertCopies(self.follower(cluster, token).start(), cluster[1])

    def test_white_space_in_a_token_is_ignored(self):
        cluster = self.sources()
        token = create_token(cluster, "edge")
        text = token.read_text().strip()
        token.write_bytes(f"\ufeff  {text[:50]}\r\n{text[50:]} \r\n\r\n".encode())
        self.follower(cluster, token).start().wait_following()

    def test_a_bad_token_is_explained_and_harms_no_copy(self):
        cluster = self.sources()
        follower = self.following(cluster)
        follower.stop()
        text, content = follower.token.read_text().strip(), follower.path.read_bytes()
        for bad, pattern in (
            ("", "has no token"),
            (text[:-9], "incomplete or corrupt"),
            (text.replace("/main/", "/other/"), "incomplete or corrupt"),
            (text.replace("-1/", "-3/"), "newer version"),
            ("marmot-token-1.abc.def", "for marmot join"),
        ):
            follower.token.write_text(bad)
            self.assertRefuses(follower, pattern)
        follower.token.unlink()
        self.assertRefuses(follower, "cannot read the token")
        done = pane.command("follow", text, follower.path)
        self.assertFails(done, "must be in a file", 2)
        self.assertNotIn(text, done.stdout)
        self.assertEqual(follower.path.read_bytes(), content)

    def test_a_wrong_source_is_explained(self):
        cluster, other = self.sources(), self.sources()
        token = create_token(cluster, "edge")
        create_token(other, "edge")
        for i, (source, pattern) in enumerate((
            (other[1].follow, "does not accept the token"),
            (cluster[1].address(), "-bind-follow"),
            (f"127.0.0.1:{free_port()}", "connection refused.*-bind-follow.*-from"),
        )):
            follower = self.follower(cluster, token, "-from", source, name=f"f{i}").start()
            follower.wait_log(pattern)
            self.assertReports(follower, pattern)
            self.assertLocked(follower)


class Files(MistakeCase):
    def test_a_foreign_file_is_refused_and_unchanged(self):
        cluster = self.sources()
        follower = self.follower(cluster, create_token(cluster, "edge"))
        for make in (lambda: marmot.make_database(follower.path, ROWS),
                     lambda: follower.path.write_text("some notes")):
            make()
            content = follower.path.read_bytes()
            self.assertRefuses(follower, "did not create this file.*Choose another path")
            self.assertEqual(follower.path.read_bytes(), content)
            self.assertEqual(os.listdir(follower.directory), ["copy.db"])
        follower.path = pathlib.Path(cluster[1].path())
        self.assertRefuses(follower, "did not create this file")
        follower.path = follower.directory / "missing" / "copy.db"
        self.assertRefuses(follower, "directory does not exist")

    def test_a_file_that_replaces_the_copy_is_saved(self):
        cluster = self.sources()
        follower, mine = self.following(cluster), cluster.folder / "mine.db"
        marmot.make_database(mine, "CREATE TABLE mine(x); INSERT INTO mine VALUES(7)")
        os.rename(mine, follower.path)
        self.assertCopies(follower, cluster[1])
        self.assertCurrent(follower)
        self.assertEqual([marmot.read_plain(p, "SELECT x FROM mine") for p in follower.saved()],
                         [[(7,)]])

    def test_a_second_follower_of_one_file_is_refused(self):
        follower = self.following(self.sources())
        self.assertRefuses(follower, "another follower has this file")
        self.assertEqual(follower.health("?age=0")["code"], 200)

    def test_writes_after_a_clean_stop_are_saved(self):
        cluster = self.sources()
        follower = self.following(cluster)
        for count, journal in enumerate(("wal", "delete"), 1):
            self.assertEqual(follower.stop(), 0)
            marmot.make_database(follower.path, INSERT, journal)
            self.assertCopies(follower.start().wait_following(), cluster[1])
            saved = follower.saved()
            self.assertEqual([marmot.read_plain(p, COUNT) for p in saved], [[(1,)]] * count)
            self.assertIn("follower_saved", follower.log())

    def test_writes_after_a_kill_are_saved(self):
        cluster = self.sources()
        follower = self.following(cluster)
        writes = (
            lambda: marmot.make_database(follower.path, INSERT, "wal"),
            lambda: marmot.make_database(follower.path, INSERT, "delete"),
            lambda: marmot.run(["sqlite3", follower.path, ".dbconfig no_ckpt_on_close on", INSERT]),
        )
        for count, write in enumerate(writes, 1):
            self.writes(cluster.session(1), INSERT)
            self.assertCurrent(follower)
            follower.kill()
            write()
            self.assertCopies(follower.start().wait_following(), cluster[1])
            saved = sorted(marmot.read_plain(p, COUNT)[0][0] for p in follower.saved())
            self.assertEqual(saved, list(range(2, count + 2)))
            self.assertIn("follower_saved", follower.log())

    def test_a_query_after_a_kill_saves_nothing(self):
        cluster = self.sources()
        follower = self.following(cluster)
        self.writes(cluster.session(1), INSERT)
        self.assertCurrent(follower)
        follower.kill()
        marmot.run(["sqlite3", follower.path, "PRAGMA wal_checkpoint(TRUNCATE)"])
        self.writes(cluster.session(1), INSERT)
        cluster.stop()
        cluster.start()  # The source no longer has the commits.
        self.assertCopies(follower.start().wait_following(), cluster[1])
        self.assertEqual(follower.saved(), [])

    def test_deleted_files_are_copied_again(self):
        cluster = self.sources()
        follower = self.following(cluster)
        marmot.run(["rm", "-rf", *follower.directory.iterdir()])
        follower.wait_log("files_changed")
        self.assertCopies(follower, cluster[1])
        self.assertCurrent(follower)
        self.assertBecomes(pathlib.Path(f"{follower.path}-follow.d/state").exists, True)
        follower.kill()
        follower.start().wait_following()

    def test_a_full_disk_keeps_the_copy_and_ends_by_itself(self):
        cluster = self.sources(script=f"{ROWS}; {BLOBS}; {fill_blobs(2)}")
        follower = self.follower(cluster, create_token(cluster, "edge"))
        disk = SmallDisk(follower.directory, "32m")
        self.addCleanup(disk.close)
        disk.fill(leave=1 << 20)
        follower.start().wait_log("disk is full. Free some space")
        self.assertLocked(follower)
        for megabytes in 0.5, 3:
            disk.free()
            self.assertCopies(follower, cluster[1])
            self.assertBecomes(lambda: follower.health()["code"], 200)
            before = marmot.pages(follower.path)
            disk.fill()
            cluster.session(1).sql(fill_blobs(megabytes))
            self.assertBecomes(lambda: "disk is full" in str(follower.health("?age=0")), True)
            self.assertNotIn(follower.path.name, str(follower.health("?age=0")))
            self.assertEqual(marmot.pages(follower.path), before)
        disk.free()
        self.assertCopies(follower, cluster[1])

    def test_a_commit_that_does_not_fit_is_skipped_once_the_database_has_shrunk(self):
        cluster = self.sources()
        follower = self.follower(cluster, create_token(cluster, "edge"))
        disk = SmallDisk(follower.directory, "32m")
        self.addCleanup(disk.close)
        self.assertCopies(follower.start(), cluster[1])
        disk.fill(leave=400 << 10)
        session = cluster.session(1)
        for megabytes in 0.8, 3:
            session.sql(fill_blobs(megabytes))
            self.assertBecomes(lambda: "disk is full" in str(follower.health("?age=0")), True)
            session.sql("DELETE FROM blobs")
            session.sql("VACUUM")
            self.assertCopies(follower, cluster[1])
            self.assertBecomes(lambda: follower.health("?age=0")["code"], 200)

    def test_no_program_finds_an_empty_database_before_a_source_answers(self):
        cluster = self.sources()
        follower = self.follower(cluster, create_token(cluster, "edge"))
        cluster[1].stop()
        for end in follower.kill, follower.stop:
            follower.start().wait_log("follower_failed")
            self.assertLocked(follower)
            end()
        self.assertEqual(os.listdir(follower.directory), [])
        follower.start().wait_log("follower_failed")
        early = sqlite3.connect(follower.path, timeout=0)
        self.addCleanup(early.close)
        cluster[1].start()
        self.assertCopies(follower, cluster[1])
        self.assertEqual(early.execute(COUNT).fetchall(), [(0,)])


class Limits(MistakeCase):
    def test_silent_connections_do_not_block_the_port(self):
        cluster = self.sources()
        token = create_token(cluster, "edge")
        host, port = cluster[1].follow.split(":")
        silent = []
        for _ in range(300):
            silent.append(socket.create_connection((host, int(port))))
            self.addCleanup(silent[-1].close)
        began = time.monotonic()
        self.assertEqual(silent[0].recv(1), b"")
        self.assertLess(time.monotonic() - began, 4)  # It yields before its timeout.
        self.follower(cluster, token).start().wait_following()
        silent[-1].settimeout(marmot.DEADLINE)
        self.assertEqual(silent[-1].recv(1), b"")

    def test_a_source_at_its_limit_turns_followers_away(self):
        cluster = self.sources()
        token, address = create_token(cluster, "edge"), f"127.0.0.1:{free_port()}"
        relay = self.follower(cluster, token, "-bind-follow", address, name="relay")
        relay.prefix = ["prlimit", "--nofile=128:128"]  # This admits 4 followers.
        relay.start().wait_following()
        followers = [self.follower(cluster, token, "-from", address, name=f"f{i}")
                     for i in range(5)]
        for follower in followers[:4]:
            follower.start().wait_following()
        followers[4].start().wait_log("limit of followers")
        followers[0].stop()
        followers[4].wait_following()
