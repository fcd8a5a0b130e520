"""Databases that come and go while the nodes run: attach, detach, drop, and
-db-dir."""

import contextlib
import glob
import pathlib
import re
import http.client
import json
import os
import subprocess
import time

import marmot
from case import ROWS, Case
from marmot import eventually
from pane import ask, command, key


# A lone program that goes on and on until the node has the database: each
# transaction has a connection of its own, reads, and then writes. Prints how many
# rows it wrote, and what it was told but "ok".
LONE_WRITER = """
import os, sqlite3, sys, time
path, rows, said, after = sys.argv[1], 0, [], 0
while after < 20 and len(said) < 5:
    after += os.path.exists(path + "-marmot")
    db = sqlite3.connect(path, isolation_level=None)
    try:
        db.execute("BEGIN")
        db.execute("SELECT count(*) FROM sqlite_schema").fetchall()
        db.execute("CREATE TABLE IF NOT EXISTS rows(tag, n)")
        db.execute("INSERT INTO rows SELECT 'x', count(*) FROM rows")
        db.execute("COMMIT")
        rows += 1
    except sqlite3.Error as error:
        said.append(f"{error} after {rows} rows")
    db.close()
print(rows, *said, sep="|")
"""


def attach(node, name="extra"):
    done = command("attach", f"{name}={node.path(name)}", node=node)
    assert done.returncode == 0, done.stdout


MAKER = """
import sqlite3, sys
db = sqlite3.connect(sys.argv[1], timeout=20, isolation_level=None)
db.execute("CREATE TABLE IF NOT EXISTS rows(tag, n)")
db.execute("INSERT INTO rows VALUES('made', ?)", [int(sys.argv[2])])
"""


