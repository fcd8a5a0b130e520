"""init, join and uninstall on a machine without systemd. tests/hosts covers systemd."""

import re

import marmot
from machine import RELEASE, MachineCase

INIT = "/mnt/release/bin/marmot init -user shop"
RELEASED_TOKENS = marmot.ROOT / "tests/e2e/hosting/released_tokens.txt"
# A static program with the marks of SQLite, and a systemctl that describes its unit.
STATIC_SERVICE = r"""
echo 'char *a = "SQLite format 3", *b = "sqlite_sequence(name,seq)"; int main() {}' |
    gcc -static -xc -o /mnt/shop - &&
printf '[Service]\nExecStart=/mnt/shop\n' >/mnt/shop.service && mkdir -p /run/systemd/system &&
printf '#!/bin/sh\ncase $4 in Version) echo 252;; --) echo %s; echo %s; echo %s;; esac' \
    LoadState=loaded ActiveState=inactive FragmentPath=/mnt/shop.service \
    >/usr/local/bin/systemctl && chmod +x /usr/local/bin/systemctl"""
PASTE = """
import os, pty, sys
pid, terminal = pty.fork()
if pid == 0:
    os.execv("/mnt/release/bin/marmot", ["marmot", "join"])
said = os.read(terminal, 100)
os.write(terminal, open("token", "rb").read())
try:
    while more := os.read(terminal, 1000):
        said += more
except OSError:
    pass
print(said.decode())
sys.exit(os.wait()[1])
"""


