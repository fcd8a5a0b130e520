"""Source files and clusters for the tests of import and restore."""

import marmot
import singleton
from case import Case

from pane import command, longest_turn

COUNT = "SELECT count(*) FROM t"


def make_large(path, table, rows):
    """Each row has 1 MB."""
    marmot.make_database(
        path,
        f"CREATE TABLE {table}(b);"
        + f"INSERT INTO {table} VALUES(randomblob(1000000));" * rows,
        journal="delete",
    )
    return path


class RestoreCase(Case):
    def succeeds(self, *words, node, **options):
        done = command(*words, node=node, **options)
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout

    def idle_singleton(self, node, name, database=None):
        """A restore pauses only the singleton of its database, or all if it has none."""
        supervisor = singleton.Supervisor(node, "sleep", "infinity", database=database or name)
        self.addCleanup(supervisor.kill)
        self.assertBecomes(lambda: singleton.role(node, name)["code"], 200)
        return supervisor

    def assertShortTurns(self, cluster, limit=0.1):
        turns = [longest_turn(node) for node in cluster.nodes]
        print(f"longest turns: {turns} s")
        self.assertGreater(min(turns), 0)
        self.assertLess(max(turns), limit)
