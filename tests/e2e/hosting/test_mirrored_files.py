"""`marmot run -singleton -files` with real nodes. tests/unit/mirror has the details."""

import datetime
import json
import os
import shutil
import signal

import marmot
import singleton
from methods import METHODS, session_with
from mirrored_files import PROGRAM, FilesCase, start_node
from small_disk import SmallDisk

import pane


def contents(found):
    return {path: content for path, (_, content) in found.items()}


class Files(FilesCase):
    def test_random_operations_with_switchovers_and_a_killed_host(self):
        self.run_seeds(range(1, 4), faults=["kill"])

    def test_a_switchover_does_not_wait_for_a_scan_of_many_files(self):
        cluster = self.hosts(2)
        app = self.running(cluster, program='mkdir "$1/${MARMOT_SINGLETON%:*}.$2"')
        for name in *range(6000), "z":
            (app.directory() / str(name)).touch()
        self.assertArrives(app, cluster[2])
        outside = cluster.folder / "outside"
        os.link(app.directory() / "z", outside)
        outside.write_text("unnoticed")
        app.switch_to(cluster[2])
        saved = app.saved(cluster[1])
        self.assertVerdict(cluster[1], "healthy", f"{saved} has files")
        self.assertEqual([path.read_text() for path in saved.glob("*/z")], ["unnoticed"])

    def test_idle_mirrors_leave_the_write_lock_alone(self):
        cluster, samples = self.hosts(), []
        self.running(cluster)

        def has_been_free():
            found = [d for node in cluster.nodes for d in pane.status(node)["databases"]]
            samples.append([d["writing"]["lease_here"] for d in found if d["internal"]])
            return samples[-20:] == [[False] * 3] * 20

        self.assertTrue(marmot.eventually(has_been_free, every=0.05), samples[-20:])

    def test_the_named_host_supplies_the_files_beside_an_existing_database(self):
        cluster = self.hosts()
        app = self.application(cluster, directory="db")
        app.program = 'mkdir "$1/${MARMOT_SINGLETON%:*}.$2"'
        app.flags = ["-files-exclude", "*.log", "-files-exclude", "cache"]
        marmot.cli(app.database(cluster[2]), "CREATE TABLE t(a)", timeout_ms=20000)
        for name in "key", "app.log", "cache":
            (app.directory(cluster[1]) / name).write_text("1")
        standby = app.start(cluster[2]).supervisors[cluster[2]]
        self.assertBecomes(lambda: "marmot files import" in standby.log(), True)
        self.assertVerdict(cluster[2], "degraded", "marmot files import")
        self.command("files", "import", app.directory(cluster[1]))
        app.start(cluster[1]).wait_for_start()
        self.assertEqual((app.generation, app.active.id), (1, 1))
        self.assertBecomes((app.directory(cluster[2]) / "key").exists, True)
        listed = self.command(
            "files", "list", "-json", f"{app.database(app.active)}.files"
        )
        self.assertEqual(json.loads(listed)["path"], "db/key")
        self.assertVerdict(cluster[3], "healthy")

    def test_an_uploaded_sqlite_file_is_a_database_only_once_it_is_written(self):
        cluster = self.hosts()
        app = self.running(cluster, directory="db/uploads")
        source, uploads = cluster.folder / "upload", app.directory()
        marmot.make_database(source, "CREATE TABLE t(a)", journal="delete")
        source.chmod(0o600)
        script = (
            'cp -p "$0" "$1/copied" && cp -p "$0" "$0.1" && mv "$0.1" "$1/moved" && '
            'mkdir "$0.d" && cp -p "$0" "$0.d/x" && mv "$0.d" "$1/d" && '
            'sqlite3 -readonly "$1/copied" "SELECT * FROM t" && '
            'mkdir "$1/../z" && cp "$0" "$1/../z/scanned.db"'
        )
        marmot.run(
            ["sh", "-c", script, source, uploads], env=marmot.environment(True)
        ).check_returncode()
        self.assertBecomes((cluster[2].folder / "db/z/scanned.db").exists, True)
        self.assertArrives(app, cluster[2])
        for name in "copied", "moved", "d/x":
            copy = app.directory(cluster[2]) / name
            self.assertEqual(copy.read_bytes(), source.read_bytes())
            self.assertEqual(copy.stat().st_mode, source.stat().st_mode)
        self.assertNotIn("uploads", self.command("list", node=cluster[1]))

        marmot.cli(uploads / "moved", "INSERT INTO t VALUES(7)", timeout_ms=20000)
        self.assertIsReplicated(app.directory(cluster[2]) / "moved")
        self.assertVerdict(cluster[2], "healthy")

    def test_a_connection_that_could_write_changes_an_upload_only_if_it_does(self):
        cluster = self.hosts()
        app = self.running(cluster, directory="db/uploads")
        sources = {}
        for method in METHODS:
            for journal in "delete", "wal":
                name = f"{method}.{journal}"
                sources[name] = cluster.folder / name
                marmot.make_database(sources[name], "CREATE TABLE t(a)", journal)
                path = shutil.copy(sources[name], app.directory())
                env = {"MARMOT_READ": "now", "MARMOT_BEGIN": "reserve"}
                with session_with(self, method, path, env) as reader:
                    self.assertEqual(reader.value("SELECT count(*) FROM t"), 0)
        self.assertNotIn("uploads", self.command("list", node=cluster[1]))
        for name, source in sources.items():
            copy = app.directory(cluster[2]) / name
            self.assertBecomes(copy.exists, True)
            self.assertEqual(copy.read_bytes(), source.read_bytes(), name)

        for name in sources:
            method, path = name.partition(".")[0], app.directory() / name
            writer = session_with(self, method, path, busy_ms=20000)
            writer.sql("SELECT * FROM t")
            writer.sql("INSERT INTO t VALUES(7)")
        for name in sources:
            self.assertIsReplicated(app.directory(cluster[2]) / name)

    def test_a_reserving_transaction_can_read_an_upload_and_then_write(self):
        cluster = self.hosts()
        app = self.running(cluster, directory="db/uploads")
        marmot.make_database(cluster.folder / "x", "CREATE TABLE t(a)", "delete")
        path = shutil.copy(cluster.folder / "x", app.directory())
        env = {"MARMOT_BEGIN": "reserve"}
        session_with(self, "shared", path, env, busy_ms=20000).script(
            "BEGIN; SELECT * FROM t; INSERT INTO t VALUES(7); COMMIT"
        )
        self.assertIsReplicated(app.directory(cluster[2]) / "x")

    def assertIsReplicated(self, copy):
        self.assertBecomes(copy.with_name(f"{copy.name}-marmot").exists, True)
        self.assertBecomes(lambda: marmot.cli(copy, "SELECT a FROM t").stdout, "7\n")

    def test_a_directory_that_replaces_the_mirrored_one_keeps_its_sqlite_files(self):
        cluster = self.hosts()
        app = self.running(cluster, directory="db/uploads")
        restored = cluster.folder / "restored"
        marmot.make_database(restored / "d/x", "CREATE TABLE t(a)", journal="delete")
        content = (restored / "d/x").read_bytes()
        marmot.run(
            ["mv", "-T", restored, app.directory()], env=marmot.environment(True)
        ).check_returncode()
        self.assertNotIn("uploads", self.command("list", node=cluster[1]))
        self.assertArrives(app, cluster[2])
        self.assertEqual((app.directory(cluster[2]) / "d/x").read_bytes(), content)

    def test_a_stop_stores_what_the_program_writes_while_it_exits(self):
        cluster = self.hosts()
        trap = """trap 'seq 900000 >"$0/last"; exit' TERM"""
        app = self.running(cluster, program=f"{trap}; {PROGRAM}; sleep infinity & wait")
        singleton.send(app.supervisors[cluster[1]].pids()[:1], signal.SIGTERM)
        self.assertTrue(contents(app.wait_for_start())["last"].endswith(b"\n900000\n"))

    def test_a_killed_program_leaves_no_half_written_file(self):
        cluster = self.hosts()
        rewrite = 'until [ -e "$1/go$2" ]; do sleep .1; done; exec >"$0/x"; echo half'
        app = self.running(cluster, program=f"{PROGRAM}; {rewrite}")
        (app.directory() / "x").write_text("whole")
        self.assertArrives(app, cluster[2])
        (app.starts / "go1").touch()
        self.assertBecomes((app.directory() / "x").read_text, "half\n")
        os.kill(app.supervisors[cluster[1]].program(), signal.SIGKILL)
        self.assertEqual(contents(app.wait_for_start()), {"x": b"whole"})
        app.supervisors[cluster[1]].process.wait(marmot.DEADLINE)
        saved = app.start(cluster[1]).saved(cluster[1])
        self.assertVerdict(cluster[3], "healthy", f"{saved} has files")
        shutil.rmtree(saved)
        self.assertBecomes(
            lambda: str(saved) in self.command("status", node=cluster[3]), False
        )

    def test_a_restore_to_a_time_and_a_backup_include_the_files(self):
        archive = self.cluster(0, start=False).folder / "archive"
        cluster = self.hosts(flags=["-archive", archive, "-archive-every", "200ms"])
        app, node, backup = self.running(cluster), cluster[1], cluster.folder / "backup"
        marmot.cli(app.database(node), "CREATE TABLE t(a)", timeout_ms=20000)
        (app.directory() / "old").write_text("1")
        self.assertArrives(app, cluster[2])
        self.command("verify", "-archive", node=node)
        before = datetime.datetime.now().isoformat(" ")
        (app.directory() / "old").rename(app.directory() / "new")
        self.assertArrives(app, cluster[2])
        self.command("backup", "-all", backup, node=node)
        self.command("restore", "-all", archive, "-at", before, node=node)
        self.assertEqual(contents(app.wait_for_start()), {"old": b"1"})
        self.assertArrives(app, cluster[3])

        get = "files", "get", backup / "app.db.files"
        self.assertEqual(self.command(*get, "app/new"), "1")
        self.assertIn("has no file", self.command(*get, "app/old", status=1))
        for status in 0, 1:
            self.command(*get, "app/new", "-o", cluster.folder / "out", status=status)
            self.assertEqual((cluster.folder / "out").read_text(), "1")
        self.command("restore", "-all", backup, node=node)
        self.assertEqual(contents(app.wait_for_start()), {"new": b"1"})
        said = self.command("restore", "app.db", backup, node=node)
        self.assertIn("the mirrored files are unchanged", said)

    def test_an_empty_container_gets_two_directories_from_the_archive(self):
        cluster = self.cluster(1, databases=(), start=False)
        node, data = cluster[1], cluster.folder / "data"
        script, archive = cluster.folder / "app", cluster.folder / "archive"
        pane.command("create-archive", archive)
        script.write_text(
            f"cd {data}; sqlite3 db/app.db 'CREATE TABLE IF NOT EXISTS t(a)'\n"
            "echo run | tee -a db/state >>uploads/x"
        )
        run = f"{marmot.MARMOT} run -singleton {data}/db/app.db"
        run += f" -files {data}/db -files {data}/uploads -- sh -e {script}"
        for count in 1, 2, 3:
            data.mkdir()
            node.start(
                *("-db-dir", data / "db", "-exec", run),
                *("-archive", archive, "-archive-restore"),
            )
            self.assertEqual(node.wait_exit(), 0, node.log())
            for name in "db/state", "uploads/x":
                self.assertEqual((data / name).read_text(), "run\n" * count)
            shutil.rmtree(data)
            shutil.rmtree(node.raft)

    def test_a_host_that_lacks_the_flag_is_reported_and_takes_no_role(self):
        cluster = self.hosts()
        app = self.application(cluster).start(cluster[1])
        app.wait_for_start()
        app.start(cluster[2], files=False)
        self.assertVerdict(cluster[3], "degraded", "fewer directories")
        self.assertVerdict(cluster[3], "degraded", "lacks -files")
        app.supervisors[cluster[1]].process.terminate()
        app.supervisors[cluster[1]].process.wait(marmot.DEADLINE)
        app.start(cluster[3]).wait_for_start()
        self.assertEqual((app.generation, app.active.id), (2, 3))

    def test_a_forgotten_flag_is_refused_with_another_files_database(self):
        cluster = self.hosts()
        app = self.application(cluster)

        def start(node):
            app.flags = ["-files-db", node.folder / "db/other"]
            app.start(node).wait_for_start()

        start(cluster[1])
        app.start(cluster[2], files=False)
        self.assertVerdict(cluster[2], "degraded", "fewer directories")
        app.supervisors[cluster[1]].process.terminate()
        self.assertVerdict(cluster[2], "degraded", "runs nowhere")
        start(cluster[3])
        self.assertEqual((app.generation, app.active.id), (2, 3))

    def test_the_role_leaves_a_full_disk_only_for_a_host_with_space(self):
        cluster = self.hosts()
        app = self.application(cluster, directory="disk/app")
        disks = [SmallDisk(cluster[i].folder / "disk", "8m") for i in (1, 2)]
        for disk in disks:
            self.addCleanup(disk.close)
        app.start(cluster[1]).wait_for_start()
        (app.directory() / "key").write_text("1")
        self.assertArrives(app.start(cluster[2]), cluster[2])
        for disk in reversed(disks):
            disk.fill()
            self.assertVerdict(cluster[1], "degraded", f"{disk.folder}/app is full")
        self.assertEqual(singleton.role(cluster[1], app.name)["code"], 200)
        self.assertEqual(
            contents(app.start(cluster[3]).wait_for_start()), {"key": b"1"}
        )
        self.assertEqual((app.generation, app.active.id), (2, 3))
        self.assertBecomes(lambda: [move["cause"] for move in pane.status(cluster[3])["role_moves"]], ["unfit"])

    def test_an_entrypoint_starts_before_the_node_and_keeps_its_logger(self):
        node = self.cluster(1, databases=(), start=False)[1]
        entrypoint = 'cd "$0"; exec > >(cat | cat) 2>&1; exec "$@"'
        supervisor = singleton.Supervisor(
            node,
            *("sh", "-c", "sleep 600 & echo child $!; wait"),
            database="db/app.db",
            flags=["-files", "uploads"],
            launcher=("bash", "-c", entrypoint, node.folder, marmot.MARMOT),
        )
        self.addCleanup(supervisor.kill)
        self.assertBecomes(lambda: "does not exist" in supervisor.log(), True)
        start_node(node)
        self.assertBecomes(lambda: supervisor.log().count("child "), 1)
        marmot.make_database(node.path(), "CREATE TABLE t(a)")
        self.command("restore", "app.db", node.path(), node=node)
        self.assertBecomes(lambda: supervisor.log().count("child "), 2)
        first = supervisor.log().split("child ")[1].split()[0]
        self.assertNotIn(int(first), supervisor.pids())

    def test_wrong_flags_are_refused(self):
        for flags, message in (
            ("-files x", "needs -singleton"),
            ("-singleton ./a -files-exclude x", "needs -files"),
            ("-singleton ./a -files x -files x/y", "already includes"),
            ("-singleton ./a -files x/z -files y/z", "the same name"),
            ("-singleton ./a -files =x", "no valid name"),
            (f"-singleton ./a -files {__file__}", "give a directory"),
            ("-singleton ./a -files x -files-exclude /x", "relative"),
            ("-singleton ./a" + " -files x" * 17, "at most 16"),
        ):
            self.assertIn(
                message, self.command("run", *flags.split(), "true", status=2)
            )
