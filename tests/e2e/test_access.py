"""Which requests the control pane serves, and how commands get its key."""

import ctypes
import hashlib
import http.server
import json
import os
import pathlib
import pty
import re
import shutil
import subprocess
import threading
import unittest

import marmot
from case import ROWS, Case
from small_disk import SmallDisk
from users import OTHER, SERVICE, acting_as, as_user

import pane
from pane import ask_plainly as ask
from pane import basic, command

MARKER = "a-private-row"
# Every other route must refuse a request without the key.
OPEN = {"/", "/health", "/info", "/status", "/metrics", "/events"}
# The arguments of all routes. With the key, they would take effect.
QUERY = "?to=32&yes=1&full=1&after=0&token=7&path=/tmp/x.db"
needs_root = unittest.skipIf(os.geteuid() != 0, "needs root, to act as other users")


def routes(node):
    """Returns (method, path) for each row of the table in pane/route.c."""
    listed = re.findall(r"(GET|POST) (/[\w/-]*)", ask(node, "/nothing").json()["error"])
    return [
        (method, path.replace("NAME", "main").replace("SHARD", "0").replace("ID", "2"))
        for method, path in listed
    ]


def key_of(node):
    return pane.key(node)["X-Marmot-Key"]


class WithoutTheKey(Case):
    """The requests come from the node's own user."""

    def state(self, cluster):
        status = pane.status(cluster[1])
        return (
            [(g["leader"], g["preferred"], g["by_hand"]) for g in status["groups"]],
            [(p["id"], p["role"], p["leaving"]) for p in status["peers"]],
            [(d["name"], d["position"], d["restore"]) for d in status["databases"]],
            status["singletons"],
        )

    def test_no_route_gives_a_row_or_changes_anything(self):
        cluster = self.cluster(2, start=False, flags=["-pane-compat", "-shards", 2])
        for node in cluster.nodes:
            node.start("-changes", node.folder / "changes")
        for node in cluster.nodes:
            node.wait_ready()
        node = cluster[1]
        cluster.session(1).script(f"{ROWS}; INSERT INTO rows VALUES('{MARKER}', 1)")
        pane.placed_leaders(node)
        before, key, table = self.state(cluster), key_of(node), routes(node)
        source = (marmot.ROOT / "pane/route.c").read_text()
        self.assertEqual(len(table), len(re.findall(r'\{"/\S*", ROUTE_', source)))
        guesses = (
            {},
            {"X-Marmot-Key": "", "Authorization": ""},
            {"X-Marmot-Key": ask(node, "/access").json()["key_sha256"], **basic(":")},
            {"Sec-Fetch-Site": "same-origin", "Origin": f"http://127.0.0.1:{node.pane}"},
        )
        for _, path in table:
            for method in "GET", "HEAD", "POST", "PUT", "DELETE":
                for headers in guesses:
                    if path in OPEN and method in ("GET", "HEAD"):
                        continue
                    answer = ask(node, path + QUERY, method, headers)
                    self.assertEqual(answer.status, 403, (method, path, headers))
                    if method != "HEAD":
                        self.assertIn(f"curl -H @{node.raft}/auth-key", answer.json()["error"])
                    self.assertNotRegex(f"{answer.headers}{answer.body}", f"{MARKER}|{key}")

        public = [node.log().encode(), pathlib.Path(f"/proc/{node.process.pid}/environ").read_bytes()]
        for path in OPEN - {"/events"}:
            answer = ask(node, path)
            self.assertIn(answer.status, (200, 503) if path == "/health" else (200,), path)
            public.append(answer.body)
        with pane.stream(node, "/events", {"X-Marmot-Key": ""}) as events:
            public.append(next(line for line in events if line.startswith(b"data: ")))
        self.assertNotRegex(b"".join(public), f"{MARKER}|{key}".encode())
        self.assertEqual(self.state(cluster), before)

        self.assertIn(MARKER.encode(), pane.ask(node, "/backup/main").body)
        self.assertEqual(pane.ask(node, "/drop/main", "POST").status, 202)
        self.assertBecomes(lambda: self.state(cluster) != before, True)


