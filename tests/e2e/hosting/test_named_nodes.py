"""Several nodes on a machine without systemd. tests/hosts/test_named.py covers systemd."""

import base64
import json
import re

import marmot
from machine import RELEASE, MachineCase

MARMOT = "/mnt/release/bin/marmot"
SHOP = "/var/lib/marmot/databases/a.db"
BLOG = "/var/lib/marmot-blog/databases/a.db"
LISTEN = """python3 -c '
import socket, time
listener = socket.create_server(("127.0.0.1", %d))
print("listening", flush=True)
time.sleep(600)'"""
# `marmot token` of version 1.0.0 printed this on a host with `lead never` and
# `bind-monitor 10.77.0.1:6011`.
RELEASED_TOKEN = (
    "marmot-token-1.eyJzZXR0aW5ncyI6InBlZXJzIGxvY2FsaG9zdFxubGVhZCBuZXZlclxuYmluZC1tb25pdG9yIDE"
    "wLjc3LjAuMTo2MDExXG4iLCJzZWNyZXQiOiJhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhY"
    "WFhYWFhYWFhYWFhYWFhYWFhYWFhYWFhIiwidXNlciI6InNob3AifQ==.960f50f9"
)


class NamedCase(MachineCase):
    def setUp(self):
        super().setUp()
        self.type(f"{RELEASE} && useradd -r blog")

    def init(self, flags):
        return self.type(f"{MARMOT} init {flags}")

    def start(self, flags):
        node = self.reader.start(re.search(r"setpriv .*", self.init(f"{flags} localhost"))[0])
        node.wait_for(r"\bready node=")
        return node

    def ports(self, name):
        """Returns the ports for the peers, for monitoring and for the pane."""
        text = self.type(f"cat /etc/marmot-{name}/marmot.conf")
        flags = "bind", "bind-monitor", "bind-pane"
        return [int(re.search(rf"(?m)^{flag} .*:(\d+)$", text)[1]) for flag in flags]

    def occupy(self, port):
        self.reader.start(LISTEN % port).wait_for("listening")


class TwoNodes(NamedCase):
    """Both nodes have a database with the name a.db."""

    def setUp(self):
        super().setUp()
        self.type("mkdir -m 777 archive")
        self.shop = self.start("-user shop")
        self.blog = self.start("-name blog -user blog -archive /mnt/archive")
        for user, path in ("shop", SHOP), ("blog", BLOG):
            sql = f"\"CREATE TABLE t(a); INSERT INTO t VALUES('{user}')\""
            self.type(f"runuser -u {user} -- marmot run -- sqlite3 -cmd '.timeout 30000' {path} {sql}")

    def backed_up(self, command):
        return self.type(f"rm -f /tmp/b; {command} /tmp/b >/dev/null; sqlite3 /tmp/b 'SELECT a FROM t'")

    def test_a_command_finds_its_node_or_refuses(self):
        for command, owner in (
            (f"marmot backup {SHOP}", "shop"),
            (f"marmot backup {BLOG}", "blog"),
            ("marmot backup -name default a.db", "shop"),
            ("marmot -name blog backup a.db", "blog"),
            ("marmot backup -config /etc/marmot-blog/marmot.conf a.db", "blog"),
            ("runuser -u blog -- marmot backup a.db", "blog"),
            ("runuser -u shop -- marmot backup a.db", "shop"),
        ):
            self.assertEqual(self.backed_up(command), f"{owner}\n", command)
        for command in "drop -yes a.db", f"restore a.db {BLOG}", "token", "uninstall", "recover":
            said = self.type(f"! marmot {command}")
            self.assertRegex(said, r"could be meant: default, blog\. .* -name blog", command)
        self.assertIn("could be meant", self.type(f"! marmot verify {SHOP} {BLOG}"))
        self.assertIn("Its nodes: default, blog", self.type("! marmot list -name wiki"))
        self.assertIn("only one", self.type("! marmot list -name blog -config /etc/marmot/marmot.conf"))
        self.assertIn("belongs to the node default", self.type(f"! marmot connect -name blog x {SHOP}"))
        self.type("until marmot history /mnt/archive | grep a.db; do sleep 0.2; done")

    def test_a_singleton_reaches_the_node_of_its_path_or_user(self):
        write = "sqlite3 -cmd '.timeout 30000' {} 'UPDATE t SET a = upper(a) RETURNING a'"
        for start, path, row in (
            (f"marmot run -singleton {BLOG}", BLOG, "BLOG"),
            ("runuser -u blog -- marmot run -singleton a.db", BLOG, "BLOG"),
            ("marmot run -singleton a.db", SHOP, "SHOP"),
        ):
            self.assertIn(f"{row}\n", self.type(f"{start} -- {write.format(path)}"))

    def test_status_covers_all_nodes(self):
        self.type("until marmot status | head -1 | grep ^healthy; do sleep 0.2; done")
        said = self.type("marmot status")
        self.assertRegex(said, r"^healthy: .* default is healthy, blog is healthy\n")
        self.assertRegex(said, r"(?s)== default \(marmot.service\).*a\.db.*== blog \(marmot@blog.*a\.db")
        self.assertNotIn("====", self.type(f"marmot status {BLOG}"))

        self.shop.terminate()
        self.assertTrue(marmot.eventually(lambda: " stopped " in self.shop.said()))
        said = self.type("! marmot status 2>/dev/null")
        self.assertRegex(said, r"^unhealthy: .* default is not answering, blog is healthy\n")
        nodes = json.loads(self.type("! marmot status -json 2>/dev/null"))["nodes"]
        self.assertIsNone(nodes["default"])
        self.assertEqual(nodes["blog"]["databases"][0]["path"], BLOG)

    def test_a_user_can_neither_read_nor_administer_the_other_node(self):
        self.type("! runuser -u blog -- cat /etc/marmot/secret")
        self.type("! runuser -u shop -- cat /etc/marmot-blog/secret")
        self.type("! cmp /etc/marmot/secret /etc/marmot-blog/secret")
        self.type("! runuser -u shop -- marmot backup -name blog a.db /tmp/b")

    def test_uninstall_removes_the_program_with_the_last_node(self):
        for node in self.shop, self.blog:
            node.terminate()
        self.assertTrue(marmot.eventually(lambda: " stopped " in self.shop.said()))
        self.assertIn("stays installed", self.type("marmot uninstall -name default"))
        self.assertTrue(marmot.eventually(lambda: " stopped " in self.blog.said()))
        self.assertIn(f"localhost:{self.ports('blog')[2]}", self.type("! marmot list"))
        self.type("marmot uninstall && ! ls -d /opt/marmot && ! ls -d /etc/marmot*")
        self.type("! ls -d /etc/systemd/system/marmot* && ! ls /etc/tmpfiles.d/marmot*")
        self.assertEqual(self.type(f"sqlite3 {BLOG} 'UPDATE t SET a = 1 RETURNING a'"), "1\n")


