"""Status lists the programs that use each database, and doctor checks their setup."""

import json
import os
import subprocess
import unittest

import guest
import marmot
from case import ROWS, Case
from methods import SUPERVISED, session_with
from service_user import OTHER, SERVICE, WEB, ServiceUserCase, as_user

import pane

INSERT, READ = "INSERT INTO rows VALUES('x', 1)", "SELECT count(*) FROM rows"


def programs(node):
    return pane.status(node)["databases"][0]["programs"]


def methods(node):
    return {program["pid"]: program["method"] for program in programs(node)}


class Programs(Case):
    def setUp(self):
        self.hosts = self.rows_cluster(1)
        self.node = self.hosts[1]

    def test_each_method_is_named(self):
        self.assertNotIn("PROGRAM", pane.command("status", "-all", node=self.node).stdout)
        sessions = [
            session_with(self, method, self.node.path())
            for method in ("shared", "compiled-in", "system-calls", "supervised")
        ]
        for session in sessions:
            self.writes(session, INSERT)
        first, second, third = (session.process.pid for session in sessions[:3])
        listed = programs(self.node)
        self.assertEqual([p["pid"] for p in listed[:3]], [first, second, third])
        self.assertEqual(
            [(p["name"], p["method"]) for p in listed],
            [("python3", method) for method in ("vfs", "vfs", "libc", "run")],
        )
        self.assertNotIn("PROGRAM", pane.command("status", node=self.node).stdout)
        printed = pane.command("status", "-all", node=self.node).stdout
        self.assertRegex(printed, rf"(?m)^python3 +main +vfs +{first} {second}$")
        self.assertRegex(printed, rf"(?m)^python3 +main +libc +{third} +MARMOT_FIND_SQLITE is off$")
        self.assertRegex(printed, r"(?m)^python3 +main +run +\d+ +it is static or pure Go")
        self.assertEqual([p["no_vfs_reason"] for p in listed[:3]], [None, None, "MARMOT_FIND_SQLITE is off"])

    def test_the_reason_outlasts_the_connection(self):
        library = marmot.alone(marmot.PRELOAD, self.hosts.folder)
        command, env = ["sqlite3", self.node.path()], marmot.environment(False, LD_PRELOAD=library)
        with marmot.spawn(command, stdin=subprocess.PIPE, text=True, env=env) as shell:
            print(f".timeout 20000\n{INSERT};\n.open :memory:", file=shell.stdin, flush=True)
            self.assertSees(self.node, [(1,)], READ)
            self.assertBecomes(lambda: pane.status(self.node)["node"]["sessions"], 0)
            [listed] = programs(self.node)
            self.assertEqual(listed["method"], "libc")
            self.assertIsNotNone(listed["no_vfs_reason"])

    def test_a_program_is_listed_between_its_connections_until_it_exits(self):
        command, env = ["sqlite3", self.node.path()], marmot.environment(True)
        with marmot.spawn(command, stdin=subprocess.PIPE, text=True, env=env) as shell:
            print(f"{INSERT};\n.open :memory:", file=shell.stdin, flush=True)
            self.assertSees(self.node, [(1,)], READ)
            self.assertBecomes(lambda: pane.status(self.node)["node"]["sessions"], 0)
            self.assertEqual(methods(self.node), {shell.pid: "vfs"})
        self.assertBecomes(lambda: programs(self.node), [])

    def test_a_program_without_marmot_is_named(self):
        session = self.hosts.session(1, preload=False)
        session.sql(READ)
        self.assertBecomes(lambda: methods(self.node), {session.process.pid: "none"})
        printed = pane.command("status", node=self.node).stdout
        self.assertRegex(printed, r"(?m)^python3 +main +none \(cannot write\)")

    def test_status_finds_a_program_without_marmot_behind_the_application(self):
        application, worker = self.hosts.session(1), self.hosts.session(1, preload=False)
        self.writes(application, INSERT)
        worker.sql(READ)
        printed = pane.command("status", "main", node=self.node).stdout
        self.assertRegex(printed, rf"(?m)^python3 +main +vfs +{application.process.pid}$")
        self.assertRegex(printed, rf"(?m)^python3 +main +none \(cannot write\) +{worker.process.pid}$")

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_status_does_not_read_a_long_list_of_locks_to_its_end(self):
        application, worker = self.hosts.session(1), self.hosts.session(1, preload=False)
        self.writes(application, INSERT)
        worker.sql(READ)
        # Real locks would slow down the other tests. This list omits the worker.
        locks = self.node.folder / "locks"
        locks.write_text("1: POSIX ADVISORY READ 1 00:01:1 0 0\n" * 40000, "ascii")
        script = 'mount --bind "$0" /proc/locks && exec "$@"'
        status = marmot.MARMOT, "status", "main", "-pane", f"127.0.0.1:{self.node.pane}"
        with open(self.node.path(), "rb"):  # A process without a lock is not listed.
            printed = marmot.run(["unshare", "-m", "sh", "-c", script, locks, *status]).stdout
        self.assertRegex(printed, rf"(?m)^python3 +main +none \(cannot write\) +{worker.process.pid}$")

    def test_a_refused_job_is_named_once_after_it_has_exited(self):
        def notices():
            return pane.status(self.node)["health"]["notices"]

        for _ in range(2):
            job = ["sqlite3", "-cmd", ".timeout 4000", self.node.path(), INSERT]
            with marmot.spawn(job, stderr=subprocess.DEVNULL, env=marmot.environment(False)) as run:
                self.assertNotEqual(run.wait(), 0)
            said = f"sqlite3 (pid {run.pid}) had {self.node.path()} open without Marmot"
            self.assertBecomes(lambda said=said: [said in text for text in notices()], [True])
        self.assertRegex(pane.command("status", node=self.node).stdout, "(?s)^healthy.*marmot run")

    def test_a_reader_with_marmot_is_not_taken_for_one_without(self):
        for method in "shared", "supervised":
            session = session_with(self, method, self.node.path())
            session.sql(READ)
            self.assertNotIn("none", methods(self.node).values())
            session.close()

    def test_a_supervisor_that_started_with_the_library_is_recognized(self):
        session = self.enterContext(marmot.Session(self.node.path(), via=SUPERVISED))
        session.sql(READ)
        self.assertBecomes(lambda: len(programs(self.node)), 1)
        self.assertNotIn("none", methods(self.node).values())

    def test_a_library_reports_its_version(self):
        library = {"LD_PRELOAD": marmot.RELEASE / marmot.PRELOAD.name}
        old, new = self.hosts.session(1, env=library), self.hosts.session(1)
        for session in old, new:
            self.writes(session, INSERT)
        version = pane.status(self.node)["node"]["version"].partition("+")[0]
        self.assertEqual(
            {p["pid"]: (p["method"], p["version"]) for p in programs(self.node)},
            {old.process.pid: ("vfs", "1.3.0"), new.process.pid: ("vfs", version)},
        )

    def test_the_list_is_limited(self):
        script = "for i in $(seq 65); do (echo \"$1\"; cat <&3) | sqlite3 -cmd '.timeout 20000' $0 & done; wait"
        end, holder = os.pipe()
        command = ["sh", "-c", f"exec 3<&0; {script}", self.node.path(), f"{INSERT};"]
        with marmot.spawn(command, stdin=end, env=marmot.environment(True)), os.fdopen(holder):
            os.close(end)
            self.assertSees(self.node, [(65,)], READ)
            self.assertEqual(len(programs(self.node)), 64)

    def test_an_unknown_method_is_accepted(self):
        with guest.Guest(self.node.path()) as session:
            session.hello()
            session.send(guest.METHOD, b"\xff" * 4)
            self.assertEqual(session.call(guest.STATUS), guest.TEXT)
            self.assertEqual(methods(self.node), {os.getpid(): None})