class KeyFile(Case):
    def test_curl_sends_the_file_as_the_refusal_says(self):
        node = self.rows_cluster(1)[1]
        words = re.search(r"curl .*", ask(node, "/backup/main").json()["error"])[0].split()
        url, copy = f"http://127.0.0.1:{node.pane}/backup/main", node.folder / "copy"
        done = marmot.run([*words, "-fsS", "--noproxy", "*", "-o", copy, url])
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertEqual(marmot.read_plain(copy, "SELECT * FROM rows"), [])

    def test_the_key_is_private_and_stays_until_its_file_is_lost(self):
        node = self.cluster(1)[1]
        file, keys = node.raft / "auth-key", [key_of(node)]
        self.assertEqual(file.stat().st_mode & 0o777, 0o600)
        for change, is_kept in (
            (lambda: file.chmod(0o660), True),
            (file.unlink, False),
            (lambda: file.write_text("X-Marmot-Key: \n"), False),
        ):
            change()
            done = command("shuffle", node=node)
            self.assertRegex(done.stdout, "LEADS" if is_kept else "auth-key.*restart the node")
            node.stop()
            node.start().wait_ready()
            self.assertEqual(file.stat().st_mode & 0o777, 0o600)
            self.assertEqual(key_of(node) in keys, is_kept)
            keys.append(key_of(node))

    def test_a_full_disk_only_delays_the_file(self):
        node = self.cluster(1, start=False)[1]
        disk = SmallDisk(node.folder / "disk")
        self.addCleanup(disk.close)
        node.raft = disk.folder / "raft"
        node.start().wait_ready().stop()
        (node.raft / "auth-key").unlink()
        disk.fill()
        node.start().wait_log(r"\bstarted node=")
        disk.fill()
        self.assertRegex(ask(node, "/access").json()["error"], "cannot write it to .*auth-key")
        disk.free()
        self.assertEqual(pane.ask(node, "/access").status, 200)

    def test_a_variable_for_another_node_does_not_hide_the_file(self):
        done = command("shuffle", node=self.cluster(1)[1], env={"AUTH_KEY": "joe:secret"})
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_auth_key_replaces_the_file(self):
        node = self.cluster(1)[1]
        former = pane.key(node)
        node.stop()
        node.env = {"AUTH_KEY": "joe:secret"}
        node.start().wait_ready()
        self.assertEqual(ask(node, "/shuffle", "POST", former).status, 401)
        done = command("dashboard", node=node, env=node.env)
        self.assertEqual(done.stdout, f"http://127.0.0.1:{node.pane}/\n")

    @unittest.skipUnless(marmot.RELEASE.exists(), "run scripts/build-release")
    def test_commands_work_with_a_node_of_the_previous_release(self):
        node = self.cluster(1, start=False)[1]
        node.program = marmot.RELEASE / "marmot"
        marmot.make_database(node.path(), ROWS)
        node.cluster.start()
        for words in ["shuffle"], ["backup", "main", node.folder / "copy"]:
            done = command(*words, node=node)
            self.assertEqual(done.returncode, 0, done.stdout)
        self.assertIn(f"http://127.0.0.1:{node.pane}/#key=", pane.link(node))

    def test_the_link_of_marmot_dev_outlasts_a_host(self):
        screen, terminal = pty.openpty()
        output = self.enterContext(open(screen, encoding="utf-8"))
        dev = marmot.spawn(
            [marmot.MARMOT, "dev", "-dashboard", 0],
            env=marmot.environment(False), stdin=subprocess.PIPE, stdout=terminal, text=True,
        )
        os.close(terminal)
        self.enterContext(dev)
        self.addCleanup(dev.terminate)
        link = next(line for line in output if line.startswith("Dashboard: ")).split()[1]
        print("kill a", file=dev.stdin, flush=True)
        next(line for line in output if "b and c continue" in line)
        self.assertRegex(link, r"/#key=\w{64}$")
        self.assertEqual(command("dashboard", "-pane", link.split("/")[2]).stdout.strip(), link)


class OtherProgram:
    """A server at a node's port that gives one answer, and records all requests."""

    def __init__(self, test, status, answer, user=None):
        self.requests = requests = []

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                requests.append(str(self.headers))
                self.send_response(status)
                self.end_headers()
                self.wfile.write(json.dumps({"error": "no key", **answer}).encode())

            do_GET = do_POST

            def log_message(self, *_):
                pass

        server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
        self.pane = server.server_port

        def serve():
            if user is not None:  # The connections that this thread accepts get the user.
                ctypes.CDLL(None).setfsuid(user)
            server.serve_forever(0.02)

        threading.Thread(target=serve, daemon=True).start()
        test.addCleanup(server.server_close)
        test.addCleanup(server.shutdown)


