"""The variables of a node and of the library, and a secret from a mount."""

import json
import os
import re
import unittest

import marmot
from case import Case
from methods import session_with

INSERT = "INSERT INTO rows VALUES(1, 1)"
INVALID = {
    "MARMOT_REQUIRE": "always",
    "MARMOT_READ": "age:3M",
    "MARMOT_BEGIN": "immediate;",
    "MARMOT_RESULTS": '"provisional"',
    "MARMOT_AFTER_FAILURE": "ignore",
    "MARMOT_LOCK_WAIT": "1000000 seconds or so",
    "MARMOT_LOG": "debug",
}


def shell(path, statement, **variables):
    return marmot.run(["sqlite3", path, statement], preload=True,
                      env={"LD_LIBRARY_PATH": "", **variables})


class Library(Case):
    def test_require_takes_the_words_of_a_switch(self):
        local = self.cluster(1, start=False).folder / "local.db"
        for word in "true", "Yes", "on":
            done = shell(local, "CREATE TABLE t(a)", MARMOT_REQUIRE=word)
            self.assertIn("is not managed", done.stdout)
        done = shell(local, "CREATE TABLE t(a)", MARMOT_REQUIRE="maybe")
        self.assertIn("MARMOT_REQUIRE must be", done.stdout)
        done = shell(local, "CREATE TABLE t(a)", MARMOT_REQUIRE="False", MARMOT_BEGIN="wrong")
        self.assertEqual((done.returncode, done.stdout), (0, ""))

    def test_values_may_have_units_and_capitals(self):
        done = shell(self.rows_cluster(1)[1].path(), INSERT, MARMOT_READ="Age:2s, 1min",
                     MARMOT_LOCK_WAIT="20s", MARMOT_BEGIN="false", MARMOT_RESULTS="Provisional",
                     MARMOT_AFTER_FAILURE="restart")
        self.assertEqual((done.returncode, done.stdout), (0, ""))

    def test_an_invalid_value_is_refused_by_every_method(self):
        node = self.rows_cluster(1)[1]
        for name, value in INVALID.items():
            with self.subTest(name):
                self.assertIn(f"{name} must be", shell(node.path(), INSERT, **{name: value}).stdout)
                done = marmot.run([marmot.MARMOT, "run", "--", "true"], env={name: value})
                self.assertIn(f"{name} must be", done.stdout)
                self.assertNotEqual(done.returncode, 0)
        with self.assertRaises(marmot.SqlError):
            session_with(self, "compiled-in", node.path(), {"MARMOT_LOCK_WAIT": "x"}).sql(INSERT)
        node.wait_log("MARMOT_LOCK_WAIT must be a duration")
        self.assertSees(node, [], "SELECT * FROM rows")

    def test_a_list_in_a_mirror_flag_is_refused(self):
        for flag, value in ("-files-exclude", "*.bak, *.old"), ("-files", "/srv/a,/srv/b"):
            done = marmot.run([marmot.MARMOT, "run", "-singleton", "./a.db", flag, value, "true"])
            self.assertIn(f"{flag} {value}: this looks like several values", done.stdout)
            self.assertEqual(done.returncode, 2)


class Environment(Case):
    def test_variables_alone_configure_a_node_and_its_commands(self):
        node = self.cluster(1, start=False)[1]
        config = node.folder / "marmot.conf"
        config.write_text("bind-pane localhost:${PORT}\n", "utf-8")
        for pane in (
            {"MARMOT_BIND_PANE": f"localhost:{node.pane}"},
            {"MARMOT_CONFIG": config, "PORT": node.pane},
        ):
            node.env = {
                "MARMOT_NODE_ID": 1,
                "MARMOT_BIND": node.address(),
                "MARMOT_DB_PATH": node.path(),
                **pane,
            }
            node.start_command([marmot.MARMOT]).wait_ready()
            done = marmot.run([marmot.MARMOT, "info"], env=node.env)
            self.assertIn(node.address(), done.stdout, done.stderr)
            node.stop()

    def test_no_flag_shares_its_variable_with_another_setting(self):
        flags = json.loads(marmot.run([marmot.MARMOT, "help", "-json"]).stdout)["flags"]
        names = {f["name"].upper().replace("-", "_") for f in flags}
        others = {
            name.decode()
            for path in (marmot.MARMOT, marmot.PRELOAD)
            for name in re.findall(rb"\0MARMOT_(\w+)[\0=]", path.read_bytes())
        }
        self.assertIn("REQUIRE", others)
        self.assertEqual(names & others, set())

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_a_readable_secret_is_accepted_only_as_a_mount(self):
        node = self.cluster(1, start=False)[1]
        secret = node.folder / "etc" / "cluster" / "secret"
        secret.parent.mkdir(parents=True)
        secret.write_text(marmot.run([marmot.MARMOT, "secret"]).stdout, "utf-8")
        for mounted, option, mode, accepted in (
            (secret, "rw", 0o444, True),
            (secret.parent, "ro", 0o644, True),
            (secret, "rw", 0o666, False),
            (secret.parent, "rw", 0o644, False),
            (secret.parent.parent, "ro", 0o644, False),
        ):
            secret.chmod(mode)
            script = f'mount --bind -o {option} "$0" "$0" && exec "$@"'
            command = node.command("-secret-file", secret)
            node.start_command(["unshare", "-m", "sh", "-c", script, mounted, *command])
            if accepted:
                node.wait_ready()
                node.stop()
            else:
                self.assertExits(node, "readable by other users")
