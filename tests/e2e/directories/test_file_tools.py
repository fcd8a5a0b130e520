"""cp, install, mv, tar and rm with Marmot, under nodes with their own user."""

import unittest

import marmot
from file_calls import count, plain_file
from service_user import SERVICE, WEB, ServiceUserCase, as_user

import pane

CREATE = "'CREATE TABLE t(a); INSERT INTO t VALUES(1)'"
INSERT = "'INSERT INTO t VALUES(1)'"
IMPATIENT = "sqlite3 -cmd '.timeout 1'"
SQLITE = "sqlite3 -cmd '.timeout 20000'"


class Tools(ServiceUserCase):
    flags = ("-shards", 2)
    directory_mode = 0o2775

    def setUp(self):
        super().setUp()
        self.succeed(f"mkdir -m 2775 d/s; {SQLITE} d/s/a.db {CREATE}")
        self.assertRows("s/a.db", 1)

    def shell(self, script, user=0):
        node = self.hosts[1]
        script = f"cd {node.folder}; umask 022; export MARMOT_LOG=stderr; {script}"
        command = [node.program, "run", "--", "sh", "-ec", script]
        return marmot.run([*as_user(user), *command])

    def succeed(self, script):
        done = self.shell(script)
        self.assertEqual(done.returncode, 0, done.stdout)

    def refused(self, script, user=0):
        done = self.shell(script, user)
        self.assertNotEqual(done.returncode, 0, script)
        return done.stdout

    def source(self, name, rows):
        plain_file(self.hosts.folder / name, rows).chmod(0o644)
        return self.hosts.folder / name

    def assertRows(self, name, rows):
        for node in reversed(self.hosts.nodes):
            self.assertBecomes(lambda node=node: count(node.dbs / name), rows)

    def test_a_backup_can_be_made_repeated_and_removed(self):
        for copy in "cp -aT d copy", "cp -rT d copy", "cp -aT d/s copy":
            self.succeed(f"{copy}; {copy}; rm -r copy")
        self.succeed("cp -a d/s copy")
        self.assertIn("-cleanup", self.refused(f"{IMPATIENT} copy/a.db {INSERT}"))
        copy = self.hosts[1].folder / "copy/a.db"
        marmot.run([marmot.MARMOT, "-cleanup", "-db-path", copy])
        self.succeed(f"sqlite3 copy/a.db {INSERT}")
        self.assertRows("s/a.db", 1)
        self.hosts[1].stop()
        self.refused("cp copy/a.db d/s/a.db")
        self.refused("rm d/s/a.db")
        self.refused(f"{IMPATIENT} d/s/a.db {INSERT}")

    def test_the_managed_directory_cannot_be_replaced(self):
        for mv in "mv", "env -u LD_PRELOAD mv":
            for source in "d", "d/.marmot-claim", "$PWD":
                self.assertIn("busy", self.refused(f"{mv} {source} {source}.old"))
        self.assertIn("subdirectory of -db-dir", self.refused("mv d e"))
        self.succeed("cp -a d copy; mv copy moved; rm -r moved")
        self.succeed(f"{SQLITE} d/s/a.db {INSERT}")
        self.assertRows("s/a.db", 2)

    def test_a_distant_parent_of_a_claim_cannot_be_renamed(self):
        self.succeed("mkdir -p p/1/2/3/4/d; touch $(seq -f p/f%g 1100); mv p q")
        self.succeed(f"{self.hosts[1].program} -claim -db-dir q/1/2/3/4/d")
        for mv in "mv", "env -u LD_PRELOAD mv":
            self.assertIn("busy", self.refused(f"{mv} q p"))
        self.assertIn("search", self.refused("ulimit -n 6; mv q p"))

    def test_a_link_to_a_managed_path_is_swapped_only_for_another(self):
        self.succeed("mkdir e")
        for ln in "ln", "env -u LD_PRELOAD ln":
            self.succeed("ln -s e link")
            for target in "d", "d/s", "d/s/a.db", "$PWD":
                self.succeed(f"{ln} -sfn {target} link")
                self.assertIn("busy", self.refused(f"{ln} -sfn e link"))
            self.succeed("rm link")

    def test_an_emptied_directory_stays_managed_while_its_node_is_down(self):
        self.succeed("rm -r d/s")
        self.hosts[1].stop()
        for rm in "rm", "env -u LD_PRELOAD rm":
            self.assertIn("busy", self.refused(f"{rm} -rf d"))
            output = self.refused(f"{IMPATIENT} d/b.db {CREATE}")
            self.assertIn("wait until it has restarted", output)
        self.assertIn("-cleanup", self.refused("rm d/.marmot-claim"))
        self.assertTrue((self.hosts[1].dbs / ".marmot-rules").exists())

    def test_a_file_that_is_deleted_and_copied_again_is_replicated(self):
        self.succeed("tar cf s.tar d/s")
        self.refused(f"cp -f {self.source('new.db', 9)} d/s/a.db")
        self.assertRows("s/a.db", 1)
        self.succeed(f"{SQLITE} d/b.db {CREATE}")
        tools = "cp --remove-destination", "cp -p --remove-destination", "install"
        for rows, tool in enumerate(tools, 2):
            self.succeed(f"{tool} {self.source(f'{rows}.db', rows)} d/b.db")
            self.assertRows("b.db", rows)
        self.succeed(f"{SQLITE} d/s/a.db {INSERT}")
        self.assertRows("s/a.db", 2)
        self.succeed(
            "tar xf s.tar --exclude='*-wal' --exclude='*-shm' --exclude='*-marmot*'"
        )
        self.assertRows("s/a.db", 1)

    def test_a_hard_link_is_replicated_once_its_database_is_gone(self):
        self.succeed("ln d/s/a.db d/s/b.db")
        self.hosts[1].wait_log("hard_link_locked")
        self.succeed(f"rm d/s/a.db; {SQLITE} d/s/b.db {INSERT}")
        self.assertRows("s/b.db", 2)
        # rsync --backup keeps the old file in this way.
        self.succeed(f"ln d/s/b.db d/s/c.db; mv {self.source('new.db', 9)} d/s/b.db")
        self.assertRows("s/b.db", 9)
        self.assertRows("s/c.db", 2)

    def test_a_rollback_through_a_hard_link_leaves_the_saved_copies_alone(self):
        self.succeed(f"ln d/s/a.db old; mv {self.source('new.db', 9)} d/s/a.db")
        self.succeed(f"mv old d/s/a.db; {SQLITE} d/s/a.db {INSERT}")
        self.assertRows("s/a.db", 2)
        self.assertEqual((self.hosts[1].dbs / "s/a.db").stat().st_nlink, 1)
        saved = self.hosts[1].dbs.glob("s/a.db.dropped-*[0-9]")
        self.assertEqual(sorted(map(count, saved)), [1, 9])

    def test_removing_a_directory_does_not_import_its_saved_copies(self):
        self.succeed("rm d/s/a.db; rmdir d/s; ls d/s.a.db.dropped-*")
        self.assertNotIn("incoming", self.hosts[1].log())

    def test_a_saved_copy_moves_with_its_wal_in_either_order(self):
        self.succeed(
            f"{SQLITE} x.db '.dbconfig no_ckpt_on_close on' "
            f"'PRAGMA journal_mode=WAL' {CREATE}"
        )
        directory = self.hosts[1].dbs
        for suffix in ("", "-wal"):
            content = (self.hosts[1].folder / f"x.db{suffix}").read_bytes()
            (directory / f"s/x.db.dropped-1700000000{suffix}").write_bytes(content)
        self.succeed(
            "mkdir d/t d/u; x=x.db.dropped-1700000000; "
            "mv d/s/$x-wal d/s/$x d/t; mv d/t/$x d/t/$x-wal d/u; rmdir d/u"
        )
        self.assertEqual(count(directory / "u.x.db.dropped-1700000000"), 1)

    def test_a_database_is_replaced_in_a_directory_of_another_user(self):
        self.succeed(f"install -m 444 {self.source('new.db', 9)} read-only.db")
        self.refused("mv read-only.db d/s/a.db")
        self.assertRows("s/a.db", 1)
        self.succeed("chmod 644 read-only.db; mv read-only.db d/s/a.db")
        self.assertRows("s/a.db", 9)

    def test_a_move_succeeds_if_the_node_sees_the_file_before_it_has_access(self):
        # mv stops after it has placed the file and set its group, before the chmod.
        stop = "inject=fchownat:signal=STOP:when=1"
        source = self.source("new.db", 9)
        self.succeed(
            f"strace -D -o /dev/null -e {stop} mv {source} d/s/a.db & "
            "until grep -q 'forbidden db=' log; do kill -0 $!; sleep 0.1; done; "
            "kill -CONT $!; wait $!"
        )
        self.assertRows("s/a.db", 9)

    def test_a_file_can_be_renamed_as_soon_as_the_node_has_access(self):
        node = self.hosts[1]
        self.source("c.db", 2).rename(node.dbs / "c.db")
        node.wait_log("forbidden db=c.db")
        self.succeed("chmod 666 d/c.db; mv d/c.db d/s/a.db")
        self.assertRows("s/a.db", 2)

    def test_a_file_can_be_renamed_as_soon_as_it_is_repaired(self):
        node = self.hosts[1]
        intact = self.source("intact.db", 2).read_bytes()
        damaged = self.source("c.db", 2)
        damaged.write_bytes(intact[:100].ljust(len(intact), b"x"))
        damaged.chmod(0o666)
        damaged.rename(node.dbs / "c.db")
        node.wait_log("refused db=c.db")
        (node.dbs / "c.db").write_bytes(intact)
        self.succeed("mv d/c.db d/s/a.db")
        self.assertRows("s/a.db", 2)

    def test_a_move_is_replicated_or_fails(self):
        (self.hosts.folder / "t").mkdir(0o755)
        self.succeed(f"mv {self.source('t/y.db', 2).parent} {self.source('z.db', 3)} d")
        self.assertRows("t/y.db", 2)
        self.assertRows("z.db", 3)
        self.succeed(f"mkdir u; install -m 444 {self.source('x.db', 1)} u")
        self.refused("mv u/x.db d")
        self.assertBecomes(
            lambda: "incoming" in pane.command("list", node=self.hosts[1]).stdout, False
        )
        self.assertIn("not replicated yet", self.refused("mv u d"))

    def test_a_directory_that_the_node_cannot_write_has_a_remedy(self):
        remedy = f"uid {SERVICE}.*chmod g"
        output = self.refused(f"mkdir d/w; sqlite3 d/w/a.db {CREATE}", WEB)
        self.assertRegex(output, remedy)
        self.assertRegex(self.refused(f"mv {self.source('x.db', 1)} d/w"), remedy)

    def test_a_database_replaces_a_directory_while_a_node_is_down(self):
        self.hosts[3].stop()
        self.succeed(f"rm -r d/s; {SQLITE} d/s {CREATE}")
        self.start(self.hosts[3])
        self.assertBecomes((self.hosts[3].dbs / "s").is_file, True)
        self.assertRows("s", 1)

    def test_a_forbidden_file_fails_health_once_a_program_writes_to_it(self):
        node = self.hosts[1]
        path = self.source("c.db", 2).rename(node.dbs / "c.db")
        node.wait_log("not_healthy db=c.db")
        self.assertNotRegex(pane.command("status", node=node).stdout, "(?m)^(unhealthy|health):")
        self.assertEqual(pane.ask(node, "/health").status, 200)
        marmot.cli(path, "INSERT INTO t VALUES(1)", preload=False).check_returncode()
        self.assertBecomes(
            lambda: "health: locked" in pane.command("status", node=node).stdout, True
        )

    def test_a_conflict_reports_the_size_of_the_file(self):
        node = self.hosts[1]
        self.source("c.db", 2).rename(node.dbs / "c.db")
        node.wait_log("forbidden db=c.db")
        self.succeed(f"{SQLITE} {self.hosts[2].dbs}/c.db {CREATE}")
        (node.dbs / "c.db").chmod(0o666)
        node.wait_log("the file has 2 pages.*marmot restore")


if __name__ == "__main__":
    unittest.main()