class ByHand(Case):
    def with_extra(self):
        """Three nodes; `extra` is attached to all, and has a table."""
        cluster = self.cluster(3)
        for node in cluster.nodes:
            attach(node)
        with marmot.Session(cluster[1].path("extra")) as session:
            self.writes(session, ROWS)
            self.writes(session, "INSERT INTO rows VALUES('a', 1)")
        return cluster

    def test_what_is_attached_is_replicated(self):
        """Written on one node, read and written on the others."""
        cluster = self.with_extra()
        for node in cluster.nodes:
            self.assertSees(node, [("a", 1)], "SELECT * FROM rows", "extra")
        with marmot.Session(cluster[3].path("extra")) as session:
            self.writes(session, "INSERT INTO rows VALUES('b', 2)")
        self.assertSamePages(cluster, "extra")

    def test_a_restart_finds_what_was_attached(self):
        """No flag names it; the list beside the store does."""
        cluster = self.with_extra()
        cluster[2].stop()
        with marmot.Session(cluster[1].path("extra")) as session:
            self.writes(session, "INSERT INTO rows VALUES('b', 2)")
        cluster[2].start().wait_log(r"\bready db=extra\b")
        self.assertSees(cluster[2], [(2,)], "SELECT count(*) FROM rows",
                        "extra")

    def test_one_that_is_gone_stops_no_other(self):
        """After a restart the node has the rest, says what is missing, and has
        it again when it is there; `detach` ends the wait."""
        cluster = self.with_extra()
        folder, away = cluster[2].folder / "sub", cluster[2].folder / "away"
        folder.mkdir()
        path = folder / "more.db"
        marmot.make_database(str(path), "CREATE TABLE rows(tag, n)")
        self.assertEqual(command("attach", f"more={path}",
                                 node=cluster[2]).returncode, 0)
        self.assertTrue(eventually(
            lambda: "more" in command("list", node=cluster[2]).stdout))
        cluster[2].stop()
        folder.rename(away)
        cluster[2].start().wait_log("not_attached db=more")
        cluster[2].wait_log("ready node=2")
        self.assertSees(cluster[2], [("a", 1)], "SELECT * FROM rows", "extra")
        self.assertIn("database more cannot be attached",
                      ask(cluster[2], "/health").json()["why"])
        cluster[2].stop()  # it is remembered also after another one
        cluster[2].start().wait_log("not_attached db=more")
        away.rename(folder)
        cluster[2].wait_log("ready db=more")
        cluster[2].stop()
        folder.rename(away)
        cluster[2].start().wait_log("not_attached db=more")
        cluster[2].wait_log("ready node=2")
        self.assertEqual(command("detach", "more", node=cluster[2]).returncode,
                         0)
        self.assertBecomes(lambda: ask(cluster[2], "/health").status, 200)

    def test_what_is_detached_stays_where_it_is(self):
        """The others go on without it; attached again, it catches up."""
        cluster = self.with_extra()
        self.assertSees(cluster[3], [(1,)], "SELECT count(*) FROM rows",
                        "extra")
        done = command("detach", "extra", node=cluster[3])
        self.assertEqual(done.returncode, 0, done.stdout)
        cluster[3].wait_log(r"\bdetached db=extra\b")
        self.assertFalse(os.path.exists(cluster[3].path("extra") + "-marmot"))
        self.assertEqual(os.listxattr(cluster[3].path("extra")), [])
        with marmot.Session(cluster[1].path("extra")) as session:
            self.writes(session, "INSERT INTO rows VALUES('b', 2)")
        self.assertEqual(marmot.read_plain(cluster[3].path("extra"),
                                           "SELECT count(*) FROM rows"),
                         [(1,)])
        attach(cluster[3])
        self.assertSees(cluster[3], [(2,)], "SELECT count(*) FROM rows",
                        "extra")
        self.assertEqual(glob.glob(cluster[3].path("extra") + ".before*"), [])

    def test_a_path_that_got_another_database_outlives_the_first(self):
        """Though a flag still names that one."""
        cluster = self.with_extra()
        self.writes(cluster.session(1), ROWS)
        node = cluster[3]
        self.assertSees(node, [(0,)], "SELECT count(*) FROM rows")
        for name in "main", "extra":
            node.wait_log(rf"\bready db={name}\b")
            command("detach", name, node=node)
            node.wait_log(rf"\bdetached db={name}\b")
        os.unlink(node.path())
        command("attach", f"extra={node.path()}", node=node)
        self.assertSees(node, [(1,)], "SELECT count(*) FROM rows")
        node.stop()
        self.assertTrue(eventually(
            lambda: command("drop", "main", "-yes", node=cluster[1]).returncode == 0))
        cluster[1].wait_log(r"\bdetached db=main\b")
        node.start().wait_log(r"\bready db=extra\b")
        self.assertEqual(glob.glob(node.path() + ".dropped*"), [])

    def test_the_own_log_does_where_no_other_copy_is_in_reach(self):
        """For a file that is behind, and for one that is not there."""
        cluster = self.with_extra()
        for node in cluster[2], cluster[3]:
            self.assertSees(node, [(1,)], "SELECT count(*) FROM rows", "extra")
            command("detach", "extra", node=node)
            node.wait_log(r"\bdetached db=extra\b")
        self.writes(cluster.session(1, "extra"), "INSERT INTO rows VALUES('b', 2)")
        cluster[1].stop()
        os.unlink(cluster[3].path("extra"))
        for node in cluster[2], cluster[3]:
            attach(node)
            self.assertSees(node, [(2,)], "SELECT count(*) FROM rows", "extra", 15)
            command("detach", "extra", node=node)

    def test_the_only_copy_in_reach_is_not_removed(self):
        """The leader keeps none, and the other holder has missed a commit."""
        cluster = self.cluster(3, flags=["-shards", "1"])
        for node in cluster[2], cluster[3]:
            attach(node)
        self.writes(cluster.session(3, "extra"), ROWS)
        self.assertSees(cluster[2], [], "SELECT * FROM rows", "extra")
        command("detach", "extra", node=cluster[2])
        cluster[2].wait_log(r"\bdetached db=extra\b")
        self.writes(cluster.session(3, "extra"), "INSERT INTO rows VALUES('a', 1)")
        time.sleep(2)  # nodes tell what they keep once a second
        with self.assertRaises(subprocess.TimeoutExpired):
            command("remove", 3, node=cluster[1], timeout=4)
        attach(cluster[2])
        self.assertTrue(eventually(
            lambda: len(ask(cluster[1], "/status").json()["peers"]) == 2))
        self.assertSees(cluster[2], [("a", 1)], "SELECT * FROM rows", "extra")

    def test_a_session_does_not_keep_it(self):
        """An application that has it open reads on, and writes no more."""
        cluster = self.with_extra()
        self.assertSees(cluster[3], [("a", 1)], "SELECT * FROM rows", "extra")
        with marmot.Session(cluster[3].path("extra"), busy_ms=200) as session:
            self.writes(session, "INSERT INTO rows VALUES('b', 2)")
            command("detach", "extra", node=cluster[3])
            cluster[3].wait_log(r"\bdetached db=extra\b")
            self.assertEqual(session.value("SELECT count(*) FROM rows"), 2)
            self.assertRefused(session, "INSERT INTO rows VALUES('c', 3)")
        for node in (1, 2):
            self.assertSees(cluster[node], [(2,)],
                            "SELECT count(*) FROM rows", "extra")

    def test_what_is_dropped_is_put_aside_everywhere(self):
        """Also on a node that was down, and the name is free again."""
        cluster = self.with_extra()
        for node in cluster.nodes:
            self.assertSees(node, [(1,)], "SELECT count(*) FROM rows", "extra")
        cluster[3].stop()
        done = command("drop", "extra", "-yes", node=cluster[1])
        self.assertEqual(done.returncode, 0, done.stdout)
        cluster[3].start()
        for node in cluster.nodes:
            node.wait_log(r"\bdetached db=extra\b")
            self.assertTrue(
                eventually(lambda n=node: glob.glob(n.path("extra")
                                                    + ".dropped-*")),
                node.log())
            self.assertFalse(os.path.exists(node.path("extra")))
            aside = glob.glob(node.path("extra") + ".dropped-*")[0]
            self.assertEqual(marmot.read_plain(aside, "SELECT * FROM rows"),
                             [("a", 1)])
        for node in cluster.nodes:
            attach(node)
        with marmot.Session(cluster[2].path("extra")) as session:
            self.writes(session, "CREATE TABLE other(x)")
        for node in cluster.nodes:
            self.assertSees(node, [(0,)], "SELECT count(*) FROM other",
                            "extra")

    def test_wrong_words_are_refused_and_change_nothing(self):
        """Each with a message, and the status that a program expects."""
        cluster = self.cluster(1)
        node = cluster[1]
        attach(node)
        for path, status, text in (
                ("/attach/extra?path=/tmp/other.db", 409, "is already attached"),
                ("/attach/second?path=" + node.path("extra"), 409, "already"),
                ("/attach/second?path=relative.db", 400, "must be absolute"),
                ("/attach/second?path=/nowhere/at/all.db", 400, "/nowhere"),
                ("/attach/second", 400, "path is missing"),
                ("/attach/a%20b?path=/tmp/x.db", 400, "a name"),
                ("/detach/nothing", 404, "no database"),
                ("/drop/nothing", 404, "no database"),
        ):
            answer = ask(node, path, "POST")
            self.assertEqual(answer.status, status, path)
            self.assertIn(text, answer.body.decode(), path)
        self.assertEqual(ask(node, "/detach/extra").status, 405)
        asked = command("drop", "extra", node=node)
        self.assertEqual(asked.returncode, 1)
        self.assertIn("nothing was done", asked.stdout)