class Users(ServiceUserCase):
    def command(self, user, *words):
        node = self.hosts[1]
        at = ["-json", "-pane", f"127.0.0.1:{node.pane}"]
        done = marmot.run([*as_user(user), node.program, words[0], *at, *words[1:]])
        return json.loads(done.stdout)

    def test_another_user_sees_only_its_own_programs(self):
        library = f"LD_PRELOAD={self.hosts.folder}/libmarmot-preload.so"
        shell = ["env", library, "sqlite3", "-cmd", ".timeout 20000", self.hosts[1].dbs / "a.db"]
        with marmot.spawn([*as_user(WEB), *shell], stdin=subprocess.PIPE, text=True) as program:
            print(f"{ROWS}; {INSERT};", file=program.stdin, flush=True)
            self.assertSees(self.hosts[2], [(1,)], READ, "d/a")
            version = pane.status(self.hosts[1])["node"]["version"].partition("+")[0]
            own = [{"name": "sqlite3", "pid": program.pid, "method": "vfs", "version": version,
                    "no_vfs_reason": None}]
            for user, expected in (0, own), (SERVICE, own), (WEB, own), (OTHER, []):
                listed = self.command(user, "status")["databases"][0]["programs"]
                self.assertEqual(listed, expected, user)

    def test_doctor_names_the_limits_of_separate_users(self):
        for user, expected in (WEB, True), (SERVICE, False):
            said = self.command(user, "doctor", "sqlite3")
            self.assertEqual(said["verdict"], "works")
            self.assertEqual(f"the node runs as user {SERVICE}" in str(said), expected, said)


if __name__ == "__main__":
    unittest.main()
