"""A program's rename and delete reach all hosts, and nothing else does.

tests/differential/files.py covers the calls that succeed on a healthy cluster.
"""

import os
import shutil
import signal
import time

import marmot
import tenants
from file_calls import DirectoryCase, count, plain_file

import pane


class Calls(DirectoryCase):
    def test_readers_find_a_whole_database_during_each_replacement(self):
        self.start()
        seen = self.program(f"""
import threading
done, seen = False, set()
def read():
    while not done:
        try:
            db = sqlite3.connect("file:{self.path("a.db", 2)}?mode=ro", uri=True, timeout=30)
            seen.add(db.execute("SELECT count(*) FROM t").fetchone()[0])
            db.close()
        except sqlite3.Error as error:
            seen.add(error.sqlite_errorname)
reader = threading.Thread(target=read)
reader.start()
for rows in range(6, 12):
    build("next.db", rows).close()
    os.replace("next.db", "a.db")
done = True
reader.join()
print(*seen)""")
        self.assertLessEqual(set(seen), set(map(str, range(5, 12))))
        self.assertRows("a.db", 11)
        saved = self.path("", 3).glob("a.db.dropped-*")
        self.assertEqual(sorted(map(count, list(saved))), list(range(5, 11)))

    def test_open_connections_do_not_block_a_call(self):
        self.start()
        self.program("""
db = build("a.db", 1)
cursor = db.execute("SELECT * FROM t")
build("a.db", 1).close()
os.rename("a.db", "b.db")
db = build("c.db", 1)
db.execute("INSERT INTO t VALUES(1)")
os.remove("c.db")
build("c.db", 3).close()""")
        self.assertRows("b.db", 7)
        self.assertRows("c.db", 3)
        self.assertRows("a.db", None)

    def test_a_connection_that_has_not_read_yet_gets_the_new_file(self):
        self.start()
        rows = self.program("""
early = sqlite3.connect("a.db", timeout=30)
build("next.db", 3000).close()
os.replace("next.db", "a.db")
build("a.db", 1).close()
print(len(early.execute("SELECT * FROM t").fetchall()))""")
        self.assertEqual(rows, ["3001"])

    def test_a_refused_call_changes_nothing(self):
        self.start(replicas=1)
        plain_file(self.nodes.folder / "new.db", 1)
        calls = """print(error_of(os.remove, "a.db"), error_of(os.rename, "a.db", "b.db"),
            error_of(os.rename, "../../new.db", "a.db"), error_of(os.rename, "a.db", "../out.db"))"""
        self.assertEqual(self.program(calls, 4), ["EROFS"] * 4)
        self.nodes[3].stop()
        self.assertEqual(self.program(calls, 3), ["EBUSY"] * 4)
        self.path("notes").write_text("no database")
        self.assertEqual(
            self.program('print(error_of(os.rename, "notes", "a.db"))'), ["EINVAL"]
        )
        self.assertRows("a.db", 5)
        self.assertEqual(count(self.nodes.folder / "new.db"), 1)

    def test_a_database_is_not_moved_in_without_its_log(self):
        self.start()
        self.program("""
for mode, suffix in ("wal", "-wal"), ("delete", "-journal"):
    source = "../" + mode
    if os.fork() == 0:
        db = build(source, 1)
        db.executescript(f'''PRAGMA journal_mode={mode}; INSERT INTO t VALUES(1);
            PRAGMA cache_size=2; BEGIN; INSERT INTO t VALUES(zeroblob(200000))''')
        os._exit(0)
    os.wait()
    for target in "a.db", mode:
        for part in "", suffix:
            assert error_of(os.rename, source + part, target + part) == "EBUSY"
    shutil.copy(source + suffix, ".rsync")
    assert error_of(os.rename, ".rsync", "a.db" + suffix) == "EBUSY"
    build(source, 1).close()
    os.rename(".rsync", mode + suffix)
    assert error_of(os.rename, source, mode) == "EBUSY"
    os.rename(source, mode + ".db")""")
        for name, rows in ("a.db", 5), ("wal.db", 3), ("delete.db", 3):
            self.assertRows(name, rows)

    def test_a_log_that_follows_its_database_is_imported(self):
        self.start()
        self.program("""
for mode, suffix, target in ("wal", "-wal", "a.db"), ("delete", "-journal", "b.db"):
    crash("../" + mode, mode)
    for part in "", suffix:
        deliver("../" + mode + part, target + part)
deliver("../wal", "used.db")
build("used.db", 1).close()
assert error_of(deliver, "../wal-wal", "used.db-wal") == "EBUSY"
""")
        for name, rows in ("a.db", 300), ("b.db", 300), ("used.db", 2):
            self.assertRows(name, rows)

    def test_a_log_that_is_copied_after_the_import_is_applied(self):
        self.start()
        self.program(f"""
import time
for mode, suffix in ("wal", "-wal"), ("delete", "-journal"):
    crash("../" + mode, mode)
    assert error_of(shutil.copy, "../" + mode + suffix, "a.db" + suffix) == "EACCES"
    shutil.copy("../" + mode, mode)
    while not os.path.exists("{self.path("", 2)}/" + mode):
        time.sleep(0.05)
    shutil.copyfile("../" + mode + suffix, mode + suffix)
assert os.system("tar c -C .. wal wal-wal | tar x --transform s/^wal/a.db/") == 0""")
        for name in "wal", "delete", "a.db":
            self.assertBecomes(lambda name=name: count(self.path(name, 2)), 300)

    def test_a_database_that_follows_its_log_is_refused(self):
        self.start()
        errors = self.program("""
crash("../wal", "wal")
deliver("../wal-wal", "b.db-wal")
print(error_of(deliver, "../wal", "b.db"))""")
        self.assertEqual(errors, ["EBUSY"])
        self.assertRows("b.db", None)

    def test_a_scan_that_is_already_due_leaves_time_for_a_log(self):
        self.start()
        source = plain_file(self.path("../b.db"), 1)
        time.sleep(0.3)  # The scan for a.db has ended.
        self.path("notes").write_text("This schedules a scan in 200 ms.")
        time.sleep(0.15)
        began = time.time()
        source.rename(self.path("b.db"))
        self.assertBecomes(lambda: count(self.path("b.db", 2)), 1)
        self.assertGreater(self.path("b.db-marmot").stat().st_ctime - began, 0.15)

    def test_an_import_waits_for_a_log_under_a_temporary_name(self):
        self.start()
        self.program('crash("../wal", "wal")')
        log = shutil.copy(self.path("../wal-wal"), self.path(".b.db-wal.x1y2z3"))
        for name in "b.db", "later.db":
            shutil.copy(self.path("../wal"), self.path(name))
        self.assertBecomes(lambda: count(self.path("later.db", 2)), 1)
        os.rename(log, self.path("b.db-wal"))
        self.assertBecomes(lambda: count(self.path("b.db", 2)), 300)

    def test_a_database_is_not_moved_in_while_a_connection_could_commit(self):
        self.start("-db-exclude", "*.tmp")
        self.program("""
for mode, then in ("wal", "SELECT * FROM t"), ("persist", "BEGIN IMMEDIATE"):
    db = build("new.tmp", 1)
    db.executescript(f"PRAGMA journal_mode={mode}; {then}")
    for _ in range(2):
        assert error_of(os.rename, "new.tmp", mode) == "EBUSY"
    db.execute("INSERT INTO t VALUES(1)"); db.commit()
    if mode == "wal":
        db.close()
    os.rename("new.tmp", mode)""")
        self.assertRows("wal", 2)
        self.assertRows("persist", 2)

    def test_deleting_the_sidecars_loses_nothing(self):
        self.start()
        self.program("""
db = build("a.db", 1)
os.remove("a.db-wal"); os.remove("a.db-shm")
os.rename(shutil.copy("a.db-marmot-slot", "restored"), "a.db-marmot-slot")
db.execute("INSERT INTO t VALUES(1)"); db.commit()""")
        self.assertRows("a.db", 7)

    def test_a_tenant_is_moved_and_removed_with_its_directory(self):
        self.start()
        self.program("""
os.makedirs("old/deep")
build("old/a.db", 1).close(); build("old/deep/b.db", 2).close()
open("old/logo", "w").close()
assert os.system("mv old new") == 0 and os.path.exists("new/logo")""")
        self.assertRows("new/deep/b.db", 2)
        self.program('shutil.rmtree("new")')
        self.nodes[2].stop()
        self.nodes[2].start().wait_ready()
        for node in 1, 2, 3:
            top = self.path("", node)
            self.assertBecomes(
                lambda top=top: [p for p in top.iterdir() if p.is_dir()], []
            )
            self.assertEqual(
                sorted(map(count, list(top.glob("new.*dropped*")))), [1, 2]
            )

    def test_a_program_drops_a_database_by_deleting_or_moving_it(self):
        self.start()
        self.program("build('b.db', 1).close()")
        self.assertRows("b.db", 1)
        self.program("""
os.rename("a.db", "../out.db"); build("../out.db", 1).close()
build("b.db", 1).close(); os.remove("b.db")""")
        self.assertIn(self.health()["status"], ("ok", "leader"))
        for name, rows in ("a.db", 5), ("b.db", 2):
            self.assertRows(name, None)
            saved = lambda name=name: [count(p) for p in self.path("", 3).glob(f"{name}.dropped-*")]
            self.assertBecomes(saved, [rows])
        self.assertEqual(count(self.path("../out.db")), 6)

    def saved_by_third_node(self):
        self.nodes[3].wait_log("put_aside")
        (saved,) = self.path("", 3).glob("a.db.dropped-*")
        return count(saved), "may lack the last commits" in self.nodes[3].log()

    def test_a_saved_file_has_the_commits_that_arrive_with_the_drop(self):
        self.start()
        # The rows are visible before the node has opened its new file for appends.
        self.nodes[3].wait_log(r"\bready db=a\.db .* pages=[1-9]")
        self.nodes[3].process.send_signal(signal.SIGSTOP)
        try:
            self.program("build('a.db', 2).close(); os.remove('a.db')")
        finally:
            self.nodes[3].process.send_signal(signal.SIGCONT)
        self.assertEqual(self.saved_by_third_node(), (7, False))

    def test_a_host_that_missed_the_drop_says_that_its_file_may_be_old(self):
        self.start()
        self.nodes[3].stop()
        self.program("build('a.db', 2).close(); os.remove('a.db')")
        self.nodes[3].start()
        self.assertIn(self.saved_by_third_node(), [(5, True), (7, False)])

    def test_a_file_replaces_a_database_at_a_fixed_path(self):
        cluster = self.cluster(3)
        cluster.session(1, busy_ms=30000).sql("CREATE TABLE t(a)")
        done = marmot.run(
            ["mv", plain_file(cluster.folder / "new", 3), cluster[1].path()],
            preload=True,
        )
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertBecomes(
            lambda: [count(node.path()) for node in cluster.nodes], [3] * 3
        )

    def test_the_directory_of_a_fixed_path_cannot_be_renamed(self):
        folder = self.rows_cluster(1)[1].folder
        done = marmot.run(["mv", folder, f"{folder}.old"], preload=True)
        self.assertIn("busy", done.stdout)

    def test_a_closed_backup_is_complete_for_any_program(self):
        self.start()
        for rows in 6, 7:
            self.program("""
backup = sqlite3.connect("a.bak", timeout=30)
build("a.db", 1).backup(backup); backup.close()
assert os.system("LD_PRELOAD= cp a.bak ../copy") == 0""")
            self.assertEqual(count(self.path("../copy")), rows)

    def test_a_later_host_gets_the_path_of_a_renamed_database(self):
        self.start("-max-log-entries", 16)
        self.program('os.rename("a.db", "b.db")')
        self.assertEqual(
            pane.command("rename", "b.db", "shop", node=self.nodes[1]).returncode, 0
        )
        self.program("for _ in range(80): build('b.db', 1).close()")
        tenants.use_folder(self.nodes.add(4, [self.nodes[1]])).start().wait_ready()
        self.assertRows("b.db", 85)
        self.assertRows("shop", None)


