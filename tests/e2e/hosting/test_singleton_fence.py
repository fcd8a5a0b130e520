"""Once a successor has started, no database gets a write of a former instance."""

import signal
import sqlite3
import subprocess

import marmot
import tenants
from case import Case
from marmot import eventually
from mirrored_files import Application, start_node
from proxy import Network
from singleton import Supervisor, role
from tenants import Tenants

import pane

ROLE = "role.db"
ROWS = "SELECT a FROM t ORDER BY a"
# Prints the instance's variable. The test writes in the program's place.
ANNOUNCE = 'echo "instance $MARMOT_SINGLETON"; exec sleep 600'


def instances(supervisor):
    lines = supervisor.log().splitlines()
    return [line.split()[1] for line in lines if line.startswith("instance ")]


class Hosts(Tenants):
    """The role is in role.db, and the rows are in t0.db, t1.db and so on."""

    def create(self, count, flags=()):
        self.hosts = tenants.cluster(3, flags)
        self.addCleanup(self.hosts.close)
        tenants.make_files(self.hosts[1], count)
        self.count = count

    def start_nodes(self):
        for node in self.hosts.nodes:
            node.start()
        for node in self.hosts.nodes:
            self.assertReady(node, self.count)

    def supervise(self, node, *command):
        supervisor = Supervisor(
            node,
            *(command or ("sh", "-c", ANNOUNCE)),
            database=tenants.path(node, "role"),
        )
        self.addCleanup(supervisor.kill)
        return supervisor

    def await_instance(self, supervisor):
        """Returns the environment of the supervisor's program."""
        self.assertTrue(eventually(lambda: instances(supervisor), 60), supervisor.log())
        return {"MARMOT_SINGLETON": instances(supervisor)[-1]}

    def start_instance(self):
        """Starts the program on host 1, and a standby on host 2."""
        self.first = self.supervise(self.hosts[1])
        self.old = self.await_instance(self.first)
        self.second = self.supervise(self.hosts[2])
        self.assertBecomes(lambda: role(self.hosts[1], ROLE).get("standbys"), 1)

    def session(self, node_id, name, env):
        path = tenants.path(self.hosts[node_id], name)
        return self.enterContext(marmot.Session(path, busy_ms=30000, env=env))

    def assertRows(self, name, rows):
        for node in self.hosts.nodes:
            self.assertBecomes(lambda node=node: self.rows(node, name), rows)

    @staticmethod
    def rows(node, name):
        try:
            return [a for (a,) in marmot.read_plain(tenants.path(node, name), ROWS)]
        except sqlite3.OperationalError:
            return None