class WhileItIsRead(Case):
    """Detached in the middle of a backup or a verification: those of this
    database end, those of another one go on as if nothing had happened."""

    LARGE = """CREATE TABLE rows(tag, n);
        CREATE TABLE large AS SELECT randomblob(30000000) AS x;"""

    def large(self, n=1):
        cluster = self.cluster(n, start=False)
        for name in ("main", "extra"):
            marmot.make_database(cluster[1].path(name), self.LARGE)
        cluster.start()
        for node in cluster.nodes:
            attach(node)
            node.wait_log(r"\bready db=extra\b")
        return cluster

    def backup(self, node, name):
        """One whose reader has taken the first bytes only."""
        connection = http.client.HTTPConnection("127.0.0.1", node.pane,
                                                timeout=30)
        self.addCleanup(connection.close)
        connection.request("GET", f"/backup/{name}", headers=key(node))
        response = connection.getresponse()
        self.assertEqual(response.status, 200)
        return connection, response

    def detach(self, node):
        """Returns when it is gone."""
        node.mark = node.log_path.stat().st_size
        done = command("detach", "extra", node=node)
        self.assertEqual(done.returncode, 0, done.stdout)
        node.wait_log(r"\bdetached db=extra\b")

    def test_a_backup_of_it_ends_and_another_does_not(self):
        """Also where nobody takes the bytes any more."""
        cluster = self.large()
        for _ in range(3):
            _, its = self.backup(cluster[1], "extra")
            _, other = self.backup(cluster[1], "main")
            idle, _ = self.backup(cluster[1], "extra")
            self.assertEqual(len(its.read(4096)), 4096)
            begun = other.read(4096)
            self.detach(cluster[1])
            with self.assertRaises((http.client.IncompleteRead,
                                    ConnectionError)):
                its.read()
            whole = begun + other.read()
            self.assertEqual(whole, marmot.pages(cluster[1].path()))
            self.assertEqual(
                marmot.read_plain(cluster[1].path("extra"),
                                  "PRAGMA integrity_check"), [("ok",)])
            idle.close()
            attach(cluster[1])
            cluster[1].wait_log(r"\bready db=extra\b")
        self.assertEqual(cluster[1].stop(), 0)

    def verify(self, node, name):
        return marmot.spawn(
            [marmot.MARMOT, "verify", "-json", name, "-pane",
             f"127.0.0.1:{node.pane}"], stdout=subprocess.PIPE, text=True,
            env=marmot.environment(False))

    def verified(self, process):
        """(exit status, {node: state})"""
        said, _ = process.communicate(timeout=30)
        document = json.loads(said)
        return (process.returncode,
                {one["node"]: one["state"] for one in document["nodes"]})

    def test_a_verification_of_it_ends_and_another_does_not(self):
        """On the node that lets it go and on the one that asks."""
        cluster = self.large(3)
        for turn in range(8):
            its = self.verify(cluster[1], "extra")
            other = self.verify(cluster[1], "main")
            time.sleep(0.02 * turn)
            self.detach(cluster[3])
            status, states = self.verified(other)
            self.assertEqual((status, set(states.values())), (0, {"ok"}))
            status, states = self.verified(its)
            self.assertEqual([states[1], states[2]], ["ok", "ok"])
            self.assertIn(states[3], ("ok", "absent", "busy", "failed"))
            attach(cluster[3])
            cluster[3].wait_log(r"\bready db=extra\b")
        # On a busy machine, every detach above may have interrupted the scan.
        self.assertEqual(self.verified(self.verify(cluster[1], "extra")),
                         (0, {1: "ok", 2: "ok", 3: "ok"}))
        self.assertEqual(cluster.stop(), [0, 0, 0])

    def test_it_is_detached_where_the_verification_was_asked_for(self):
        cluster = self.large(3)
        for turn in range(4):
            its = self.verify(cluster[1], "extra")
            time.sleep(0.03 * turn)
            self.detach(cluster[1])
            said, _ = its.communicate(timeout=30)
            self.assertIn(its.returncode, (0, 1))
            attach(cluster[1])
            cluster[1].wait_log(r"\bready db=extra\b")
        self.assertEqual(cluster.stop(), [0, 0, 0])


