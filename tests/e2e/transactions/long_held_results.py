"""Group commit holds the results of each C function that returns data."""

import pathlib
import signal
from unittest import mock

import marmot
from group_commit import ChainCase

CHILD = pathlib.Path(__file__).with_name("child_c_api.py")
READS = ("exec_callback", "get_table", "blob_open")


class HeldResults(ChainCase):
    library = None

    def chain_with_cached_page(self):
        """The write returns at once and leaves the uncommitted page cached."""
        with mock.patch.object(marmot, "CHILD", CHILD):
            self.chain(env={"CHILD_LIBRARY": self.library})
        self.second.sql("UPDATE rows SET n = 2")

    def assertLost(self, command, **arguments):
        self.second.send(command, **arguments)
        self.lose_first()
        self.assertRaisesRegex(marmot.SqlError, "INTERRUPT", self.second.receive)
        self.assertWhole(self.nodes, {("other", 1)})

    def test_exec_with_a_callback(self):
        self.chain_with_cached_page()
        self.assertLost("exec_callback")

    def test_get_table(self):
        self.chain_with_cached_page()
        self.assertLost("get_table")

    def test_blob_open(self):
        self.chain_with_cached_page()
        self.assertLost("blob_open")

    def test_exec_stops_although_an_authorizer_denies_queries(self):
        self.chain_with_cached_page()
        self.second.call("deny_queries")
        self.assertLost("sql", sql="INSERT INTO rows(rowid) VALUES(1);"
                                   "INSERT INTO rows VALUES('second', 3)")

    def test_the_results_arrive_when_the_first_commits(self):
        self.chain_with_cached_page()
        self.signal_others(signal.SIGCONT)
        self.first.receive()
        for read in READS:
            self.assertEqual(self.second.call(read), [b"first"])
        self.second.sql("COMMIT")
        self.assertWhole(self.nodes, {("first", 2)})

    def test_misuse_gives_the_codes_of_sqlite(self):
        path = self.rows_cluster(1)[1].path()
        with mock.patch.object(marmot, "CHILD", CHILD), \
                marmot.Session(path) as preloaded, \
                marmot.Session(path, preload=False) as plain:
            self.assertEqual(preloaded.call("misuse"), plain.call("misuse"))


class HeldResultsThroughDlsym(HeldResults):
    library = "libsqlite3.so.0"
