"""What the control pane does for whom, without a key and with one."""

import os
import shutil
import unittest

import marmot
from case import ROWS, Case
from users import OTHER, SERVICE, acting_as, as_user

from pane import ask, basic

READ = "/", "/health", "/info", "/status", "/metrics"
CHANGE = (
    "/shuffle",
    "/shards?to=32",
    "/move/cluster/1/node/1",
    "/remove/node/2",
    "/verify/main",
    "/attach/x?path=/tmp/x.db",
    "/detach/main",
    "/drop/main",
    "/rename/main?to=other",
    "/switchover/main?to=2",
)


@unittest.skipIf(os.geteuid() != 0, "needs root, to ask as others")
class OtherUsers(Case):
    def assertGuarded(self, node):
        for path in READ:
            self.assertEqual(ask(node, path).status, 200, path)
        for method, path in [
            ("GET", "/backup/main"),
            *(("POST", path) for path in CHANGE),
        ]:
            answer = ask(node, path, method)
            self.assertEqual(answer.status, 403, path)
            self.assertIn("AUTH_KEY", answer.json()["error"])

    def service(self):
        """A node that runs as SERVICE. Its program is copied: others may have
        no way to the build folder."""
        cluster = self.cluster(1, start=False)
        node = cluster[1]
        marmot.make_database(node.path(), ROWS)
        cluster.folder.chmod(0o755)
        node.program = shutil.copy(marmot.MARMOT, cluster.folder)
        for path in node.folder, node.path():
            os.chown(path, SERVICE, SERVICE)
        node.start_command([*as_user(SERVICE, group=SERVICE), *node.command()])
        return node.wait_ready()

    def backup(self, node, user):
        return marmot.run(
            [
                *as_user(user),
                node.program,
                "backup",
                "main",
                f"{node.folder}/copy-{user}",
                "-pane",
                f"127.0.0.1:{node.pane}",
            ]
        )

    def test_data_is_for_administrators(self):
        """Root and the node's own user; the others see how it is."""
        node = self.service()
        node.folder.chmod(0o777)
        with acting_as(OTHER):
            self.assertGuarded(node)
            self.assertEqual(ask(node, "/nothing", "POST").status, 403)
        refused = self.backup(node, OTHER)
        self.assertEqual(refused.returncode, 1)
        self.assertIn("AUTH_KEY", refused.stdout)
        for user in SERVICE, 0:
            done = self.backup(node, user)
            self.assertEqual(done.returncode, 0, done.stdout)
            with acting_as(user):
                self.assertEqual(ask(node, "/shuffle", "POST").status, 202)
        self.assertEqual(ask(node, "/drop/main", "POST").status, 202)

    def test_with_the_key_anybody_is_an_administrator(self):
        """And nobody without."""
        node = self.cluster(1, start=False)[1]
        marmot.make_database(node.path(), ROWS)
        node.env = {"AUTH_KEY": "joe:secret"}
        node.start().wait_ready()
        with acting_as(OTHER):
            self.assertEqual(ask(node, "/backup/main").status, 401)
            self.assertEqual(
                ask(node, "/backup/main", headers=basic("joe:secret")).status, 200
            )


class ByGet(Case):
    def test_an_image_of_another_page_changes_nothing(self):
        """A browser adds the password that it knows, and over plain HTTP no
        word of where the request comes from."""
        node = self.cluster(1, start=False, flags=["-pane-compat"])[1]
        node.env = {"AUTH_KEY": "joe:secret"}
        node.start().wait_ready()
        known = basic("joe:secret")
        answer = ask(node, "/shuffle", headers=known)
        self.assertEqual(answer.status, 403)
        self.assertIn("X-Marmot-Key", answer.json()["error"])
        self.assertEqual(ask(node, "/shuffle", "POST", known).status, 202)
        own = {"X-Marmot-Key": "joe:secret"}
        self.assertEqual(ask(node, "/shuffle", headers=own).status, 202)
        self.assertEqual(ask(node, "/status", headers=known).status, 200)
