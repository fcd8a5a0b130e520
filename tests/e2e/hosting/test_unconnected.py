"""A host whose application uses a separate file at a replicated path is unhealthy."""

import os
import shutil
import unittest

import marmot
from case import Case

import pane
from archive import ArchiveCase


@unittest.skipUnless(os.geteuid() == 0, "needs root")
class Unconnected(Case):
    def start(self, *names, unconnected="parked"):
        """Node 2 sees self.own at the path where node 1 has its databases."""
        self.first, self.node = self.cluster(2, start=False, databases=()).nodes
        self.data = self.first.folder / "data"
        self.own, parked = self.node.folder / "own", self.node.folder / "parked"
        for directory in self.data, self.own, parked:
            directory.mkdir()
        for name in names:
            marmot.make_database(str(self.data / name), "CREATE TABLE t(a)")
        self.first.start("-db-dir", self.data)
        host = "unshare", "-m", "sh", "-c", f'mount --bind {self.own} {self.data} && exec "$@"', "-"
        flags = "-db-dir", parked, "-unconnected-dir", f"{self.node.folder}/{unconnected}/"
        self.node.start_command([*host, *self.node.command(*flags)]).wait_ready()
        self.assertBecomes(lambda: all((parked / name).exists() for name in names), True)
        self.assertBecomes(self.codes, [200, 200])

    def codes(self):
        return [pane.ask(self.node, f"/health{query}").status for query in ("", "?check=reads")]

    def assertNotConnected(self, name):
        def says():
            health = pane.ask(self.node, "/health?age=0").json()
            return health["status"] == "not-connected" and f"{self.data}/{name} " in health["why"]

        self.assertBecomes(says, True)
        self.assertEqual(self.codes(), [503, 503])

    def test_the_condition_lasts_until_the_other_host_gives_up_the_path(self):
        self.start("shop.db")
        (self.own / "shop.db").touch()
        self.assertNotConnected("shop.db")
        said = pane.command("status", node=self.node).stdout
        self.assertRegex(said, r"(?s)^unhealthy: .*Run marmot connect")
        self.assertBecomes(lambda: pane.ask(self.first, "/health").status, 200)
        self.first.stop()
        self.first.start("-db-dir", self.data, "-unconnected-dir", self.data).wait_ready()
        self.assertBecomes(self.codes, [200, 200])

    def test_a_host_with_a_connected_directory_reports_a_separate_file(self):
        self.start("shop.db", unconnected="unused")
        (self.own / "shop.db").touch()
        self.assertNotConnected("shop.db")

    def test_each_of_many_databases_is_checked(self):
        names = [f"{n}.db" for n in range(65)]
        self.start(*names)
        ready = self.node.log()
        names.sort(key=lambda name: ready.index(f"db={name} "))
        for name in names[0], names[-1]:
            (self.own / name).touch()
            self.assertNotConnected(name)
            (self.own / name).unlink()
            self.assertBecomes(self.codes, [200, 200])


class AfterRecovery(ArchiveCase):
    def test_the_archive_knows_the_connected_paths(self):
        srv, parked = self.folder / "srv", self.folder / "parked"
        paths = srv / "shop.db", srv / "wiki/wiki.db"
        flags = "-archive", self.url, "-unconnected-dir", parked
        old, new = (self.cluster(1, start=False, databases=(), flags=flags)[1] for _ in "ab")
        for directory in parked, srv, srv / "wiki":
            directory.mkdir()
        for path in paths:
            marmot.make_database(str(path), "CREATE TABLE t(a)")
        old.start("-db-path", f"shop.db={paths[0]}", "-db-dir", srv / "wiki").wait_ready()
        for path in paths:
            self.archived(old, path.name)
        old.kill()
        shutil.rmtree(srv)
        (srv / "wiki").mkdir(parents=True)
        new.start("-db-dir", parked, "-archive-restore").wait_ready()
        for path in paths:
            self.assertBecomes(lambda: pane.ask(new, "/health").status, 200)
            path.touch()
            self.assertBecomes(lambda: pane.ask(new, "/health").json()["status"], "not-connected")
            self.assertIn(str(path), pane.ask(new, "/health").json()["why"])
            path.unlink()
