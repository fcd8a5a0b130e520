"""The token's file, the addresses in a token, and the place of a copy."""

import json
import os
import stat
import unittest

import marmot
from followers import FollowerCase, create_token

import pane


class TokenFiles(FollowerCase):
    def save(self, cluster, path, *words):
        return pane.command("follow-token", "-o", path, *words, node=cluster[1])

    def test_the_file_is_private_and_the_token_is_not_printed(self):
        cluster = self.sources()
        path = cluster.folder / "token"
        self.addCleanup(os.umask, os.umask(0))
        done = self.save(cluster, path, "first", "main")
        self.assertEqual((done.returncode, done.stdout), (0, "first: the token is saved\n"))
        self.assertEqual(stat.S_IMODE(path.stat().st_mode), 0o600)
        first = path.read_text()
        path.chmod(0o644)
        done = self.save(cluster, path, "-json", "second", "main")
        self.assertEqual(json.loads(done.stdout)["label"], "second")
        self.assertNotIn(path.read_text().split("/")[4], done.stdout)
        self.assertNotEqual(path.read_text(), first)
        self.assertEqual(stat.S_IMODE(path.stat().st_mode), 0o600)
        self.follower(cluster, path).start().wait_following()

    def test_a_failed_request_changes_no_file(self):
        cluster = self.sources()
        directory = cluster.folder / "tokens"
        directory.mkdir()
        self.save(cluster, directory / "token", "edge", "main")
        before = (directory / "token").read_text()
        for name in "token", "other":
            for words in ("edge", "main"), ("new", "missing"), ("-list",), ("-revoke", "edge"):
                self.assertNotEqual(self.save(cluster, directory / name, *words).returncode, 0)
        cluster[1].stop()
        self.assertEqual(self.save(cluster, directory / "token", "new", "main").returncode, 1)
        self.assertEqual({p.name: p.read_text() for p in directory.iterdir()}, {"token": before})

    def test_a_wrong_path_harms_no_file_and_uses_up_no_label(self):
        cluster = self.sources()
        database, link = cluster.folder / "other.db", cluster.folder / "link"
        marmot.make_database(database, "CREATE TABLE t(x)")
        link.symlink_to(database)
        before = database.read_bytes()
        for path in database, link, cluster.folder, cluster.folder / "missing" / "token":
            done = self.save(cluster, path, "edge", "main")
            self.assertEqual(done.returncode, 1)
            self.assertIn("Give -o another path", done.stdout)
        self.assertEqual(database.read_bytes(), before)
        create_token(cluster, "edge")

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_root_keeps_the_owner_unless_anybody_can_have_made_the_file(self):
        cluster = self.sources()
        for mode, owner in (0o755, 4002), (0o1777, 0):
            path = cluster.folder / f"for-{owner}" / "token"
            path.parent.mkdir()
            path.parent.chmod(mode)
            path.touch()
            os.chown(path, 4002, 4002)
            self.assertEqual(self.save(cluster, path, f"for-{owner}", "main").returncode, 0)
            self.assertEqual(path.stat().st_uid, owner)

    def test_a_running_follower_reports_an_unusable_token_file(self):
        cluster = self.sources()
        follower = self.following(cluster)
        follower.token.write_text(follower.token.read_text()[:-9])
        follower.wait_log("token_unusable.*incomplete or corrupt")
        self.assertEqual(follower.health("?age=0")["code"], 200)
        follower.token.unlink()
        pane.command("follow-token", "-revoke", "edge", node=cluster[1])
        follower.wait_log("follower_failed.*token file is unusable: cannot read the token")
        why = follower.health("?age=0")["why"]
        self.assertIn("cannot read the token", why)
        self.assertNotIn(follower.token.name, why)
        self.assertEqual(follower.log().count(f"path={follower.token} why=\"cannot read"), 1)
        create_token(cluster, "edge")
        self.assertBecomes(lambda: follower.health("?age=0")["code"], 200)
