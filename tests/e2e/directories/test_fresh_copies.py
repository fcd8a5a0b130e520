"""A program opens a name directly after another host has copied a database there."""

import signal

import marmot
import tenants
from file_calls import DirectoryCase, plain_file
from proxy import Network


class FreshCopies(DirectoryCase):
    def setUp(self):
        flags = ["-shards", 2]
        self.nodes = self.cluster(3, databases=(), flags=flags, start=False)
        self.network = Network(self.nodes.nodes)
        self.addCleanup(self.network.close)
        for node in self.nodes.nodes:
            tenants.use_folder(node)
            self.path("s", node.id).mkdir()
        self.nodes.start()
        self.program("build('a.db', 5).close()")
        self.assertRows("a.db", 5)
        plain_file(self.path("../template"), 7)

    def test_a_writer_on_another_host_adds_to_the_copied_rows(self):
        self.network.set("far", self.network.links(1), latency=0.02)
        self.program('crash("../wal", "wal")')
        for name, rows, copy in (
            ("b.db", 5, "shutil.copy('a.db', 'b.db')"),
            ("s/c.db", 7, "os.system('install ../template s/c.db')"),
            ("a.db", 7, "os.system('rm a.db; cp ../template a.db')"),
            ("wal", 300, "os.system('cp ../wal-wal ../wal .')"),
        ):
            with self.subTest(copy):
                self.program(f"{copy}; build('{self.path(name, 2)}', 1).close()")
                self.assertRows(name, rows + 1)

    def test_a_writer_on_another_host_waits_while_a_large_copy_is_scanned(self):
        large = "CREATE TABLE t(a); INSERT INTO t VALUES(zeroblob(50000000))"
        marmot.make_database(
            str(self.path("../large")), f"PRAGMA page_size = 512; {large}"
        )
        there = self.path("s/b.db", 2)
        self.program(f"shutil.copy('../large', 's/b.db'); build('{there}', 1).close()")
        self.assertRows("s/b.db", 2)

    def test_the_name_is_locked_during_a_long_import(self):
        self.program(f"""
crash("../wal", "wal")
with open("b.db-wal", "wb") as log, open("../wal-wal", "rb") as source:
    shutil.copy("../wal", "b.db")
    try:
        sqlite3.connect("{self.path("b.db", 2)}", timeout=0).execute("CREATE TABLE t(a)")
        sys.exit("the database was created")
    except sqlite3.OperationalError as error:
        assert "locked" in str(error), error
    log.write(source.read())""")
        self.assertRows("b.db", 300)

    def test_an_unfinished_copy_is_saved_and_never_imported(self):
        self.network.set("far", self.network.links(1), latency=0.02)
        first_page = self.path("../template").read_bytes()[:4096]
        names = [f"{i}.db" for i in range(4)]
        for name in names:
            self.path(name, 3).write_bytes(first_page)
            self.program(f"build('{name}', 1).close()")
        for name in names:
            self.assertRows(name, 1)
            self.assertTrue(list(self.path("", 3).glob(f"{name}.before-marmot-*")))

    def test_another_kind_of_file_or_a_silent_voter_does_not_block_a_name(self):
        self.path("b.db", 3).write_text("notes")
        self.program("build('b.db', 1).close()")
        self.nodes[3].process.send_signal(signal.SIGSTOP)
        try:
            self.program("build('c.db', 1).close()")
        finally:
            self.nodes[3].process.send_signal(signal.SIGCONT)
        self.assertRows("c.db", 1)
