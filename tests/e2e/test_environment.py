"""A node that gets its flags from variables, and its secret from a mount."""

import json
import os
import re
import unittest

import marmot
from case import Case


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