class Fence(Hosts):
    def test_a_former_instance_cannot_write_create_or_delete(self):
        self.create(2)
        self.start_nodes()
        self.start_instance()
        old = self.session(1, "t0", self.old)
        old.script("INSERT INTO t VALUES(1); BEGIN; INSERT INTO t VALUES(2)")
        self.first.process.terminate()
        new = self.await_instance(self.second)
        self.writes(self.session(2, "t0", new), "INSERT INTO t VALUES(3)")
        self.assertRefused(old, "COMMIT", "SQLITE_READONLY")
        # A restarted node has not heard of that instance from its supervisor.
        for restart in False, True:
            if restart:
                self.hosts[1].stop()
                self.assertReady(self.hosts[1].start(), 2)
            for name in "t1", "created":
                session = self.session(1, name, self.old)
                self.assertRefused(session, "CREATE TABLE u(a)", "SQLITE_READONLY")
            path = tenants.path(self.hosts[1], "t1")
            done = marmot.run(["rm", path], preload=True, env=self.old)
            self.assertIn("Read-only file system", done.stdout)
        self.assertRows("t0", [1, 3])
        self.assertRows("t1", [])

    def test_the_singleton_of_another_cluster_can_write(self):
        self.create(1)
        self.start_nodes()
        other = self.session(1, "t0", {"MARMOT_SINGLETON": "1:" + "ab" * 16})
        other.sql("INSERT INTO t VALUES(1)")
        self.assertRows("t0", [1])

    def lose_writes_in_flight(self, links):
        """Host 1 loses these links while it commits to 8 databases and deletes one."""
        sessions = [self.session(1, f"t{k}", self.old) for k in range(8)]
        for session in sessions:
            session.script("INSERT INTO t VALUES(1); BEGIN; INSERT INTO t VALUES(2)")
        self.network.set("cut", links, drop=True)
        for session in sessions:
            session.send("sql", sql="COMMIT", parameters=[])
        delete = marmot.spawn(
            ["rm", tenants.path(self.hosts[1], "t8")],
            env=marmot.environment(True, **self.old),
            stderr=subprocess.DEVNULL,
        )
        new = self.await_instance(self.second)
        self.network.clear("cut")
        self.assertNotEqual(delete.wait(60), 0)
        for k, session in enumerate(sessions):
            self.assertRaises(marmot.SqlError, session.receive)
            # Host 1 grants this lock only after its proposal has been decided.
            self.writes(self.session(1, f"t{k}", {}), "INSERT INTO t VALUES(3)")
            self.writes(self.session(2, f"t{k}", new), "INSERT INTO t VALUES(4)")
            self.assertRows(f"t{k}", [1, 3, 4])
        self.assertRows("t8", [])

    def start_behind_proxy(self):
        self.network = Network(self.hosts.nodes)
        self.addCleanup(self.network.close)
        self.start_nodes()
        self.start_instance()

    @marmot.expensive
    def test_writes_in_flight_do_not_arrive_after_a_partition(self):
        self.create(9)
        self.start_behind_proxy()
        self.lose_writes_in_flight(self.network.links(1))

    @marmot.expensive
    def test_writes_in_flight_do_not_arrive_after_a_one_way_partition(self):
        self.create(9)
        self.start_behind_proxy()
        self.lose_writes_in_flight([(1, 2), (1, 3)])

    @marmot.expensive
    def test_databases_that_moved_to_new_shards_are_fenced(self):
        self.create(9, flags=["-shards", 1])
        self.start_behind_proxy()
        done = pane.command("shards", 4, node=self.hosts[2])
        self.assertEqual(done.returncode, 0, done.stdout)
        databases = pane.status(self.hosts[1])["databases"]
        self.assertGreater(len({db["shard"] for db in databases}), 2)
        self.lose_writes_in_flight(self.network.links(1))


class Files(Case):
    @marmot.expensive
    def test_the_mirror_belongs_to_each_instance_in_turn(self):
        """Its supervisor is paused, so only the node can stop the mirror."""
        cluster = self.cluster(1, databases=(), start=False)
        node = start_node(cluster[1])
        app = Application(cluster).start(node)
        self.addCleanup(app.close)
        app.wait_for_start()
        supervisor = app.supervisors[node]

        def version():
            query = "SELECT max(version) FROM commits"
            return marmot.read_plain(f"{app.database(node)}.files", query)[0][0]

        def is_stored(name, seconds):
            before = version()
            (app.directory() / name).write_text(name)
            return bool(eventually(lambda: version() > before, seconds))

        backup = cluster.folder / "backup.db"
        marmot.make_database(backup, "CREATE TABLE t(a)")
        done = pane.command("restore", app.name, backup, node=node)
        self.assertEqual(done.returncode, 0, done.stdout)
        app.wait_for_start()
        self.assertTrue(is_stored("early", marmot.DEADLINE), supervisor.log())
        supervisor.process.send_signal(signal.SIGSTOP)

        # A restore takes the role when the lease has ended, and claims no directory.
        def is_taken():
            pane.ask(node, f"/pause/{app.name}?token=7", "POST")
            return role(node, app.name)["generation"] > app.generation

        self.assertTrue(eventually(is_taken, every=0.5))
        self.assertFalse(is_stored("late", 4))