class LocalDamage(DirectoryCase):
    def assertRepaired(self, rows):
        self.assertRows("a.db", rows)
        self.program("build('a.db', 1).close(); build('later.db', 1).close()")
        self.assertRows("a.db", rows + 1)
        self.assertRows("later.db", 1)

    def test_an_older_directory_takes_the_place(self):
        self.start()
        self.path("../older").mkdir()
        plain_file(self.path("../older/a.db"), 2)
        top = self.path("")
        top.rename(top.with_name("away"))
        top.symlink_to("older")
        self.nodes[1].wait_log("another directory is at this path")
        self.assertRepaired(5)
        self.assertIn(2, map(count, list(top.glob("a.db.before-marmot-*"))))

    def test_the_directory_is_deleted(self):
        self.start()
        self.path("").rename(self.nodes.folder / "away")
        self.assertRepaired(5)

    def test_the_wal_is_emptied(self):
        self.start()
        os.truncate(self.path("a.db-wal"), 0)
        self.program("build('a.db', 1).close()", 2)
        self.nodes[1].wait_log("files_changed")
        self.assertRepaired(6)

    def replace_while_down(self, stop, put):
        self.start()
        backup = plain_file(self.nodes.folder / "backup", 2)
        content = backup.read_bytes()
        with marmot.Session(str(self.path("a.db")), busy_ms=30000) as session:
            session.sql("INSERT INTO t VALUES(1)")
            stop(self.nodes[1])
            session.kill()
        put(backup, self.path("a.db"))
        self.nodes[1].start().wait_ready()
        self.assertRepaired(6)
        saved = self.path("").glob("a.db.before-marmot-*")
        self.assertEqual([path.read_bytes() for path in saved], [content])

    def test_a_backup_that_is_copied_in_after_a_stop_is_saved_unchanged(self):
        self.replace_while_down(marmot.Node.stop, shutil.copyfile)

    def test_a_backup_that_is_moved_in_after_a_crash_is_saved_unchanged(self):
        self.replace_while_down(marmot.Node.kill, os.rename)


