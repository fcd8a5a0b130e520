"""A database with mode 600, under a node that has a user of its own."""

import os
import unittest

import marmot
from case import ROWS
from service_user import GROUP, OTHER, WEB, ServiceUserCase, as_user

INSERT = "INSERT INTO rows VALUES('x', 1)"


class Private(ServiceUserCase):
    def sql(self, user, path, statement):
        library = f"LD_PRELOAD={self.hosts.folder}/libmarmot-preload.so"
        command = ["env", library, "sqlite3", "-cmd", ".timeout 20000", path, statement]
        return marmot.run([*as_user(user), *command]).stdout

    def assertPrivate(self, path):
        for suffix in "", "-wal", "-shm":
            read = marmot.run([*as_user(OTHER), "head", "-c0", f"{path}{suffix}"])
            self.assertIn("Permission denied", read.stdout, suffix)

    def test_it_is_replicated_and_private_on_every_host(self):
        empty, full = (self.hosts[1].dbs / name for name in ("empty.db", "full.db"))
        ready = self.hosts.folder / "full.db"
        marmot.make_database(ready, ROWS)
        ready.chmod(0o600)
        os.chown(ready, WEB, GROUP)
        ready.rename(full)
        empty.touch(0o600)
        os.chown(empty, WEB, GROUP)
        self.assertEqual(self.sql(WEB, empty, f"{ROWS}; {INSERT}"), "")
        self.assertEqual(self.sql(WEB, full, INSERT), "")
        for node in self.hosts.nodes:
            for name in "empty", "full":
                path = node.dbs / f"{name}.db"
                self.assertSees(
                    node, [(1,)], "SELECT 1 FROM rows LIMIT 1", f"d/{name}"
                )
                self.assertEqual(self.sql(WEB, path, INSERT), "")
                self.assertPrivate(path)

    def test_a_later_chmod_keeps_the_owner_writing_on_every_host(self):
        path = self.hosts[1].dbs / "app.db"
        self.assertEqual(self.sql(WEB, path, ROWS), "")
        path.chmod(0o600)
        self.assertEqual(self.sql(WEB, path, INSERT), "")
        for node in self.hosts.nodes[1:]:
            self.assertSees(node, [(1,)], "SELECT 1 FROM rows LIMIT 1", "d/app")
            self.assertEqual(self.sql(WEB, node.dbs / "app.db", INSERT), "")
            self.assertPrivate(node.dbs / "app.db")

    def test_it_is_made_private_while_the_node_is_stopped(self):
        node = self.hosts[1]
        path = node.dbs / "app.db"
        self.assertEqual(self.sql(WEB, path, ROWS), "")
        node.stop()
        path.chmod(0o600)
        self.start(node).wait_log("forbidden db=app.db .*chmod")
        self.assertEqual(self.sql(WEB, path, INSERT), "")
        self.assertSees(self.hosts[2], [("x", 1)], "SELECT * FROM rows", "d/app")
        self.assertPrivate(path)


if __name__ == "__main__":
    unittest.main()
