"""Mistakes with the directories of change events, archives and backups."""

import json
import os
import shutil

import lines
import marmot
from case import Case
from marmot import eventually
from receivers import PROGRAM, STRICT

from pane import command

HANGING_REALPATH = """
#include <dlfcn.h>
#include <string.h>
#include <unistd.h>
char *realpath(const char *path, char *out) {
    char *(*next)(const char *, char *) = dlsym(RTLD_NEXT, "realpath");
    while (strstr(path, "hung-share")) pause();
    return next(path, out);
}
"""


def truncate(changes):
    for file in changes.glob("*/*.jsonl"):
        os.truncate(file, 0)


def rotate(changes):
    for file in list(changes.glob("*/*.jsonl")):
        file.rename(f"{file}.1")
        file.touch()


def move_away(changes):
    changes.rename(f"{changes}.old")


class Events(lines.LinesCase):
    def events(self, node):
        done = command("changes", "main", "-after", "0", node=node)
        if done.returncode != 0:
            return None
        return [json.loads(line)["op"] for line in done.stdout.splitlines()]

    def test_damaged_files_become_a_gap_and_events_continue(self):
        cluster = self.cluster(1, start=False)
        program, out = cluster.folder / "program.py", cluster.folder / "out"
        program.write_text(PROGRAM)
        out.touch()
        node = self.start(
            cluster[1],
            *("-publish", f"exec:{marmot.PYTHON} {program} {out}"),
            *("-changes-skip", "main.t.password"),
        ).wait_ready()
        session = cluster.session(1, busy_ms=20000)
        session.sql("CREATE TABLE t(a, password)")
        session.sql("ALTER TABLE t RENAME password TO renamed")
        self.assertBecomes(lambda: self.events(node), ["schema", "schema"])
        for damage in truncate, move_away, rotate:
            damage(node.folder / "changes")
            self.assertBecomes(lambda: self.events(node), ["gap"])
            session.sql("INSERT INTO t VALUES(?, 'secret')", damage.__name__)
            self.assertBecomes(lambda: self.events(node), ["gap", "c"])
            self.assertEqual(lines.read(node)[-1]["after"], {"a": damage.__name__})
        self.assertTrue(eventually(lambda: "rotate" in out.read_text()))
        truncate(node.folder / "changes")
        session.sql("INSERT INTO t VALUES('last', 'secret')")
        self.assertTrue(eventually(lambda: "last" in out.read_text()))
        self.assertEqual(self.events(node), ["gap", "c"])

    def test_a_file_deleted_between_others_becomes_a_gap(self):
        self.damage_the_middle_file(os.unlink)

    def test_a_file_truncated_in_a_line_becomes_a_gap(self):
        self.damage_the_middle_file(lambda file: os.truncate(file, 1000))

    def damage_the_middle_file(self, damage):
        cluster = self.cluster(1, start=False)
        node = self.start(cluster[1], "-changes-keep", 1 << 20).wait_ready()
        with marmot.Session(node.path(), busy_ms=20000) as session:
            session.sql("CREATE TABLE t(a)")
            for _ in range(2):  # Each row fills a file.
                session.sql("INSERT INTO t VALUES(hex(zeroblob(140000)))")
            session.sql("INSERT INTO t VALUES('last')")
        self.assertBecomes(lambda: self.events(node), ["schema", "c", "c", "c"])
        node.stop()
        _, middle, _ = sorted(node.folder.glob("changes/main/*.jsonl"))
        damage(middle)

        program, flags = cluster.folder / "program.py", []
        program.write_text(STRICT + PROGRAM)
        plain, strict = cluster.folder / "exec", cluster.folder / "debezium+exec"
        for out in plain, strict:
            out.touch()
            flags += ["-publish", f"{out.name}:{marmot.PYTHON} {program} {out}"]
        self.start(node, *flags).wait_ready()
        for out in plain, strict:
            self.assertTrue(eventually(lambda o=out: "last" in o.read_text()))
        self.assertIn('"since":2,"txid":3,', plain.read_text())
        self.assertNotIn('"gap"', strict.read_text())
        node.wait_log("gap 2-3")
        node.wait_log("changes_lost db=main .* after=2 upto=3")
        self.assertEqual(self.events(node), ["schema", "c", "gap", "c"])

    def test_two_nodes_cannot_share_a_directory(self):
        first, second = (self.cluster(1, start=False)[1] for _ in range(2))
        self.start(first).wait_ready()
        second.start("-changes", first.folder / "changes")
        self.assertExits(second, "another node is using it")


