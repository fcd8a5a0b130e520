"""The token's file, the addresses in a token, and the place of a copy."""

import json
import os
import pathlib
import stat
import subprocess
import sys
import unittest

import marmot
import tenants
from followers import FollowerCase, create_token, serve_followers
from ports import free_port
from released import ReleasedCluster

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
        why = self.assertReports(follower, "cannot read the token")
        self.assertNotIn(follower.token.name, why)
        self.assertEqual(follower.log().count(f"path={follower.token} why=\"cannot read"), 1)
        create_token(cluster, "edge")
        self.assertBecomes(lambda: follower.health("?age=0")["code"], 200)


class AddressCase(FollowerCase):
    def addresses(self, node, label):
        """Creates a token, and returns its addresses."""
        path = node.cluster.folder / label
        done = pane.command("follow-token", "-o", path, label, "main", node=node)
        self.assertEqual(done.returncode, 0, done.stdout)
        return path.read_text().split("/")[2].split(",")


class AddressesDuringUpgrade(ReleasedCluster, AddressCase):
    def test_an_old_member_is_assumed_to_use_the_same_port(self):
        cluster, port = self.released, free_port()
        for node, bind in (cluster[1], f"127.0.0.2:{port}"), (cluster[2], f"127.0.0.3:{port}"):
            self.assertEqual(node.stop(), 0)
            node.program = marmot.MARMOT
            node.start("-bind-follow", bind).wait_ready()
        self.assertCountEqual(self.addresses(cluster[1], "edge"),
                              [f"127.0.0.{host}:{port}" for host in (1, 2, 3)])


class Addresses(AddressCase):
    def test_a_follower_fails_over_between_members_with_different_ports(self):
        cluster = self.sources(3)
        self.assertCountEqual(self.addresses(cluster[1], "edge"), [n.follow for n in cluster.nodes])
        follower = self.follower(cluster, cluster.folder / "edge").start().wait_following()
        source = follower.health()["source"]
        (lost,) = [node for node in cluster.nodes if node.follow == source]
        lost.kill()
        self.assertBecomes(lambda: follower.health()["source"] in (None, source), False)
        self.assertBecomes(lambda: follower.health("?age=0")["code"], 200)

    def test_a_token_names_each_member_that_serves_followers_even_while_it_is_down(self):
        cluster = self.cluster(3, start=False)
        marmot.make_database(cluster[1].path(), "CREATE TABLE t(x)")
        cluster.start()
        port = free_port()
        serve_followers(cluster[2])
        for node, flags in (cluster[2], ()), (cluster[3], ("-bind-follow", f"127.0.0.2:{port}")):
            node.stop()
            node.start(*flags).wait_ready()
        both = [cluster[2].follow, f"127.0.0.2:{port}"]
        self.assertCountEqual(self.addresses(cluster[2], "up"), both)
        cluster[3].stop()
        self.assertCountEqual(self.addresses(cluster[2], "down"), both)
        cluster[3].start().wait_ready()
        self.assertEqual(self.addresses(cluster[1], "without"), [cluster[2].follow])

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_a_port_without_a_host_takes_ipv4_where_ipv6_sockets_do_not(self):
        setup = ("ip link set lo up; f=/proc/sys/net/ipv6/bindv6only; [ ! -e $f ] || echo 1 >$f;"
                 "echo; exec sleep 900")
        network = marmot.spawn(["unshare", "-n", "sh", "-ec", setup], stdout=subprocess.PIPE)
        self.addCleanup(network.communicate)
        self.addCleanup(network.kill)
        self.assertEqual(network.stdout.readline().strip(), b"")
        inside = ["nsenter", "-n", "-t", network.pid]
        node = self.cluster(1, start=False)[1]
        node.start_command([*inside, *node.command("-bind-follow", ":8612")])
        node.wait_log("serving_followers")
        done = marmot.run([*inside, sys.executable, "-c",
                           "import socket; socket.create_connection(('127.0.0.1', 8612))"])
        self.assertEqual(done.returncode, 0, done.stdout)


class MarkedCopies(FollowerCase):
    REFUSAL = "is the copy of a follower.*stop the follower and delete"

    def follow_into(self, path):
        source = self.sources()
        follower = self.follower(source, create_token(source, "edge"))
        follower.path = path
        return source, follower.start().wait_following()

    def names(self, node):
        return pane.command("list", node=node).stdout

    def test_a_node_leaves_a_copy_in_its_directory_alone_until_the_marker_is_gone(self):
        region = tenants.cluster(1)
        self.addCleanup(region.close)
        node = region.start()[1]
        source, follower = self.follow_into(tenants.folder(node) / "accounts.db")
        for count, end in enumerate((follower.stop, follower.kill), 1):
            end()
            node.stop()
            node.start().wait_ready().wait_log(self.REFUSAL)
            self.assertNotIn("accounts", self.names(node))
            source.session(1).sql("INSERT INTO rows VALUES('a', ?)", count)
            self.assertCopies(follower.start().wait_following(), source[1])
        follower.stop()
        os.unlink(f"{follower.path}-follow")
        self.assertBecomes(lambda: "accounts" in self.names(node), True)

    def test_no_flag_or_command_hosts_a_copy(self):
        other = self.cluster(1, start=False)
        other[1].folder.mkdir(exist_ok=True)
        _, follower = self.follow_into(pathlib.Path(other[1].path()))
        follower.stop()
        self.assertExits(other[1].start(), self.REFUSAL)
        done = pane.command("attach", f"copy={follower.path}", node=self.rows_cluster(1)[1])
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stdout, self.REFUSAL)

    def test_a_copy_that_arrives_at_the_path_of_an_empty_database_is_not_imported(self):
        other = self.cluster(1)
        _, follower = self.follow_into(other.folder / "copy.db")
        follower.stop()
        for suffix in "-follow", "":
            os.rename(f"{follower.path}{suffix}", other[1].path() + suffix)
        other[1].wait_log(self.REFUSAL)

    def test_another_file_with_the_name_of_a_marker_means_nothing(self):
        region = tenants.cluster(1)
        self.addCleanup(region.close)
        tenants.make_files(region[1], 3)
        markers = [pathlib.Path(tenants.path(region[1], f"t{k}") + "-follow") for k in range(3)]
        markers[0].write_text("some notes")
        markers[1].touch()
        markers[2].mkdir()
        node = region.start()[1]
        self.assertBecomes(lambda: [f"t{k}.db" in self.names(node) for k in range(3)], [True] * 3)