class AnotherProgramAtThePort(Case):
    def setUp(self):
        self.node = self.rows_cluster(1)[1]
        self.key, self.refusal = key_of(self.node), ask(self.node, "/access").json()

    def assertGetsNoKey(self, other, message):
        for words in ["drop", "-yes", "main"], ["backup", "main", "-"], ["dashboard"]:
            done = command(*words, node=other)
            self.assertEqual(done.returncode, 1, done.stdout)
            self.assertRegex(done.stdout, message)
            self.assertNotIn(self.key, done.stdout)
        self.assertNotRegex("".join(other.requests), "(?i)authorization|x-marmot-key")

    @needs_root
    def test_another_user_that_repeats_the_refusal_gets_no_key(self):
        other = OtherProgram(self, 403, self.refusal, OTHER)
        self.assertGetsNoKey(other, f"the key was not sent, because user {OTHER} listens")

    def test_the_same_user_gets_the_key(self):
        """This shows that the other tests would notice a key."""
        relay = OtherProgram(self, 403, self.refusal)
        command("shuffle", node=relay)
        self.assertIn(self.key, "".join(relay.requests))

    def test_an_answer_cannot_choose_a_file(self):
        """The other end of the caller's own tunnel does not know the digest."""
        folder, content = self.node.folder, (self.node.raft / "auth-key").read_text()
        for name in "text", "link", "pipe":
            (folder / name).mkdir()
        (folder / "other-name").write_text(content)
        (folder / "text/auth-key").write_text("secret")
        (folder / "link/auth-key").symlink_to(self.node.raft / "auth-key")
        os.mkfifo(folder / "pipe/auth-key")
        for path, known in (
            (self.node.raft / "auth-key", "a guess"),
            (folder / "other-name", self.key),
            (folder / "text/auth-key", "secret"),
            (folder / "link/auth-key", self.key),
            (folder / "pipe/auth-key", ""),
        ):
            with self.subTest(path):
                digest = hashlib.sha256(known.encode()).hexdigest()
                other = OtherProgram(self, 403, {"key_file": str(path), "key_sha256": digest})
                self.assertGetsNoKey(other, "cannot read the node's key")

    @needs_root
    def test_the_auth_key_of_the_service_goes_only_to_its_user(self):
        """A private mount gives the command its /etc/default/marmot."""
        defaults, config = self.node.folder / "default", self.node.folder / "marmot.conf"
        defaults.mkdir()
        (defaults / "marmot").write_text("AUTH_KEY=of-the-service\n")
        os.chown(self.node.raft, SERVICE, SERVICE)
        mount = ["unshare", "-m", "sh", "-c", 'mount --bind "$0" /etc/default && exec "$@"', defaults]
        for user in OTHER, SERVICE:
            other = OtherProgram(self, 401, {}, user)
            config.write_text(f"bind-pane 127.0.0.1:{other.pane}\nraft-path {self.node.raft}\n")
            marmot.run([*mount, marmot.MARMOT, "status", "-config", config])
            self.assertEqual("of-the-service" in "".join(other.requests), user == SERVICE)


@needs_root
class OtherUsers(Case):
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

    def backup(self, node, user, **env):
        return marmot.run(
            [
                *as_user(user),
                node.program,
                "backup",
                "main",
                f"{node.folder}/copy-{user}",
                "-pane",
                f"127.0.0.1:{node.pane}",
            ],
            env=env,
        )

    def test_only_root_and_the_user_of_the_node_find_the_key(self):
        node = self.service()
        node.folder.chmod(0o777)
        with acting_as(OTHER):
            for path in OPEN - {"/events"}:
                self.assertEqual(ask(node, path).status, 200, path)
            self.assertEqual(ask(node, "/nothing", "POST").status, 403)
        for user in OTHER, SERVICE, 0:
            with acting_as(user):
                self.assertEqual(ask(node, "/backup/main").status, 403)
                self.assertEqual(ask(node, "/drop/main", "POST").status, 403)
        refused = self.backup(node, OTHER)
        self.assertEqual(refused.returncode, 1)
        self.assertRegex(refused.stdout, "auth-key: Permission denied.*AUTH_KEY")
        for user, env in (SERVICE, {}), (0, {}), (OTHER, {"AUTH_KEY": key_of(node)}):
            done = self.backup(node, user, **env)
            self.assertEqual(done.returncode, 0, done.stdout)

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
