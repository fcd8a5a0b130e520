"""Nodes, and programs of other users. Needs root, to be all of them."""

import errno
import os
import shutil
import socket
import stat
import struct
import subprocess
import unittest

import guest
import marmot
from case import Case
from marmot import eventually
from users import GROUP, OTHER, SERVICE, WEB, acting_as, as_user

import pane

COUNT = "SELECT count(*) FROM rows"


def access_list(*entries):
    """As the kernel keeps it: whom it is about, what that one may, a number."""
    return struct.pack("<I", 2) + b"".join(
        struct.pack("<HHI", *entry) for entry in entries)


@unittest.skipIf(os.geteuid() != 0, "needs root, to start programs as others")
class Users(Case):
    def packaged(self, n, umask="022", mode=0o2775, databases=("main",)):
        """Nodes of a service user, in folders that belong to it and to a group.

        The products are copied: others may have no way to the build folder."""
        cluster = self.cluster(n, start=False, databases=databases)
        cluster.folder.chmod(0o755)
        self.build = cluster.folder / "build"
        self.build.mkdir()
        for product in marmot.MARMOT, marmot.PRELOAD, marmot.BUILD / "libmarmot.so":
            shutil.copy(product, self.build)
        for node in cluster.nodes:
            os.chown(node.folder, SERVICE, GROUP)
            node.folder.chmod(mode)
            node.program = self.build / "marmot"
            node.start_command([*as_user(SERVICE, umask), *node.command()])
        for node in cluster.nodes:
            node.wait_ready()
        return cluster

    def test_a_drop_needs_write_permission_on_the_directory(self):
        node = self.packaged(1)[1]
        self.assertEqual(self.sql(WEB, node.path(), "CREATE TABLE t(a)").stdout, "")

        def drop(*identity):
            """Sends SESSION_FILE without the library's own check."""
            with acting_as(*identity), socket.socket(socket.AF_UNIX) as line:
                line.connect(f"{node.path()}-marmot")
                line.sendall(struct.pack("<IBBHIBQ", 13, 1, 30, 0, 3, 0, node.folder.stat().st_ino))
                kind, result = 0, 1000
                while result == 1000:
                    _, _, kind, _, result = struct.unpack("<IBBHI", line.recv(12))
                return kind, result

        node.wait_log("ready db=main .*txid=1")
        self.assertEqual(drop(OTHER), (90, errno.EACCES))
        node.folder.chmod(0o3775)
        self.assertEqual(drop(OTHER, GROUP), (90, errno.EPERM))
        self.assertEqual(drop(WEB, GROUP), (90, 0))

    def test_a_file_that_the_node_cannot_write_replaces_nothing(self):
        node = self.packaged(1, mode=0o755)[1]
        self.assertEqual(self.sql(SERVICE, node.path(), "CREATE TABLE t(a)").stdout, "")
        new = node.folder / "new"
        marmot.make_database(new, "CREATE TABLE rows(a)")
        done = marmot.run(["mv", new, node.path()], preload=True)
        self.assertIn("Permission denied", done.stdout)
        self.assertEqual(self.sql(SERVICE, node.path(), "INSERT INTO t VALUES(1)").stdout, "")
        os.chown(new, SERVICE, GROUP)
        self.assertEqual(marmot.run(["mv", new, node.path()], preload=True).returncode, 0)
        self.assertSees(node, [(0,)], COUNT)

    def sql(self, user, path, statement, umask="022", group=GROUP):
        return marmot.run(
            [*as_user(user, umask, group), "env",
             f"LD_PRELOAD={self.build}/libmarmot-preload.so",
             "sqlite3", "-batch", "-cmd", ".timeout 10000", path, statement])

    def assertWrites(self, user, path, statement, **how):
        done = self.sql(user, path, statement, **how)
        self.assertEqual((done.returncode, done.stdout), (0, ""))

    def assertMode(self, path, expected):
        """The socket's follows as soon as the node has opened the database."""
        if not eventually(lambda: self.mode(path) == expected):
            self.fail(f"{path} has {self.mode(path):o}, not {expected:o}")

    def mode(self, path):
        return stat.S_IMODE(os.stat(path).st_mode)

    def test_marmot_run_needs_no_rights(self):
        cluster = self.packaged(3)
        done = marmot.run(
            [*as_user(WEB), self.build / "marmot", "run", "--",
             "env", "-u", "LD_PRELOAD", "sqlite3", "-cmd", ".timeout 10000",
             cluster[1].path(), "CREATE TABLE rows(n); INSERT INTO rows VALUES(1)"])
        self.assertEqual((done.returncode, done.stdout), (0, ""))
        for node in cluster.nodes:
            self.assertSees(node, [(1,)], COUNT)

    def supervised(self, wrapper, path, statement):
        """Root starts marmot run; the wrapper then changes who the program is."""
        return marmot.run(
            [marmot.MARMOT, "run", "--", "env", "-u", "LD_PRELOAD", *wrapper,
             "sqlite3", "-batch", "-cmd", ".timeout 10000", path, statement])

    def test_marmot_run_uses_the_identity_of_the_program(self):
        node = self.packaged(1, umask="002")[1]
        path, insert = node.path(), "INSERT INTO rows VALUES(1)"
        done = self.supervised(as_user(WEB, "007"), path, "CREATE TABLE rows(n)")
        self.assertEqual((done.returncode, done.stdout), (0, ""))

        stranger = as_user(OTHER, group=OTHER)
        powerless_root = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"]
        read_only = ["unshare", "-m", "sh", "-c",
                     f'mount --bind -o ro {node.folder} {node.folder} && exec "$@"', "sh"]
        for wrapper in stranger, powerless_root, read_only:
            done = self.supervised(wrapper, path, insert)
            self.assertRegex(done.stdout, "readonly|unable to open", wrapper)
        self.assertSees(node, [(0,)], COUNT)

        member = ["setpriv", f"--reuid={OTHER}", f"--regid={OTHER}", f"--groups={GROUP}"]
        done = self.supervised(member, path, insert)
        self.assertEqual((done.returncode, done.stdout), (0, ""))
        self.assertSees(node, [(1,)], COUNT)

    def test_marmot_run_uses_the_mounts_of_the_program(self):
        cluster = self.packaged(1)
        node, elsewhere = cluster[1], cluster.folder / "elsewhere"
        elsewhere.mkdir()
        mounts = ["unshare", "-m", "sh", "-c",
                  (f"mount --bind {node.folder} {elsewhere} && "
                   f'mount -t tmpfs none {node.folder} && cd {elsewhere} && exec "$@"'), "sh"]
        for path, statement in ((os.path.basename(node.path()), "CREATE TABLE rows(n)"),
                                (node.path(), "CREATE TABLE private(n)")):
            done = self.supervised(mounts, path, statement)
            self.assertEqual((done.returncode, done.stdout), (0, ""))
        self.assertSees(node, [("rows",)], "SELECT name FROM sqlite_master")

    def test_marmot_run_serves_a_sandbox_without_privileges(self):
        node = self.packaged(1, umask="002")[1]
        sandbox = ["unshare", "--map-current-user", "-m"]
        if marmot.run([*as_user(WEB), *sandbox, "true"]).returncode != 0:
            self.skipTest("users may not create namespaces here")
        done = marmot.run(
            [*as_user(WEB), self.build / "marmot", "run", "--", "env", "-u", "LD_PRELOAD",
             *sandbox, "sqlite3", "-cmd", ".timeout 10000", node.path(),
             "CREATE TABLE rows(n); INSERT INTO rows VALUES(1)"])
        self.assertEqual((done.returncode, done.stdout), (0, ""))
        self.assertSees(node, [(1,)], COUNT)

    def test_nobody_meets_a_wal_before_it_has_its_mode(self):
        """SQLite makes it with the umask first; here that lasts."""
        slow = ["strace", "-f", "-qq", "-o", "/dev/null", "-e", "trace=fchmod",
                "-e", "inject=fchmod:delay_enter=200000"]
        for of_node, of_program, pause in (slow, [], 0.1), ([], slow, 0):
            node = self.packaged(1)[1]
            if of_node:
                tracer = marmot.spawn([*of_node, "-p", node.process.pid])
                self.addCleanup(tracer.wait)
                self.addCleanup(tracer.kill)
            done = marmot.run(
                [*of_program, *as_user(WEB), "env",
                 f"LD_PRELOAD={self.build}/libmarmot-preload.so", "sqlite3",
                 "-cmd", ".timeout 10000", node.path(), ".system sleep 0.2",
                 "CREATE TABLE rows(n)", *[f".system sleep {pause}"] * (pause > 0),
                 "INSERT INTO rows VALUES(1)"])
            self.assertEqual(done.returncode, 0, done.stdout)

    def test_a_service_an_application_and_their_group(self):
        """The application makes the database; it and others of the group write
        on each node, whoever made the copy there."""
        cluster = self.packaged(3)
        self.assertWrites(WEB, cluster[1].path(), "CREATE TABLE rows(tag, n)")
        for node in cluster.nodes:
            self.assertSees(node, [(3 * (node.id - 1),)], COUNT)
            for user in WEB, OTHER, SERVICE:
                self.assertWrites(user, node.path(),
                                  "INSERT INTO rows VALUES('x', 1)")
        for node in cluster.nodes:
            self.assertSees(node, [(9,)], COUNT)
            self.assertMode(node.path(), 0o664)
        self.assertEqual(cluster.stop(), [0] * 3)

    def test_root_creates_a_database_where_the_node_writes_through_its_group(self):
        cluster = self.packaged(1, mode=0o775)
        node = cluster[1]
        os.chown(node.folder, 0, GROUP)
        singleton = [marmot.MARMOT, "run", "-singleton", node.path(), "--", "sqlite3", "-cmd"]
        sql = "CREATE TABLE rows(n); INSERT INTO rows VALUES(1)"
        done = marmot.run([*singleton, ".timeout 10000", node.path(), sql])
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertWrites(SERVICE, node.path(), "INSERT INTO rows VALUES(2)")
        self.assertSees(node, [(2,)], COUNT)

    def test_a_program_reads_before_there_is_anything(self):
        """SQLite has made an empty file for it; the node can write that one when
        another node brings the content."""
        cluster = self.packaged(3)
        for node in cluster.nodes[1:]:
            done = self.sql(WEB, node.path(), "SELECT count(*) FROM sqlite_master")
            self.assertEqual(done.stdout, "0\n")
        self.assertWrites(WEB, cluster[1].path(), "CREATE TABLE rows(tag, n)")
        for node in cluster.nodes:
            self.assertSees(node, [(0,)], COUNT)

    def test_a_private_database_is_private_everywhere(self):
        """umask 077 counts for the copies that nodes make."""
        cluster = self.packaged(3, "077")
        self.assertWrites(SERVICE, cluster[1].path(),
                          "CREATE TABLE rows(tag, n)", umask="077")
        for node in cluster.nodes:
            self.assertSees(node, [(0,)], COUNT)
            for suffix in "", "-wal", "-marmot", "-marmot-slot":
                self.assertMode(node.path() + suffix, 0o600)

    def test_a_copy_in_a_folder_for_all(self):
        """As in /tmp: others may read what SQLite lets them read, and whoever
        may not write the file may not write through the node."""
        cluster = self.packaged(2, mode=0o1777)
        self.assertWrites(SERVICE, cluster[1].path(),
                          "CREATE TABLE rows(tag, n)")
        for node in cluster.nodes:
            self.assertSees(node, [(0,)], COUNT)
            self.assertMode(node.path(), 0o644)
            done = self.sql(OTHER, node.path(), "INSERT INTO rows VALUES(1, 1)")
            self.assertRegex(done.stdout, "readonly")
            self.assertMode(node.path() + "-marmot", 0o666)
            self.assertMode(node.path() + "-marmot-slot", 0o600)
            done = self.sql(OTHER, node.path(), "PRAGMA marmot_status")
            self.assertIn("state=ready", done.stdout)

    def test_a_file_that_the_node_may_not_write(self):
        """It is said, the other database goes on, and so does this one as soon
        as the rights are there."""
        cluster = self.packaged(1, databases=("main", "second"))
        node = cluster[1]
        self.assertWrites(WEB, node.path(), "CREATE TABLE rows(tag, n)")
        self.assertWrites(WEB, node.path("second"), "CREATE TABLE rows(tag, n)",
                          umask="073")  # the library shares only mode 600
        node.wait_log("forbidden db=second .*chmod")
        done = self.sql(WEB, node.path("second"), "PRAGMA marmot_status;"
                        "INSERT INTO rows VALUES('x', 1)")
        self.assertRegex(done.stdout, "readonly database")
        self.assertRegex(done.stdout, "state=opening .*chmod")
        self.assertEqual(pane.ask(node, "/health").status, 503)
        self.assertWrites(WEB, node.path(), "INSERT INTO rows VALUES('x', 1)")
        for suffix in "", "-wal", "-shm":
            if os.path.exists(node.path("second") + suffix):
                os.chmod(node.path("second") + suffix, 0o660)
        self.assertTrue(eventually(
            lambda: pane.ask(node, "/health").status == 200))
        self.assertWrites(WEB, node.path("second"),
                          "INSERT INTO rows VALUES('x', 1)")
        self.assertEqual(node.stop(), 0)

    def test_a_node_that_root_started_first(self):
        """Its files are root's: the service user is told what to do."""
        cluster = self.packaged(1)
        node = cluster[1]
        self.assertEqual(node.stop(), 0)
        shutil.rmtree(node.raft)
        node.start().wait_ready()
        self.assertEqual(node.stop(), 0)
        node.start_command([*as_user(SERVICE), *node.command()])
        self.assertExits(node, f"may not write .*chown -R USER {node.raft}")
        subprocess.run(["chown", "-R", str(SERVICE), node.raft], check=True)
        node.start_command([*as_user(SERVICE), *node.command()]).wait_ready()

    def test_a_start_with_a_file_that_the_node_may_not_read(self):
        """Somebody's umask is no reason to keep the other databases closed."""
        cluster = self.packaged(1, databases=("main", "second"))
        node = cluster[1]
        for name in cluster.databases:
            self.assertWrites(WEB, node.path(name), "CREATE TABLE rows(tag, n)")
        self.assertEqual(node.stop(), 0)
        os.chmod(node.path("second"), 0o600)
        node.start_command([*as_user(SERVICE), *node.command()])
        node.wait_log("forbidden db=second .*chmod")
        self.assertWrites(WEB, node.path(), "INSERT INTO rows VALUES('x', 1)")
        os.chmod(node.path("second"), 0o660)
        node.wait_log("ready db=second")
        self.assertWrites(WEB, node.path("second"),
                          "INSERT INTO rows VALUES('x', 1)")

    def test_an_empty_file_is_healthy_once_its_permissions_are_fixed(self):
        """No write is needed to end the complaint."""
        node = self.packaged(1)[1]
        self.assertEqual(node.stop(), 0)
        os.close(os.open(node.path(), os.O_CREAT, 0o600))
        node.start_command([*as_user(SERVICE), *node.command()])
        node.wait_log("forbidden db=main .*chmod")
        os.chmod(node.path(), 0o666)
        node.wait_ready()
        self.assertTrue(eventually(
            lambda: pane.ask(node, "/health").status == 200))

    def test_a_wal_that_the_node_may_not_write(self):
        """One that a program left is no reason to stop either."""
        node, _ = self.shared_database(0o664)
        self.assertEqual(node.stop(), 0)
        wal = node.path() + "-wal"
        os.unlink(wal)
        with open(wal, "w") as file:
            file.write("The node would replace an empty one.")
        os.chmod(wal, 0o600)
        node.start_command([*as_user(SERVICE), *node.command()])
        node.wait_log("forbidden db=main .*chmod")
        os.unlink(wal)
        node.wait_log("ready db=main")
        self.assertEqual(node.stop(), 0)

    def shared_database(self, mode):
        """One that WEB has made, and the pages of it."""
        node = self.packaged(1)[1]
        self.assertWrites(WEB, node.path(), "CREATE TABLE rows(tag, n)")
        node.wait_log("ready db=main .*txid=1")
        pages = marmot.pages(node.path())
        os.chmod(node.path(), mode)
        return node, pages

    def guest_of(self, node, user, *groups):
        with acting_as(user, *groups):
            one = guest.Guest(node.path())
        self.addCleanup(one.socket.close)
        return one

    def test_who_may_read_may_only_read(self):
        """It is told so when it asks for the write lock; its pages and its
        questions about transactions change nothing."""
        node, pages = self.shared_database(0o644)
        reader = self.guest_of(node, OTHER)
        self.assertEqual(reader.hello(), guest.WELCOME)
        self.assertEqual(reader.call(guest.STATUS), guest.TEXT)
        reader.send(guest.LOCK)
        kind, payload = reader.receive()
        self.assertEqual((kind, payload[:4]), (guest.REFUSED, b"\x02\0\0\0"))
        self.assertIn(f"user {OTHER} may not write", payload.decode())
        reader.propose([(2, bytes(4096))], len(pages) // 4096)
        self.assertEqual(reader.call(guest.RESUME, struct.pack(
            "<6Q", 1, 2, 3, 4, 1, 5)), guest.UNKNOWN)
        self.assertEqual(marmot.pages(node.path()), pages)

    def test_who_may_nothing_is_sent_away(self):
        node, _ = self.shared_database(0o660)
        self.assertWrites(WEB, node.path(), "INSERT INTO rows VALUES('x', 1)")
        self.assertMode(node.path() + "-marmot", 0o660)
        with self.assertRaises(PermissionError):
            self.guest_of(node, OTHER)
        os.chmod(node.path() + "-marmot", 0o666)  # whatever that one says
        stranger = self.guest_of(node, OTHER)
        self.assertEqual(stranger.receive()[0], guest.REFUSED)
        self.assertIsNone(stranger.receive()[0])

    def test_what_the_file_says_now_counts(self):
        """Also for a program that is connected, from its next lock on."""
        node, _ = self.shared_database(0o664)
        member = self.guest_of(node, OTHER, GROUP)
        self.assertEqual(member.hello(), guest.WELCOME)
        for mode, answer in ((0o664, guest.GRANT), (0o644, guest.REFUSED),
                             (0o664, guest.GRANT)):
            os.chmod(node.path(), mode)
            self.assertEqual(member.call(guest.LOCK), answer)
            if answer == guest.GRANT:
                member.unlock()

    def test_who_is_named_in_the_access_list_writes(self):
        """And members of the file's group, to whom it gives nothing, do not,
        though the mode shows the group's right."""
        node, _ = self.shared_database(0o664)
        self.assertEqual(node.stop(), 0)
        everybody = 0xffffffff
        try:
            os.setxattr(node.path(), "system.posix_acl_access", access_list(
                (1, 6, everybody), (2, 6, SERVICE), (2, 6, OTHER),
                (4, 0, everybody), (16, 6, everybody), (32, 0, everybody)))
        except OSError as error:
            self.skipTest(f"no access lists here: {error}")
        node.start_command([*as_user(SERVICE), *node.command()]).wait_ready()
        self.assertWrites(OTHER, node.path(), "INSERT INTO rows VALUES('x', 1)",
                          group=OTHER)
        with self.assertRaises(PermissionError):
            self.guest_of(node, OTHER + 1, GROUP)

    def test_a_socket_that_is_no_node_s_is_told_nothing(self):
        """Another user has made it beside a private database, as in /tmp."""
        cluster = self.packaged(1, mode=0o1777)
        self.assertEqual(cluster[1].stop(), 0)
        path = cluster[1].path()
        marmot.make_database(path, "CREATE TABLE rows(tag, n)")
        os.chown(path, WEB, GROUP)
        os.chmod(path, 0o600)
        os.unlink(path + "-marmot")
        with acting_as(OTHER), socket.socket(socket.AF_UNIX) as false_node:
            false_node.bind(path + "-marmot")
            os.chmod(path + "-marmot", 0o666)
            false_node.listen()
            false_node.settimeout(10)
            os.seteuid(0)
            done = self.sql(WEB, path, "PRAGMA marmot_status; SELECT count(*) "
                            "FROM rows; INSERT INTO rows VALUES('secret', 1)")
            self.assertIn(f"runs as user {OTHER}", done.stdout)
            self.assertIn("readonly database", done.stdout)
            self.assertTrue(done.stdout.endswith("\n0\n"), done.stdout)
            self.assertEqual(false_node.accept()[0].recv(1), b"")