class DroppedEvents(lines.LinesCase):
    """The receiver accepts nothing until its output file exists."""

    def prepare(self, size):
        cluster = self.cluster(size, databases=(), start=False)
        self.program, self.out = cluster.folder / "program.py", cluster.folder / "out"
        wait = "while not os.path.exists(sys.argv[1]): time.sleep(0.1)\n"
        self.program.write_text("import os, sys, time\n" + wait + PROGRAM)
        return cluster

    def run_node(self, node):
        (node.folder / "dbs").mkdir(exist_ok=True)
        return self.start(
            node,
            *("-db-dir", node.folder / "dbs"),
            *("-publish", f"exec:{marmot.PYTHON} {self.program} {self.out}"),
        )

    def create(self, node, *values):
        with marmot.Session(node.folder / "dbs/a.db", busy_ms=20000) as session:
            session.sql("CREATE TABLE IF NOT EXISTS t(a)")
            for value in values:
                session.sql("INSERT INTO t VALUES(?)", value)

    def drop(self, node):
        self.assertEqual(command("drop", "-yes", "a.db", node=node).returncode, 0)
        self.assertBecomes((node.folder / "dbs/a.db").exists, False)

    def assertReceives(self, expected):
        def values():
            events = map(json.loads, self.out.read_text().split("\n")[:-1])
            rows = (event["after"]["a"] for event in events if event["op"] == "c")
            return list(dict.fromkeys(rows))

        self.out.touch()
        eventually(lambda: expected[-1] in values(), 90)
        self.assertEqual(values(), expected)

    def test_dropped_and_replaced_databases_are_delivered_after_a_crash(self):
        node = self.run_node(self.prepare(1)[1]).wait_ready()
        self.create(node, 1, 2)
        self.drop(node)
        self.create(node, 3)
        other = node.folder / "other.db"
        marmot.make_database(other, "CREATE TABLE t(a)")
        move = [marmot.MARMOT, "run", "--", "mv", other, node.folder / "dbs/a.db"]
        self.assertEqual(marmot.run(move).returncode, 0)
        self.create(node, 4)
        node.kill()
        self.run_node(node).wait_ready()
        self.assertReceives([1, 2, 3, 4])
        self.assertBecomes(lambda: os.listdir(node.folder / "changes/.undelivered"), [])

    def test_a_node_that_missed_the_database_waits_for_its_peers(self):
        cluster = self.prepare(3)
        for node in [self.run_node(cluster[i]) for i in (1, 2, 3)]:
            node.wait_ready()
        cluster[1].stop()
        self.create(cluster[2], 1, 2)
        self.drop(cluster[2])
        self.run_node(cluster[1]).wait_ready()
        self.create(cluster[2], 3)
        self.assertReceives([1, 2, 3])


class Directories(Case):
    def setUp(self):
        self.node = self.cluster(1, databases=(), start=False)[1]
        self.dbs = self.node.folder / "dbs"
        self.dbs.mkdir()

    def expect(self, status, *words):
        done = command(*words, node=self.node)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def start_with(self, *names):
        self.node.start("-db-dir", self.dbs).wait_ready()
        for name in names:
            source = self.node.folder / f"{name}.db"
            marmot.make_database(source, f"CREATE TABLE {name}(x)")
            self.expect(0, "import", source)

    def test_unusable_directories_are_refused(self):
        link = self.node.folder / "link"
        link.symlink_to(self.dbs)
        for flag, value, message in (
            ("-archive", link, "is also -db-dir"),
            ("-archive", f"file://{self.dbs}/.", "is also -db-dir"),
            ("-changes", f"{self.dbs}/", "is also -db-dir"),
            ("-archive", self.dbs, "is also -db-dir"),
            ("-archive", "s3:bucket", "write s3://"),
        ):
            self.node.start("-db-dir", self.dbs, flag, value)
            self.assertExits(self.node, message, status=2)

    def test_a_node_starts_while_the_path_of_its_archive_hangs(self):
        source, library = self.node.folder / "hang.c", self.node.folder / "hang.so"
        source.write_text(HANGING_REALPATH)
        flags = "-D_GNU_SOURCE", "-shared", "-fPIC"
        built = marmot.run(["cc", *flags, "-o", library, source])
        self.assertEqual(built.returncode, 0, built.stdout)
        self.node.env = {"LD_PRELOAD": library}
        share = self.node.folder / "hung-share"
        self.node.start("-db-dir", self.dbs, "-archive", share).wait_ready()

    def test_backups_with_a_wrong_target_or_flag(self):
        self.start_with("a")
        self.expect(2, "backup", "a.db", self.dbs / "copy.db", "-at", "1 hour ago")
        self.expect(1, "backup", "a.db", self.dbs / "a.db-journal")
        said = self.expect(0, "backup", "a.db", self.dbs / "copy.db")
        self.assertIn("is in -db-dir", said)

    def test_backup_all_warns_of_databases_that_the_node_does_not_host(self):
        self.start_with("a", "b")
        said = self.expect(0, "backup", "-all", self.node.folder / "both")
        self.assertNotIn("warning", said)
        self.node.stop()
        self.node.start("-db-path", f"a.db={self.dbs}/a.db").wait_log("ready db=a.db")
        self.node.wait_ready()
        said = self.expect(0, "backup", "-all", self.node.folder / "one")
        self.assertIn("only 1 of the cluster's 2", said)

    def test_restore_all_refuses_a_name_that_has_moved_to_another_file(self):
        self.start_with("a", "b")
        both, one = self.node.folder / "both", self.node.folder / "one"
        self.expect(0, "backup", "-all", both)
        shutil.copytree(both, one, ignore=shutil.ignore_patterns("b.db*"))
        self.expect(0, "rename", "a.db", "old")
        self.expect(0, "rename", "b.db", "a.db")
        self.assertIn("now belongs to", self.expect(1, "restore", "-all", one))
        self.expect(0, "drop", "-yes", "old")
        self.assertBecomes((self.dbs / "a.db").exists, False)
        self.assertIn("now belongs to", self.expect(1, "restore", "-all", both))
        self.assertSees(self.node, [("b",)], "SELECT name FROM sqlite_master", "dbs/b")
