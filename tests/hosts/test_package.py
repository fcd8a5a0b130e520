"""Every command of the installed package, as root and as the service user.

The pane has a key and an unusual port, which the commands must find by themselves.
"""

import json

import hosts
from hosts import SHOP, eventually
from hosts_case import Case

ARCHIVE = "/var/lib/marmot/archive"
SETTINGS = f"""\
peers db1, db2, db3
shards 2
changes /var/lib/marmot/changes
archive {ARCHIVE}
archive-every 1s
bind-follow :8612
"""
NODE = ["sh", "-ac", ". /etc/default/marmot && exec " + " ".join(hosts.NODE)]
SWITCHOVER = (
    "marmot run -singleton shop.db -- sleep 60 >/dev/null 2>&1 & "
    "until marmot switchover shop.db db1; do sleep 1; done; kill $!; wait"
)
FOLLOW = (
    "marmot follow token followed.db >/dev/null 2>&1 & "
    "until sqlite3 -readonly followed.db 'SELECT a FROM t'; do sleep 1; done; kill $!; wait"
)

# Shell commands in the order in which they run, and what each one prints.
COMMANDS = (
    ("marmot version", r"\+\d+\.[0-9a-f]{7}"),
    ("cat /usr/share/doc/marmot/CHANGELOG.md", "# Changelog"),
    ("marmot help", "usage"),
    ("marmot secret", r"\S{32}"),
    ("echo 'sql a SELECT 6 * 7' | marmot dev -port 0 -dashboard 0", r"\n42\n"),
    ("marmot info", "db1"),
    ("marmot dashboard", "^http://"),
    ("sqlite3 shop.db 'CREATE TABLE t(a)' && marmot import shop.db", SHOP),
    (f"marmot run -- sqlite3 {SHOP} '.timeout 20000' 'INSERT INTO t VALUES(7)'", ""),
    ("marmot doctor sqlite3", "is replicated"),
    ("marmot status", "3 of 3"),
    ("marmot list", "shop.db"),
    ("marmot changes shop.db", '"a":7'),
    ("marmot post http://localhost:6099/ </dev/null", ""),
    ("marmot backup shop.db copy.db", "verified"),
    ("marmot restore shop.db copy.db", "saved as"),
    ("marmot verify", "shop.db"),
    ("(umask 077; marmot follow-token edge shop.db >token) && marmot follow-token -list", "edge"),
    (FOLLOW, r"\b7\n"),
    (f"until marmot restore -o old.db {ARCHIVE}/shop.db; do sleep 1; done", "old.db"),
    (f"marmot history {ARCHIVE}", "shop.db"),
    (SWITCHOVER, r"\(db1\) has the role"),
    ("marmot retire shop.db", "no longer has a singleton"),
    ("marmot files import .", "will be imported"),
    ("marmot move 1 db2", r"\(db2\) leads"),
    ("marmot shuffle", "LEADS"),
    ("marmot shards 3", "3"),
    ("marmot attach blog=/var/lib/marmot/blog.db", "blog"),
    ("marmot run -- sqlite3 /var/lib/marmot/blog.db .tables", ""),
    ("marmot detach blog", "blog"),
    ("marmot rename shop.db store.db", "store.db"),
    ("marmot drop -yes store.db", "store.db"),
    ("marmot demote db3", r"\(db3\) is a replica"),
    ("marmot promote db3", r"\(db3\) is a voter"),
    ("marmot remove db3", "no longer a member"),
)
WHILE_STOPPED = (("marmot recover -yes", "the only member"),)
# These need systemd, so test_steps.SetupCommands runs them with the package.
SETUP = "init", "join", "token", "connect", "disconnect", "exec", "upgrade", "uninstall"
KUBERNETES_ONLY = ("scaler",)


class Commands(Case):
    def run_all(self, node, user, commands):
        for command, pattern in commands:
            done = node.run("timeout", "90", "sh", "-c", f"cd /tmp; {command}", user=user)
            self.assertRegex(done.stdout, pattern or "^", command)

    def check(self, user):
        nodes = self.three()
        shared = nodes[0].folder / "archive"
        shared.mkdir()
        for node in nodes:
            node.path(ARCHIVE).mkdir()
            hosts.do("mount", "--bind", shared, node.path(ARCHIVE))
            node.run("chown", "marmot:marmot", ARCHIVE)
            config = hosts.CONFIG.replace("localhost:6010", "0.0.0.0:6099")
            node.write("/etc/marmot/marmot.conf", config + SETTINGS)
            node.write("/etc/default/marmot", 'AUTH_KEY="admin:two #words"\n')
            node.run("chown", "marmot", "/etc/default/marmot")
            node.path("/etc/default/marmot").chmod(0o600)
            node.start(NODE)
        self.wait_ready(nodes)
        node = nodes[0]
        self.assertTrue(eventually(lambda: "healthy:" in node.marmot("status")[:8]))
        self.run_all(node, user, COMMANDS)
        # The key is not sent to a pane that the configuration does not name.
        self.assertIn("AUTH_KEY", node.marmot("-pane", "db2:6099", "info", check=False))
        for one in nodes:
            one.stop()
        self.run_all(node, user, WHILE_STOPPED)
        self.wait_ready([node.start(NODE)])
        foreign = node.run("find", "/var/lib/marmot/raft", "!", "-user", "marmot")
        self.assertEqual(foreign.stdout, "")

    def test_as_root(self):
        self.check(None)

    def test_as_the_service_user(self):
        self.check("marmot")

    def test_no_command_is_left_out_and_the_manual_is_installed(self):
        node = self.lan().add(hosts.package)
        run = " ".join(f"{command} " for command, _ in COMMANDS + WHILE_STOPPED)
        for command in json.loads(node.marmot("help", "-json"))["commands"]:
            if command["name"] not in SETUP + KUBERNETES_ONLY:
                self.assertIn(f"marmot {command['name']} ", run)
        for page in hosts.ROOT.glob("docs/**/*.md"):
            name = page.relative_to(hosts.ROOT)
            self.assertTrue(node.path(f"/usr/share/doc/marmot/{name}").exists(), name)