class WithoutSystemd(MachineCase):
    def setUp(self):
        super().setUp()
        self.type(RELEASE)

    def test_the_printed_command_runs_a_node_and_uninstall_keeps_its_rows(self):
        said = self.type(f"{INIT} localhost")
        for path in "/etc/marmot/marmot.conf", "/etc/marmot/secret", "/usr/local/bin/marmot":
            self.assertIn(f"Wrote {path}\n", said)
        node = self.reader.start(re.search(r"setpriv .*", said)[0])
        node.wait_for(r"\bready node=")
        path = "/var/lib/marmot/databases/a.db"
        sql = "'CREATE TABLE t(a); INSERT INTO t VALUES(7)'"
        self.type(f"runuser -u shop -- marmot run -- sqlite3 {path} {sql}")

        self.assertNotIn("Wrote", again := self.type(f"{INIT} localhost"))
        self.assertEqual(again.split()[-1], said.split()[-1])
        self.assertIn("another cluster", self.type(f"! {INIT} 127.0.0.1"))
        self.assertIn("stop it first", self.type("! marmot uninstall"))
        node.terminate()
        self.assertTrue(marmot.eventually(lambda: " stopped " in node.said()))
        self.type("marmot uninstall && ! ls -d /opt/marmot && ! ls -d /etc/marmot")
        self.assertEqual(self.type(f"sqlite3 {path} 'UPDATE t SET a = a + 1 RETURNING a'"), "8\n")
        self.assertIn("databases of an earlier node", self.type(f"! {INIT} localhost"))

    def test_connect_refuses_a_static_program_on_an_old_kernel(self):
        self.type(f"{INIT} localhost")
        old_kernel = (marmot.ROOT / "tests/lib/old_kernel.py").read_text()
        self.type(f"cat >old_kernel.py <<'END'\n{old_kernel}END")
        self.type(STATIC_SERVICE)
        said = self.type("! python3 old_kernel.py marmot connect shop /srv/shop.db")
        self.assertRegex(said, "cannot connect shop.service: .* statically linked.* Linux 5.19")
        self.type("! ls /etc/systemd/system/shop.service.d")

    def test_join_takes_the_settings_from_a_terminal_that_does_not_show_them(self):
        archive = "-archive s3://bucket/shop"
        keys = "AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=key"
        self.type(f"{keys} {INIT} {archive} localhost:8620 192.0.2.1 && marmot token > token")
        self.type("cp -a /etc/marmot before && marmot uninstall")
        self.assertIn("command line", self.type("! release/bin/marmot join $(cat token)"))
        said = self.type(f"python3 -c '{PASTE}'")
        self.assertRegex(said, "^Paste the token")
        self.assertNotIn("marmot-token", said)
        self.type("diff -r before /etc/marmot && grep -x 'bind 0.0.0.0:8620' before/marmot.conf")
        modes = self.type("cd /etc/marmot && stat -c '%a %U' secret archive-keys")
        self.assertEqual(modes, "400 shop\n" * 2)

    def test_join_sets_up_a_witness_without_the_application_or_the_archive(self):
        self.type(f"mkdir /srv/archive && {INIT} -archive /srv/archive localhost")
        self.type("echo 'db-exclude *.tmp' >>/etc/marmot/marmot.conf && marmot token > token")
        self.type("marmot uninstall && rmdir /srv/archive && userdel shop")
        join = "release/bin/marmot join token"
        self.assertIn("must be voter, replica or witness", self.type(f"! {join} -role spare"))
        self.type("! ls /etc/marmot")
        node = self.reader.start(re.search(r"setpriv .*", self.type(f"{join} -role witness"))[0])
        node.wait_for(r"\bready node=")
        self.assertIn('"witness": true', self.type("marmot status -json"))
        self.assertNotIn("Wrote", self.type(f"{join} -role witness"))
        for flags in "", "-role voter":
            self.assertIn("already joined with -role witness", self.type(f"! {join} {flags}"))
        for command in "token", "connect shop /srv/shop.db":
            self.assertIn("this host is a witness", self.type(f"! marmot {command}"))
        node.terminate()
        self.assertTrue(marmot.eventually(lambda: " stopped " in node.said()))
        self.type("marmot uninstall && ! ls -d /etc/marmot")

    def test_join_takes_the_tokens_of_released_versions(self):
        for token in RELEASED_TOKENS.read_text().splitlines()[1:]:
            self.type(f"echo {token} | release/bin/marmot join -role replica")
            lines = self.type("cat /etc/marmot*/marmot.conf").splitlines()
            self.assertLessEqual({"expect 3", "db-subdirs", "role replica"}, set(lines))
            self.type("marmot uninstall && rm -r /var/lib/marmot*")

    def test_an_upgrade_removes_the_pages_that_have_moved(self):
        self.type("mkdir -p release/{docs/old,share/man}")
        self.type(f"touch release/{{docs/A.md,docs/old/B.md,share/man/c.1}} && {INIT} localhost")
        self.type("mv release/docs/{old,new} && rm release/share/man/c.1")
        self.type("touch /opt/marmot/notes && release/bin/marmot upgrade -dry-run")
        self.type("ls /opt/marmot/docs/old/B.md && release/bin/marmot upgrade")
        self.assertEqual(self.type("! diff -r release /opt/marmot"), "Only in /opt/marmot: notes\n")

    def test_a_host_goes_back_only_if_the_node_can_start(self):
        config, installed = "/etc/marmot/marmot.conf", "/opt/marmot/bin/marmot"
        self.type(f"{INIT} localhost")
        self.type(f"rm {installed} && printf '#!/bin/sh\\necho marmot 99.0.0\\n' >{installed}")
        self.type(f"chmod +x {installed} && echo later-setting 1 >>{config}")
        self.assertIn('no setting "later-setting"', self.type("! release/bin/marmot upgrade -yes"))
        self.type(f"sed -i /later-setting/d {config}")
        self.assertIn("pass -yes", self.type("! release/bin/marmot upgrade"))
        self.assertIn("cannot tell", self.type("release/bin/marmot upgrade -yes"))
        self.type(f"cmp release/bin/marmot {installed}")

    def test_a_host_cannot_go_back_once_its_cluster_has_enabled_new_features(self):
        self.type(f"cp -a release old && cp build/{marmot.release('1.3.0').name}/marmot old/bin")
        node = self.reader.start(re.search(r"setpriv .*", self.type(f"{INIT} localhost"))[0])
        node.wait_for(r"\bready node=")
        passed = "going back: not possible"
        self.assertTrue(marmot.eventually(lambda: passed in self.type("marmot status -all; :")))
        self.assertIn("cannot go back", self.type("! old/bin/marmot upgrade -yes"))
        self.type("cmp release/bin/marmot /opt/marmot/bin/marmot")

    @marmot.expensive
    def test_an_upgrade_is_refused_while_a_member_is_too_old(self):
        self.type(f"{INIT} localhost")
        self.type("echo >>release/bin/marmot")
        nodes = [
            self.reader.start(
                f"/mnt/build/{marmot.release('1.2.0').name}/marmot -node-id {n} "
                f"-bind 127.0.0.1:816{n} -bind-pane localhost:{6009 + n} -db-path /srv/{n}.db "
                f"-bootstrap {3 - n}@127.0.0.1:816{3 - n}"
            )
            for n in (1, 2)
        ]
        self.assertTrue(marmot.eventually(lambda: self.type("marmot status -all; :").count("1.2.0+") > 2))
        said = self.type("! release/bin/marmot upgrade -yes")
        self.assertRegex(said, "8162 runs version 1.2.0.* stop all nodes.* to 1.3.0 first")
        self.type("! cmp -s release/bin/marmot /opt/marmot/bin/marmot")
        for node in nodes:
            node.terminate()
            node.wait_for(" stopped ")
        self.type("release/bin/marmot upgrade && cmp release/bin/marmot /opt/marmot/bin/marmot")

    def test_a_user_that_is_only_a_number_stays_one_in_the_token(self):
        self.type("/mnt/release/bin/marmot init -user 4321 localhost 192.0.2.1")
        self.type("marmot token > token && marmot uninstall && mv /var/lib/marmot old")
        self.type("usermod -l renamed marmot-4321 && release/bin/marmot join token")
        self.assertEqual(self.type("stat -c '%a %u' /etc/marmot/secret"), "400 4321\n")
        self.type("grep -x User=4321 /etc/systemd/system/marmot.service.d/setup.conf")

    def test_another_configuration_is_never_overwritten(self):
        self.type("mkdir /etc/marmot && echo 'node-id 1' > /etc/marmot/marmot.conf")
        self.assertIn("did not write it", self.type(f"! {INIT} localhost"))
        self.assertIn("not set up with", self.type("! release/bin/marmot uninstall"))
        self.assertEqual(self.type("cat /etc/marmot/*; ! test -e /opt/marmot"), "node-id 1\n")

    def test_an_ordinary_user_is_refused(self):
        self.assertIn("needs root", self.type(f"! runuser -u shop -- {INIT} localhost"))
