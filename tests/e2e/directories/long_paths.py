"""Managed paths on a node whose only shard has the maximum number of databases."""

import marmot
from case import ROWS
from managed_paths import PathsCase

DATABASES_MAX = 1024
# Opening a file is enough for the node to attach it. An empty database needs
# few descriptors.
OPENS = """
import sqlite3, sys
for i in range(int(sys.argv[2])):
    sqlite3.connect(f"{sys.argv[1]}/t{i}.db").close()
"""


class Limit(PathsCase):
    def test_a_database_beyond_the_limit_is_refused_and_named(self):
        node = self.directories(1)[1]
        self.start([node])
        done = marmot.run([marmot.PYTHON, "-c", OPENS, node.dbs, DATABASES_MAX],
                          preload=True, timeout=300)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertCannotWrite(node.dbs / "new.db", "the maximum is 1024")
        self.assertFalse((node.dbs / "new.db").exists())
        marmot.make_database(str(node.dbs / "old.db"), ROWS)
        self.assertNamed(node, "old.db", "shard 0 has 1024 databases")
        self.assertCannotWrite(node.dbs / "old.db", "readonly")
        self.write(node.dbs / "t7.db")
