"""What a node creates after the loss of a directory is claimed from the start."""

import os
import time

import marmot
from case import Case
from file_calls import DirectoryCase


def first_listing(directory, name=""):
    """Lists the directory as soon as `name` exists in it."""
    deadline = time.monotonic() + 40
    while not (directory / name).exists():
        assert time.monotonic() < deadline, f"{directory / name} did not appear"
        time.sleep(0.0005)
    return set(os.listdir(directory))


class DbDir(DirectoryCase):
    def assert_recreated_with_its_claim(self):
        top = self.path("")
        mode, beside = top.stat().st_mode, set(os.listdir(top.parent))
        top.rename(self.nodes.folder / "away")
        self.assertLessEqual({".marmot-claim", ".marmot-rules"}, first_listing(top))
        self.assertEqual(top.stat().st_mode, mode)
        self.assertEqual(set(os.listdir(top.parent)), beside)
        first_listing(top, "a.db")
        self.program("build('a.db', 1).close()")
        self.assertRows("a.db", 6)

    def test_the_node_creates_the_directory_with_its_claim(self):
        self.start()
        self.assert_recreated_with_its_claim()

    def test_a_node_with_the_library_creates_the_directory_with_its_claim(self):
        self.start()
        node = self.nodes[1]
        node.stop()
        node.env = {"LD_PRELOAD": marmot.PRELOAD}
        node.start().wait_log(r"\bready db=a\.db")
        self.assert_recreated_with_its_claim()


class DbPath(Case):
    def start(self):
        self.nodes = self.cluster(3, databases=(), start=False)
        for node in self.nodes.nodes:
            self.file(node).parent.mkdir()
            node.start("-db-path", f"main={self.file(node)}")
        for node in self.nodes.nodes:
            node.wait_ready()
        return self.nodes[1]

    def file(self, node):
        return self.nodes.folder / f"data{node.id}" / "a.db"

    def sql(self, node, statement):
        with marmot.Session(str(self.file(node)), busy_ms=30000) as session:
            session.sql(statement)

    def empty_directory(self, node):
        top = self.file(node).parent
        top.rename(top.with_name("away"))
        top.mkdir()
        return top

    def test_the_socket_returns_before_the_database(self):
        node = self.start()
        self.sql(node, "CREATE TABLE t(a)")
        for i in range(3):
            top = self.file(node).parent
            top.rename(top.with_name(f"away{i}"))
            time.sleep(1 + i / 10)
            top.mkdir()
            self.assertIn("a.db-marmot", first_listing(top, "a.db"))
            self.sql(node, "INSERT INTO t VALUES(1)")
        other = self.file(self.nodes[2])
        self.assertBecomes(
            lambda: marmot.read_plain(other, "SELECT sum(a) FROM t"), [(3,)]
        )

    def test_the_socket_returns_before_the_first_content(self):
        node = self.start()
        with marmot.Session(str(self.file(self.nodes[2])), busy_ms=30000) as session:
            session.sql("BEGIN")
            session.sql("CREATE TABLE t(a)")
            top = self.empty_directory(node)
            session.sql("COMMIT")
            self.assertIn("a.db-marmot", first_listing(top, "a.db"))

    def test_a_stopping_node_claims_the_file_that_it_restores(self):
        node = self.start()
        self.sql(node, "CREATE TABLE t(a)")
        self.sql(node, "INSERT INTO t VALUES(1)")
        top = self.empty_directory(node)
        node.stop()
        self.assertLessEqual({"a.db", "a.db-marmot"}, set(os.listdir(top)))