class OtherFiles(DirectoryCase):
    def test_a_pattern_leaves_new_files_alone_but_detaches_nothing(self):
        self.start()
        for name in "index.bin", "debug.log":
            self.path(name).write_text("no database")
        self.nodes[1].stop()
        self.nodes[1].start("-db-exclude=*.db", "-db-exclude=*.log").wait_ready()
        self.program("build('local.db', 1).close(); build('a.db', 1).close()")
        self.assertRows("a.db", 6)
        self.assertBecomes(lambda: len(self.health()["notices"]), 1)
        status = pane.command("status", node=self.nodes[1]).stdout
        self.assertRegex(status, r"notice: .*: index.bin\. ")
        self.assertRegex(status, "warning: .*a.db matches -db-exclude")
        self.assertFalse(self.path("local.db-marmot").exists())

    def test_a_conflicting_file_fails_health_only_once_it_is_used(self):
        self.start()
        self.nodes[2].stop()
        for node in 1, 2:
            plain_file(self.nodes.folder / "bak", node).rename(self.path("a.bak", node))
        self.assertBecomes(lambda: count(self.path("a.bak", 3)), 1)
        self.nodes[2].start().wait_log("refused db=a.bak")
        self.assertBecomes(lambda: self.health(2)["why"], None)
        self.assertIn("a.bak, which no program uses", str(self.health(2)["warnings"]))
        with marmot.Session(str(self.path("a.bak", 2))) as session:
            session.sql("SELECT * FROM t")
            self.assertEqual(self.health(2)["status"], "locked")

    def test_removing_the_only_holder_of_an_import_needs_confirmation(self):
        cluster = self.cluster(3)
        path = plain_file(cluster[3].folder / "only.db", 1)
        pane.command("attach", f"only={path}", node=cluster[3])
        cluster[3].wait_log("ready db=only")
        time.sleep(1)  # Node 1 does not host the database, and logs nothing about it.
        cluster[3].kill()
        done = pane.command("remove", 3, node=cluster[1])
        self.assertRegex(done.stdout, "the imported file of only.*-yes")
