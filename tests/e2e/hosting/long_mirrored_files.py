"""`-files` at its limits, and under random operations and faults (MARMOT_SEEDS=FIRST-LAST)."""

import os
import pathlib
import signal

import marmot
import singleton
from mirrored_files import FilesCase, start_node, tree
from small_disk import SmallDisk

BOUNDS = os.environ.get("MARMOT_SEEDS", "1-10").split("-")
SEEDS = range(int(BOUNDS[0]), int(BOUNDS[-1]) + 1)
SEEDS_PER_CLUSTER = 10


class Limits(FilesCase):
    def test_a_killed_mirror_is_restarted_and_reports_a_file_beyond_the_limit(self):
        cluster = self.hosts()
        app = self.running(cluster)
        for pid in app.supervisors[cluster[1]].pids():
            if pathlib.Path(f"/proc/{pid}/comm").read_text() == "marmot-mirror\n":
                os.kill(pid, signal.SIGKILL)
                (app.directory() / "x").write_text("1")
        self.assertBecomes((app.directory(cluster[2]) / "x").exists, True)
        huge = (app.directory() / "x").rename(app.directory() / os.fsdecode(b"\xffhuge"))
        os.truncate(huge, (1 << 30) + 1)
        self.assertVerdict(cluster[3], "degraded", "huge is not mirrored")
        huge.unlink()
        self.assertVerdict(cluster[3], "healthy")
        self.assertIsNone(app.newer_start())

    def test_a_standby_with_a_full_disk_is_reported_and_catches_up(self):
        cluster = self.hosts()
        disk = SmallDisk(cluster[2].folder / "disk", "8m")
        self.addCleanup(disk.close)
        app = self.running(cluster, directory="disk/app")
        disk.fill()
        (app.directory() / "x").write_bytes(os.urandom(400000))
        self.assertVerdict(cluster[1], "degraded", "Free some disk space")
        self.assertEqual(singleton.role(cluster[1], app.name)["standbys"], 1)
        self.assertEqual(tree(app.directory(cluster[2])), {})
        disk.free()
        self.assertArrives(app, cluster[2])
        self.assertVerdict(cluster[1], "healthy")

    def test_the_mirror_leaves_the_last_disk_space_to_the_application(self):
        cluster = self.cluster(1, databases=(), start=False)
        disk = SmallDisk(cluster[1].folder / "db", "40m")
        self.addCleanup(disk.close)
        start_node(cluster[1]).wait_ready()
        app = self.running(cluster)
        disk.fill(leave=3 << 20)
        (app.directory() / "x").write_bytes(os.urandom(300000))
        self.assertVerdict(cluster[1], "degraded", "is almost full")
        with marmot.Session(str(app.database(cluster[1]))) as session:
            session.sql("CREATE TABLE t AS SELECT randomblob(100000)")
        self.assertEqual(self.stop(app), -signal.SIGTERM)
        listing = "files", "list", f"{app.database(cluster[1])}.files"
        self.assertBecomes(lambda: "300000" in self.command(*listing), True)

    @staticmethod
    def stop(app):
        process = app.supervisors[app.active].process
        process.terminate()
        return process.wait(marmot.DEADLINE)

    def test_a_switchover_and_a_stop_report_files_that_stay_behind(self):
        cluster = self.hosts()
        app, node = self.running(cluster), cluster[3]
        fail = "CREATE TRIGGER t BEFORE INSERT ON data BEGIN SELECT raise(FAIL, 'x'); END"
        marmot.cli(f"{app.database(node)}.files", fail, timeout_ms=20000).check_returncode()
        (app.directory() / "x").write_text("1")
        said = self.command("switchover", app.name, 2, node=node)
        self.assertIn("before all its files were mirrored", said)
        self.assertVerdict(node, "degraded", "before all its files were mirrored")
        self.assertEqual(len(list(app.saved(app.active).glob("*/x"))), 1)
        app.wait_for_start()
        (app.directory() / "y").write_text("1")
        self.assertEqual(self.stop(app), 1)
        self.assertIn("may lack some files", app.supervisors[app.active].log())


class Seeds(FilesCase):
    pass


def add_test(first):
    seeds = range(first, min(first + SEEDS_PER_CLUSTER, SEEDS.stop))
    setattr(Seeds, f"test_seeds_from_{first:03}", lambda self: self.run_seeds(seeds))


for seed in SEEDS[::SEEDS_PER_CLUSTER]:
    add_test(seed)


class Reserve(FilesCase):
    def test_the_role_moves_with_all_files_when_mirroring_pauses(self):
        cluster = self.cluster(3, databases=(), start=False)
        disk = SmallDisk(cluster[1].folder / "db", "40m")
        self.addCleanup(disk.close)
        for node in [start_node(node) for node in cluster.nodes]:
            node.wait_ready()
        app = self.running(cluster)
        (app.directory() / "early").write_text("1")
        self.assertArrives(app, cluster[2])
        disk.fill(leave=3 << 20)
        (app.directory() / "late").write_text("1")
        self.assertEqual(set(app.wait_for_start()), {"early", "late"})
        self.assertNotEqual(app.active.id, 1)