GROUP_MOST = 1024  # databases of a shard


class Refused(Case):
    """Databases that do not come into the cluster are said, with a way out."""

    def listed(self, node, name):
        """(state, why) of a database, and `marmot list`."""
        for one in ask(node, "/status").json()["databases"]:
            if one["name"] == name:
                done = command("list", node=node)
                self.assertEqual(done.returncode, 0)
                return (one["copy"]["state"], one["writing"]["locked_why"],
                        done.stdout)
        self.fail(f"no {name}")

    def test_one_more_than_a_shard_has_room_for(self):
        cluster = self.cluster(1, databases=(), start=False)
        node = cluster[1]
        folder = node.folder / "dbs"
        folder.mkdir()
        marmot.make_database(str(folder / "d0"), "CREATE TABLE t(a)")
        content = (folder / "d0").read_bytes()
        for i in range(1, GROUP_MOST):
            (folder / f"d{i}").write_bytes(content)
        node.start("-db-dir", folder, "-shards", "1")
        node.wait_ready(120)
        self.assertNotIn("not_enrolled", node.log())
        (folder / "more").write_bytes(content)
        said = node.wait_log("W not_attached path=.*/more .*", 30).group()
        self.assertIn("shard 0 has 1024 databases", said)
        self.assertIn("marmot shards 2", said)
        said = command("status", node=node).stdout
        self.assertIn("more is not replicated: shard 0 has 1024", said)
        self.assertIn("some new databases are refused", said)
        with marmot.Session(str(folder / "more")) as session:
            self.assertRefused(session, "INSERT INTO t VALUES(1)",
                               "SQLITE_READONLY")
        # Room is made: it comes in by itself.
        done = command("drop", "-yes", "d7", node=node)
        self.assertEqual(done.returncode, 0, done.stdout)
        node.wait_log(r"\bready db=more\b", 30)
        self.assertEqual(self.listed(node, "more")[0], "ready")
        self.assertEqual(node.stop(60), 0)

    def test_what_only_a_replica_has(self):
        cluster = self.cluster(1, replicas=1, start=False)
        marmot.make_database(cluster[2].path(), ROWS)
        for node in cluster.nodes:
            node.start()
        cluster[2].wait_log("E not_enrolled db=main .*Import it on a voter", 30)
        state, why, _ = self.listed(cluster[2], "main")
        self.assertEqual(state, "not-enrolled")
        self.assertIn("a replica cannot import it", why)