class SettingUp(NamedCase):
    def token(self, flags=""):
        version, body, _ = self.type(f"marmot token {flags}").split(".")
        return version, json.loads(base64.b64decode(body))

    def test_init_avoids_ports_in_use_and_keeps_its_own(self):
        said = self.init("-name blog localhost")
        first = self.ports("blog")
        self.assertIn(f"port {first[0]} between the hosts, and port {first[1]} for", said)
        self.assertEqual(self.type("stat -c '%U %a' /etc/marmot-blog/secret"), "marmot-blog 400\n")
        self.occupy(first[1])
        self.assertEqual(self.init("-name blog localhost").split()[-1], said.split()[-1])
        self.type("marmot uninstall")
        self.init("-name blog localhost")
        second = self.ports("blog")
        self.assertFalse({*first} & {*second})
        said = self.type(f"! marmot init -name wiki -port {second[2]} localhost")
        self.assertIn(f"the node blog uses TCP port {second[2]}", said)

    def test_join_takes_the_name_and_the_ports_or_refuses_a_clash(self):
        self.init("-name blog -user blog -port 7000 localhost 192.0.2.1")
        self.assertEqual(self.token()[0], "marmot-token-2")
        self.type("marmot token >token && cp -a /etc/marmot-blog before && marmot uninstall")
        self.type(f"{MARMOT} join token && diff -r before /etc/marmot-blog && marmot uninstall")

        self.init("-name wiki -port 6998 localhost")
        said = self.type("! marmot join token")
        self.assertRegex(said, r"the node wiki uses TCP port 7000 .* marmot init .* -port 21\d\d\d")
        self.type("! ls /etc/marmot-blog")

    def test_a_host_that_is_not_listed_gets_the_same_ports(self):
        self.init("-name blog -port 7000 -advertise 192.0.2.1 192.0.2.1 192.0.2.2")
        self.type("grep -x 'advertise 192.0.2.1:7000' /etc/marmot-blog/marmot.conf")
        self.type(f"marmot token >token && marmot uninstall && {MARMOT} join token")
        self.assertEqual(self.ports("blog"), [7000, 7001, 7002])

    def test_a_token_has_no_address_of_its_host(self):
        self.init("-name blog -port 7000 localhost")
        self.type(r"sed -Ei 's/^(bind-\w+) .*:/\1 192.0.2.1:/; $a lead never' /etc/marmot-blog/marmot.conf")
        settings = self.token()[1]["settings"]
        self.assertNotRegex(settings, "192.0.2.1|lead")
        self.assertIn("bind-monitor 0.0.0.0:7001\nbind-pane localhost:7002\n", settings)

    def test_the_default_node_has_the_tokens_of_the_first_release(self):
        self.type(f"echo {RELEASED_TOKEN} | {MARMOT} join")
        self.assertNotRegex(self.type("cat /etc/marmot/marmot.conf"), "10.77.0.1|lead")
        version, content = self.token()
        self.assertEqual((version, sorted(content)), ("marmot-token-1", ["secret", "settings", "user"]))
        self.assertIn("bind-monitor 0.0.0.0:6011\n", content["settings"])

    def test_a_shared_group_never_reveals_a_secret(self):
        self.type("usermod -g shop blog")
        self.init("-user shop localhost")
        self.type("! runuser -u blog -- cat /etc/marmot/secret")
        self.type("chown root /etc/marmot/secret && chmod 640 /etc/marmot/secret")  # As in 1.1.0.
        said = self.type("! marmot init -name blog -user blog localhost")
        self.type(re.search("chown .*", said)[0])
        self.assertIn("Add -name to", self.init("-name blog -user blog localhost"))
        self.type("! runuser -u blog -- cat /etc/marmot/secret")
        self.type("! runuser -u shop -- cat /etc/marmot-blog/secret")

    def test_wrong_arguments_change_nothing(self):
        self.init("-archive /srv localhost")
        for flags, reason in (
            ("-name Blog", "lowercase"),
            ("-name ../blog", "lowercase"),
            (f"-name {'a' * 25}", "1 to 24"),
            ("-name companion-shop", "companion"),
            ("-port 7000", "needs -name"),
            ("-name blog -port 65534", "65533"),
            ("-name blog -port 6009", "the node default uses TCP port 6010"),
            ("-name blog -archive /srv/", "archive of the node default"),
        ):
            self.assertIn(reason, self.type(f"! marmot init {flags} localhost"))
        self.type("! ls -d /etc/marmot-* && ! id marmot-blog")
