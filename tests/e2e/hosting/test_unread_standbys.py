"""With -read-your-writes serving, commits do not wait for a standby that nobody reads."""

import marmot
from case import ROWS
from companion import Application, start_nodes
from reads import COUNT, INSERT, ReadsCase, waited_for

# The program records how many rows it finds at its start.
COUNTER = f"""
import pathlib, signal, sqlite3, sys
count, = sqlite3.connect(sys.argv[1]).execute("{COUNT}").fetchone()
pathlib.Path(sys.argv[2]).write_text(str(count))
signal.pause()
"""


class UnreadStandbys(ReadsCase):
    def connected(self, mode, singletons=("web", "worker")):
        """Returns a cluster, and its application on each host. Host 1 has the role."""
        cluster = self.cluster(3, start=False, flags=["-read-your-writes", mode])
        marmot.make_database(cluster[1].path(), ROWS)
        hosts = []
        for node in start_nodes(cluster).nodes:
            host = Application(node, singletons)
            self.addCleanup(host.kill)
            if "web" not in singletons:
                host.systemctl("start", "web")
            host.unit("worker", COUNTER, node.path(), node.folder / "count")
            is_standby = hosts and "web" in singletons
            self.assertBecomes(host.start().state, "standby" if is_standby else "running")
            hosts.append(host)
        return cluster, hosts

    def assertKeepsWaitingFor(self, node, others):
        """A node reconsiders once a second, so this watches it for longer."""
        self.assertWaitsFor(node, others)
        self.assertFalse(marmot.eventually(
            lambda: waited_for(node) != others, 2.5))

    def test_a_standby_is_waited_for_only_once_it_is_read(self):
        cluster, _ = self.connected("serving")
        self.assertWaitsFor(cluster[1], set())
        writer = cluster.session(1)
        for n in range(200):  # The standbys apply such a stream in batches.
            writer.sql(INSERT, n)
        locker = cluster.session(2)
        locker.sql("BEGIN IMMEDIATE")
        self.assertEqual(locker.value(COUNT), 200)
        locker.sql("COMMIT")
        self.assertWaitsFor(cluster[1], {2})
        for n in range(201, 221):
            writer.sql(INSERT, n)
            self.assertEqual(marmot.read_plain(cluster[2].path(), COUNT), [(n,)])

    def test_a_successor_starts_with_every_acknowledged_commit(self):
        cluster, hosts = self.connected("serving")
        self.assertWaitsFor(cluster[1], set())
        writer = cluster.session(1)
        for n in range(200):
            writer.sql(INSERT, n)
        cluster[1].kill()
        hosts[0].kill()
        files = [cluster[i].folder / "count" for i in (2, 3)]
        self.assertBecomes(lambda: [f.read_text() for f in files if f.exists()], ["200"])

    def test_always_still_waits_for_standbys(self):
        cluster, _ = self.connected("always")
        self.assertKeepsWaitingFor(cluster[1], {2, 3})

    def test_hosts_that_run_a_part_of_the_application_are_waited_for(self):
        cluster, _ = self.connected("serving", singletons=("worker",))
        self.assertKeepsWaitingFor(cluster[1], {2, 3})

    def test_a_host_whose_companion_is_gone_is_waited_for_again(self):
        cluster, hosts = self.connected("serving")
        self.assertWaitsFor(cluster[1], set())
        hosts[2].kill()
        self.assertWaitsFor(cluster[1], {3})
