"""A cluster that runs a released version, for the upgrade tests."""

import unittest

import marmot
from case import ROWS, Case

NEW_LIBRARY = {"LD_PRELOAD": marmot.PRELOAD}


@unittest.skipUnless(marmot.RELEASE.exists(), "run scripts/build-release")
class ReleasedCluster(Case):
    """Nodes of `version`, or of marmot.RELEASE. Sessions load its library by default."""

    slow = True
    version, voters = None, 3
    absent = 0  # This many replicas are members, but are not started.
    refused_tags = frozenset()  # The nodes refuse the library of these writers.
    schema, databases, flags = ROWS, ("main",), ()
    insert = "INSERT INTO rows VALUES(?, ?)"

    def setUp(self):
        before = marmot.release(self.version) if self.version else marmot.RELEASE
        self.before, self.writers = before / "marmot", []
        self.released = self.cluster(
            self.voters, self.databases, self.absent, flags=self.flags, start=False
        )
        for name in self.databases:
            marmot.make_database(self.released[1].path(name), self.schema)
        self.use_release(self.released.nodes, before)
        for node in self.released.nodes[self.voters :]:
            self.released.forget(node)
        self.released.start()

    def start_writers(self, node, tag, env=None):
        for name in self.databases:
            session = self.released.session(node.id, name, busy_ms=60000, env=env)
            session.send(
                "rows_until",
                tag=f"{tag}{node.id}",
                sql=self.insert,
                seconds=3600,
                rate=50,
                ends_with=str(self.released.folder / "finish"),
            )
            self.writers.append((node, name, f"{tag}{node.id}", session))

    def wait_for_commits(self):
        """Each writer on a running node commits more than a short log keeps."""

        def counts():
            query = "SELECT count(*) FROM rows WHERE tag = ?"
            return [
                marmot.read_plain(node.path(name), query, tag)[0][0]
                for node, name, tag, _ in self.writers
                if node.running() and tag not in self.refused_tags
            ]

        before = counts()
        grew = marmot.eventually(
            lambda: all(b > a + 64 for a, b in zip(before, counts(), strict=True)), 120
        )
        self.assertTrue(grew, (before, counts()))

    def finish_writers(self):
        """Returns the database, the tag and the outcome of each writer."""
        (self.released.folder / "finish").touch()
        outcomes = [(name, tag, s.receive()) for _, name, tag, s in self.writers]
        for key in "acknowledged", "unknown":
            print(f"     {sum(len(o[key]) for _, _, o in outcomes)} commits {key}")
        return outcomes

    def assertHolds(self, node, tag, outcome, name="main"):
        """The node has each acknowledged row once, and no refused row."""
        unknown = {n for n, _ in outcome["unknown"]}

        def decided_rows():
            query = "SELECT n FROM rows WHERE tag = ? ORDER BY n"
            rows = marmot.read_plain(node.path(name), query, tag)
            return [n for (n,) in rows if n not in unknown]

        self.assertBecomes(decided_rows, outcome["acknowledged"])
