"""A long reader lets the WAL fill the disk. Every kind of copy recovers once it has gone."""

import contextlib
import sqlite3

import marmot
from followers import BLOBS, FollowerCase, create_token
from small_disk import SmallDisk

COUNT = "SELECT count(*) FROM blobs"
SCHEMA = f"{BLOBS}; INSERT INTO blobs VALUES(1, 0), (2, 0)"
# A round writes 3.2 MB to the WAL, and grows the database by 0.4 MB.
ROUND = ["UPDATE blobs SET data = randomblob(700000) WHERE id = 1"] * 4 + [
    "INSERT INTO blobs(data) VALUES(randomblob(400000))"
]


class WalFillsDisk(FollowerCase):
    injects_failures = True

    def small_disk(self, directory):
        self.addCleanup(SmallDisk(str(directory), "24m").close)

    def with_small_node(self, replicas):
        """Returns a cluster, and its last node, whose database has a disk of its own."""
        cluster = self.cluster(1, replicas=replicas, start=False)
        node = cluster.nodes[-1]
        node.raft, node.log_path = cluster.folder / "raft", cluster.folder / "log"
        self.small_disk(node.folder)
        marmot.make_database(cluster[1].path(), SCHEMA)
        cluster.start()
        self.assertSees(node, [(2,)], COUNT)
        return cluster, node

    @contextlib.contextmanager
    def report(self, path):
        with contextlib.closing(sqlite3.connect(f"file:{path}?mode=ro", uri=True)) as db:
            db.execute("BEGIN")
            db.execute(COUNT).fetchall()
            yield

    def check_copy(self, cluster, path, is_full):
        """Each commit is applied alone, so that none replaces the pages of another."""
        session, version = cluster.session(1), 0

        def has_commit():
            return marmot.read_plain(path, "PRAGMA user_version") == [(version,)]

        with self.report(path):
            for statement in ROUND * 12:
                version += 1
                session.script(f"BEGIN; {statement}; PRAGMA user_version = {version}; COMMIT")
                self.assertTrue(marmot.eventually(lambda: has_commit() or is_full()))
            self.assertTrue(is_full())
        self.assertBecomes(has_commit, True)
        self.assertEqual(marmot.pages(path), marmot.pages(cluster[1].path()))

    def test_a_follower_catches_up(self):
        cluster = self.sources(script=SCHEMA)
        follower = self.follower(cluster, create_token(cluster, "edge"))
        self.small_disk(follower.directory)
        follower.start().wait_following()
        self.check_copy(cluster, follower.path, lambda: "disk is full" in follower.log())

    def test_a_replica_catches_up(self):
        cluster, replica = self.with_small_node(replicas=1)
        self.check_copy(cluster, replica.path(), lambda: "disk_full" in replica.log())
        self.assertNotRegex(replica.log(), "checkpoint_failed|apply_failed|files_changed|kept_aside")

    def test_the_writers_own_node_accepts_commits_again(self):
        cluster, node = self.with_small_node(replicas=0)
        session = cluster.session(1)

        def commits(statement):
            try:
                session.sql(statement)
            except marmot.SqlError as error:
                self.assertEqual(error.name, "SQLITE_FULL")
                return False
            return True

        with self.report(node.path()):
            self.assertFalse(all(commits(statement) for statement in ROUND * 12))
        # This fits only if the empty WAL gives up its blocks.
        for _ in range(30):
            self.assertTrue(marmot.eventually(lambda: commits(ROUND[-1])))
        self.assertIntact(node)
        self.assertNotRegex(node.log(), "checkpoint_failed|files_changed|kept_aside")