class Folder(Case):
    def folders(self, n=3, **options):
        """Nodes that keep a folder each, and nothing else."""
        cluster = self.cluster(n, databases=(), start=False, **options)
        for node in cluster.nodes:
            (node.folder / "dbs").mkdir()
            node.start("-db-dir", node.folder / "dbs")
        for node in cluster.nodes:
            node.wait_ready()
        return cluster

    @staticmethod
    def path(node, name):
        return str(node.folder / "dbs" / name)

    def comes(self, node, name, expected, statement):
        def check():
            try:
                return marmot.read_plain(self.path(node, name),
                                         statement) == expected
            except Exception:  # not there yet
                return False

        self.assertTrue(eventually(check), f"node {node.id}: {name}")

    def test_a_new_file_is_everywhere(self):
        """Made by a program that knows nothing of it; then written elsewhere."""
        cluster = self.folders()
        marmot.make_database(self.path(cluster[1], "shop.db"), ROWS,
                             journal="delete")
        for node in cluster.nodes:
            self.comes(node, "shop.db", [(0,)], "SELECT count(*) FROM rows")
        with marmot.Session(self.path(cluster[2], "shop.db")) as session:
            self.writes(session, "INSERT INTO rows VALUES('x', 1)")
        for node in cluster.nodes:
            self.comes(node, "shop.db", [("x", 1)], "SELECT * FROM rows")

    def test_all_hosts_make_the_same_database_at_once(self):
        """As an application does that was installed on all of them. The library
        tells the node before there is a file: each row is replicated."""
        cluster = self.folders()
        for name in "one.db", "two.db", "three.db":
            writers = [marmot.spawn(
                [marmot.PYTHON, "-c", MAKER, self.path(node, name), node.id],
                env=marmot.environment(True), stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT, text=True) for node in cluster.nodes]
            for writer in writers:
                self.assertEqual(writer.communicate(timeout=60)[0], "")
            for node in cluster.nodes:
                self.comes(node, name, [(1,), (2,), (3,)],
                           "SELECT n FROM rows ORDER BY n")
        for node in cluster.nodes:
            self.assertNotIn(" E ", node.log())

    def lone_writers(self, node, names):
        """One a database, all at once; how many rows each has written."""
        writers = {name: marmot.spawn(
            [marmot.PYTHON, "-c", LONE_WRITER, self.path(node, name)],
            env=marmot.environment(True), stdout=subprocess.PIPE, text=True)
            for name in names}
        rows = {}
        for name, writer in writers.items():
            out, _ = writer.communicate(timeout=marmot.DEADLINE)
            rows[name], *said = out.strip().split("|")
            self.assertEqual(said, [], name)
        return {name: int(count) for name, count in rows.items()}

    def test_who_makes_a_file_does_not_notice_that_it_is_found(self):
        """All its transactions are replicated, and none is refused."""
        cluster = self.folders()
        written = self.lone_writers(cluster[1], [f"{n}.db" for n in range(4)])
        for name, rows in written.items():
            for node in cluster.nodes:
                self.comes(node, name, [(rows, rows - 1)],
                           "SELECT count(*), max(n) FROM rows")

    def test_a_writer_waits_while_the_cluster_gets_the_database(self):
        """Others need a second for the image, and SQLite does not wait with a
        transaction that has read."""
        cluster = self.folders(flags=("-image-rate", str(4 << 20)))
        path = self.path(cluster[1], "big.db")
        marmot.make_database(path, f"{ROWS}; CREATE TABLE big(b); "
                             "INSERT INTO big VALUES(randomblob(6000000))",
                             journal="delete")
        written = self.lone_writers(cluster[1], ["big.db"])
        for node in cluster.nodes:
            self.comes(node, "big.db", [(written["big.db"],)],
                       "SELECT count(*) FROM rows")

    def test_a_file_that_is_never_at_rest_is_named(self):
        """And replicated once the program has let go of it."""
        cluster = self.folders()
        path = self.path(cluster[1], "busy.db")
        with marmot.Session(path, preload=False) as session:
            session.sql("PRAGMA locking_mode=EXCLUSIVE")
            session.script(f"{ROWS}; INSERT INTO rows VALUES('x', 1)")
            cluster[1].wait_log(r"W not_attached db=busy\.db .*needs a pause")
            health = ask(cluster[1], "/health")
            self.assertEqual(health.status, 503)
            self.assertIn(b"busy.db", health.body)
        self.assertTrue(eventually(
            lambda: ask(cluster[1], "/health").status == 200))
        for node in cluster.nodes:
            self.comes(node, "busy.db", [("x", 1)], "SELECT * FROM rows")

    def test_what_is_no_database_is_left_alone(self):
        """Files beside, names that cannot be, an empty file."""
        cluster = self.folders(1)
        for name in ("notes.txt", "empty.db", "a b.db", "x.db-journal"):
            with open(self.path(cluster[1], name), "w") as file:
                file.write("" if name == "empty.db" else "text" * 100)
        marmot.make_database(self.path(cluster[1], "real.db"), ROWS)
        cluster[1].wait_log(r"\bready db=real\.db\b")
        self.assertEqual(
            [d["name"] for d in ask(cluster[1], "/status").json()["databases"]],
            ["real.db"])

    def test_a_restart_has_them_all(self):
        """Those that were found, and one that another node brought meanwhile."""
        cluster = self.folders()
        marmot.make_database(self.path(cluster[1], "one.db"), ROWS)
        for node in cluster.nodes:
            self.comes(node, "one.db", [(0,)], "SELECT count(*) FROM rows")
        cluster[3].stop()
        marmot.make_database(self.path(cluster[2], "two.db"), ROWS)
        self.comes(cluster[1], "two.db", [(0,)], "SELECT count(*) FROM rows")
        cluster[3].start("-db-dir", cluster[3].folder / "dbs")
        for name in ("one.db", "two.db"):
            self.comes(cluster[3], name, [(0,)], "SELECT count(*) FROM rows")

    def test_what_happens_around_a_file_costs_it_no_locks(self):
        """A rename, a new file, an attach that is refused, links: a program
        without the library can still neither write nor remove the -wal."""
        cluster = self.folders(1)
        node, path = cluster[1], self.path(cluster[1], "app.db")
        marmot.make_database(path, ROWS)
        node.wait_log(r"\bready db=app\.db\b")
        locks = self.locks(node, path)
        self.assertTrue(locks)
        command("rename", "app.db", "store.db", node=node)
        marmot.make_database(self.path(node, "new.db"), ROWS)
        node.wait_log(r"\bready db=new\.db\b")
        self.assertEqual(self.locks(node, path), locks, "a rename and a new file")
        refused = command("attach", f"other={path}", node=node)
        self.assertIn("is database store.db already", refused.stdout)
        os.symlink("app.db", self.path(node, "link.db"))
        os.link(path, self.path(node, "second.db"))
        refused = command("attach", f"other={self.path(node, 'second.db')}",
                          node=node)
        self.assertIn("already in use by this node", refused.stdout)
        marmot.make_database(self.path(node, "last.db"), ROWS)
        node.wait_log(r"\bready db=last\.db\b")
        self.assertEqual(self.locks(node, path), locks, "links")
        self.assertNotIn("not_attached", node.log())
        marmot.cli(path, "SELECT * FROM rows", preload=False)
        self.assertTrue(os.path.exists(path + "-wal"))

    @staticmethod
    def locks(node, path):
        """The node's locks on a file: kind, first and last byte. Not from
        /proc/locks, which repeats and skips lines while others lock."""
        found = set()
        process = pathlib.Path(f"/proc/{node.process.pid}")
        for descriptor in (process / "fd").iterdir():
            with contextlib.suppress(FileNotFoundError):
                if descriptor.samefile(path):
                    found.update(re.findall(
                        r"OFDLCK +ADVISORY +(\w+) .* (\d+) (\w+)$",
                        (process / "fdinfo" / descriptor.name).read_text(), re.M))
        return found
