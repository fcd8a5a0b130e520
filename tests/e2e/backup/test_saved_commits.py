"""A saved copy that may hold commits that the cluster lacks is reported, and kept."""

import os

import marmot
import tenants
from case import ROWS, Case

import pane

LACKS = "may hold commits that the cluster lacks"
TAGS = "SELECT tag FROM rows"


def warnings(node):
    return pane.status(node)["health"]["warnings"]


def reported(node):
    return [text for text in warnings(node) if LACKS in text]


class SavedCommits(Case):
    def setUp(self):
        flags = ["-saved-keep", "1s"]
        self.hosts = self.cluster(3, databases=(), flags=flags, start=False)
        for node in self.hosts.nodes:
            tenants.use_folder(node).start()
        self.node = self.hosts[1].wait_ready()
        self.directory = tenants.folder(self.node)

    def create(self, name):
        path = tenants.path(self.node, name)
        with marmot.Session(path, busy_ms=30000) as session:
            session.script(f"{ROWS}; INSERT INTO rows VALUES('cluster', 1)")
        self.node.wait_log(f"ready db={name}.db .*txid=[1-9]")
        return path

    @staticmethod
    def write_without_marmot(path):
        with marmot.Session(path, preload=False) as session:
            session.sql("INSERT INTO rows VALUES('local', 1)")

    def wait_for_expiry(self):
        other = self.directory / "other.db.before-marmot-20231114-221320"
        marmot.make_database(draft := self.directory.parent / "draft", "CREATE TABLE t(a)")
        draft.rename(other)
        self.assertBecomes(other.exists, False)

    def test_commits_from_an_outage_are_reported_until_the_copy_is_moved(self):
        path = self.create("app")
        self.node.stop()
        self.write_without_marmot(path)
        self.node.start().wait_ready()
        (saved,) = self.directory.glob("app.db.before-marmot-*[0-9]")
        self.node.stop()
        self.node.start().wait_ready()
        self.wait_for_expiry()
        (warning,) = reported(self.node)
        self.assertIn(str(saved), warning)
        self.assertIn(LACKS, pane.command("status", node=self.node).stdout)
        self.assertNotRegex(str(warnings(self.node)) + self.node.log(whole=True), r"\bdelete\b")
        self.assertEqual(marmot.read_plain(saved, TAGS), [("cluster",), ("local",)])
        saved.rename(self.node.folder / "elsewhere.db")
        self.assertEqual(reported(self.node), [])

    def test_a_file_that_a_program_puts_at_the_path_is_reported(self):
        path, other = self.create("app"), self.node.folder / "other.db"
        marmot.make_database(other, f"{ROWS}; INSERT INTO rows VALUES('local', 1)")
        os.rename(other, path)
        self.assertBecomes(lambda: len(reported(self.node)), 1)
        self.wait_for_expiry()
        (saved,) = self.directory.glob("app.db.before-marmot-*[0-9]")
        self.assertEqual(marmot.read_plain(saved, TAGS), [("local",)])

    @marmot.expensive
    def test_many_copies_are_summarized_and_all_kept(self):
        paths = [self.create(f"t{number}") for number in range(17)]
        self.node.stop()
        for path in paths:
            self.write_without_marmot(path)
        self.node.start().wait_ready()
        self.wait_for_expiry()
        self.assertEqual(len(list(self.directory.glob("t*.before-marmot-*[0-9]"))), 17)
        self.assertEqual(len(reported(self.node)), 17)
        for flags, lines in ((), 1), (("-all",), 17):
            shown = pane.command("status", *flags, node=self.node).stdout
            self.assertEqual(shown.count("warning: COMMITS NOT REPLICATED"), lines)


@marmot.expensive
class FirstContact(Case):
    def saved_and_reported(self, tag):
        """Node 3 joins with a file that has a row with this tag."""
        hosts = self.cluster(3, flags=["-accept-cluster-copy"], start=False)
        insert = f"{ROWS}; INSERT INTO rows VALUES('%s', 1)"
        marmot.make_database(hosts[1].path(), insert % "cluster")
        marmot.make_database(hosts[3].path(), insert % tag + "; VACUUM")
        for node in hosts.nodes[:2]:
            node.start()
        hosts[2].wait_log("ready db=main")
        hosts[3].start().wait_log("image_installed .*aside=/")
        return len(reported(hosts[3]))

    def test_a_file_with_the_same_rows_is_not_reported(self):
        self.assertEqual(self.saved_and_reported("cluster"), 0)

    def test_a_file_with_other_rows_is_reported(self):
        self.assertEqual(self.saved_and_reported("local"), 1)
