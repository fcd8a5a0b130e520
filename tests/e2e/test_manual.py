"""The commands of docs/, as they are typed from there, on a machine that has
nothing but `make install`. Those for several hosts: tests/hosts/test_steps.py."""

import json
import os
import pathlib
import re
import shlex
import subprocess
import tempfile
import unittest

import manual
import marmot
from marmot import eventually

# This system with ports, users and files of its own, which end with it.
MACHINE = r"""
cd "$1" && mount -t tmpfs machine . && cd "$1" && mkdir upper work root &&
mount -t overlay -o lowerdir=/,upperdir=upper,workdir=work machine root &&
for folder in tmp srv mnt var/backups; do
    mount -t tmpfs machine root/$folder || exit
done &&
mount --rbind /dev root/dev && mount -t proc proc root/proc &&
mkdir root/mnt/build && mount --bind -o ro "$3" root/mnt/build &&
ip link set lo up || exit
echo made
make -s -C "$2" -o all install BUILD="$3" DESTDIR="$1/root" || exit
exec chroot root sh -c 'echo installed; cd /mnt; exec sleep infinity'
"""
OWN = ["--mount", "--net", "--pid"]
PATH = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
SQLITE = "LD_PRELOAD=/usr/local/lib/libmarmot-preload.so sqlite3"
HOOK = """
import http.server
class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers["Content-Length"])), flush=True)
        self.send_response(204)
        self.end_headers()
http.server.HTTPServer(("localhost", 8000), Hook).serve_forever()
"""


def txids(text):
    return [json.loads(line)["source"]["txid"] for line in text.splitlines()]


@unittest.skipUnless(os.geteuid() == 0, "a machine of its own needs root")
class Typed(unittest.TestCase):
    def setUp(self):
        folder = tempfile.mkdtemp(prefix="marmot-manual-")
        self.addCleanup(os.rmdir, folder)
        machine = marmot.spawn(
            ["unshare", *OWN, "--kill-child", "sh", "-c", MACHINE, "sh", folder]
            + [marmot.ROOT, marmot.BUILD],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self.addCleanup(machine.communicate)
        self.addCleanup(machine.kill)
        if (said := machine.stdout.readline()) != "made\n":
            self.skipTest(f"no machine of its own can be made here: {said.strip()}")
        self.assertEqual(machine.stdout.readline(), "installed\n")
        task = pathlib.Path(f"/proc/{machine.pid}/task/{machine.pid}")
        first = int((task / "children").read_text("ascii"))
        self.reader = manual.Reader(
            ["nsenter", "-t", first, *OWN, "--root", "--wdns=/mnt"], env={"PATH": PATH}
        )
        self.addCleanup(self.reader.close)
        self.addCleanup(machine.kill)  # first: all that runs there ends with it
        self.type, self.follow = self.reader.type, self.reader.follow

    def test_a_directory_is_claimed(self):
        self.follow("PATHS.md#claim-paths-before-the-first-start")
        self.type("test -f databases/.marmot-claim")

    def assertComes(self, path, statement, rows):
        command = f"sqlite3 -cmd '.timeout 5000' {path} {shlex.quote(statement)} || :"
        eventually(lambda: self.type(command).split() == rows)
        self.assertEqual(self.type(command).split(), rows, path)

    def test_the_ways_in(self):
        self.follow("APPLICATIONS.md#choose-an-integration-method")
        self.follow("APPLICATIONS.md#ld_preload")
        self.follow("APPLICATIONS.md#marmot-run")
        self.follow("APPLICATIONS.md#the-loadable-extension")
        self.assertComes("app.db", "SELECT a FROM t", ["1", "2", "3", "4", "5"])
        position = self.type(f"{SQLITE} app.db 'PRAGMA marmot_position'")
        self.assertRegex(position, r"^5:")  # none went past the node

    def test_a_singleton(self):
        self.follow("SINGLETON.md#start-the-program-on-every-host")
        self.assertComes("app.db", "SELECT a FROM t", ["1"])

    def test_a_secret(self):
        self.follow("PEERS.md#one-secret-for-all-nodes")
        self.reader.start("marmot -node-id 1 -secret-file /etc/marmot/secret")
        self.reader.wait_for_nodes()

    def test_a_user_of_its_own(self):
        self.type("userdel marmot; groupdel data; :")  # of the system below
        self.follow("OPERATING.md#without-the-package")
        self.reader.wait_for_nodes()
        made = "/srv/data/app.db 'CREATE TABLE t(a); INSERT INTO t VALUES(1)'"
        self.type(f"runuser -u www-data -- env {SQLITE} {made}")
        self.assertComes("/srv/data/app.db", "SELECT a FROM t", ["1"])
        self.type("mkdir -p /var/lib/marmot/databases; cd /var/lib/marmot/databases")
        self.type("touch -d '31 days ago' app.db.dropped-1; touch app.db.dropped-2")
        self.follow("OPERATING.md#saved-copies")
        self.assertEqual(self.type("ls *.dropped-*"), "app.db.dropped-2\n")

    def test_three_nodes_on_one_machine(self):
        *_, printed = self.follow("GETTING-STARTED.md#one-machine")
        self.assertEqual(
            [printed], manual.blocks("text")["GETTING-STARTED.md#one-machine"]
        )

    def test_two_hosts_and_a_witness(self):
        self.follow("TOPOLOGIES.md#two-hosts-and-a-witness")
        self.reader.wait_for_nodes()
        self.type(f"{SQLITE} /tmp/a.db 'CREATE TABLE t(a); INSERT INTO t VALUES(1)'")
        self.assertComes("/tmp/b.db", "SELECT a FROM t", ["1"])
        self.assertTrue(eventually(lambda: "witness" in self.type("marmot status")))

    def test_certificates(self):
        self.follow("PEERS.md#certificates")
        for me, other in (1, 2), (2, 1):
            self.reader.start(
                f"marmot -node-id {me} -bind 127.0.0.{me} -tls-dir db1 "
                f"-bootstrap {other}@127.0.0.{other} -db-path /tmp/{me}.db"
            )
        self.reader.wait_for_nodes()
        self.assertIn('"certificate"', self.type("marmot status -json"))

    def test_a_cluster_from_its_start_to_a_drop(self):
        self.follow("OPERATING.md#fixed-node-ids")
        self.reader.wait_for_nodes()
        self.type(f"{SQLITE} /tmp/two.db 'CREATE TABLE t(a); INSERT INTO t VALUES(1)'")
        self.assertComes("/tmp/three.db", "SELECT a FROM t", ["1"])
        refused = self.type(f"! {SQLITE} /tmp/three.db 'DELETE FROM t'")
        self.assertIn("attempt to write a readonly database", refused)

        self.follow("OPERATING.md#join-with-a-fixed-id")
        peers = json.loads(self.type("marmot status -json"))["peers"]
        self.assertEqual([peer["id"] for peer in peers], [1, 3, 4])

        backup = manual.commands("OPERATING.md#backups")[0]
        (restore,) = manual.commands("OPERATING.md#restore-a-backup")
        self.type(backup.replace(" shop.db ", " shop "))
        self.type(f"{SQLITE} /tmp/one.db 'UPDATE t SET a = 2'")
        self.assertComes("/tmp/four.db", "SELECT a FROM t", ["2"])
        self.type(restore.replace(" shop.db ", " shop "))
        self.assertComes("/tmp/four.db", "SELECT a FROM t", ["1"])

        self.follow("OPERATING.md#other-commands")
        status = json.loads(self.type("marmot status -json"))
        self.assertEqual(status["node"]["shards"], 32)
        self.assertIn("blog", [database["name"] for database in status["databases"]])
        self.assertComes("/tmp/one.db.dropped-*[0-9Z]", "SELECT a FROM t", ["1"])

    def make_shop(self):
        self.type("sqlite3 /srv/shop.db 'CREATE TABLE orders(a); CREATE TABLE log(a)'")

    def test_following_changes(self):
        self.make_shop()
        _, follower = self.follow("CHANGE-EVENTS.md#change-events")
        self.type(
            "yes 'INSERT INTO log VALUES(1); INSERT INTO orders VALUES(1);' "
            f"| head -n 522 | {SQLITE} /srv/shop.db"
        )
        follower.wait_for('"txid":1044,')
        kept, later, chosen = self.follow("CHANGE-EVENTS.md#reading-events")
        self.assertEqual(txids(kept)[-1044:], list(range(1, 1045)))
        self.assertEqual(txids(chosen)[-522:], list(range(2, 1045, 2)))
        later.wait_for('"txid":1044,.*\n')
        self.assertEqual(txids(later.said()), [1043, 1044])

    def test_sending_changes(self):
        self.make_shop()
        audit = manual.blocks("python")["CHANGE-EVENTS.md#example-programs"][0]
        self.type(f"printf %s {shlex.quote(audit)} > /srv/audit.py")
        hook = self.reader.start(f"python3 -c {shlex.quote(HOOK)}")
        self.follow("CHANGE-EVENTS.md#publishing-events")
        self.reader.wait_for_nodes()
        self.type(f"{SQLITE} /srv/shop.db 'INSERT INTO orders VALUES(7)'")
        hook.wait_for('"after":{"a":7}')
        self.assertTrue(
            eventually(lambda: '"a":7' in self.type("cat /srv/audit.jsonl || :"))
        )


class Complete(unittest.TestCase):
    """What runs tests and benchmarks for minutes or hours is not run by one."""

    def long_ones(self):
        return {
            place: manual.commands(place)
            for place in manual.blocks("sh")
            if place.startswith(("TESTING.md", "PERFORMANCE.md"))
            or place == "CHANGE-EVENTS.md#cost"
        }

    def test_all_other_commands_are_typed_by_a_test(self):
        files = [*marmot.ROOT.glob("tests/e2e/test_*.py")]
        files += marmot.ROOT.glob("tests/hosts/test_*.py")
        tests = "".join(file.read_text("utf-8") for file in files)
        typed = re.findall(r'(?:follow|commands)\(\s*"([\w-]+\.md#[\w-]+)"', tests)
        self.assertEqual({*manual.blocks("sh")} - {*self.long_ones()}, {*typed})

    def test_no_command_stands_outside_their_blocks(self):
        stray = re.compile(r"^    (?:marmot |make |build/|scripts/).*", re.MULTILINE)
        for page in manual.PAGES:
            self.assertEqual(stray.findall(page.read_text("utf-8")), [], page.name)

    def test_the_long_ones_name_programs_and_targets_that_exist(self):
        targets = set()
        for command in (c for these in self.long_ones().values() for c in these):
            words = shlex.split(command, comments=True)
            program, *rest = (word for word in words if "=" not in word)
            if program == "make":
                targets.update(rest)
            elif program.startswith("build/"):
                targets.add(program)
            else:
                script = rest[0] if program.endswith("python3") else program
                self.assertTrue((marmot.ROOT / script).is_file(), command)
        targets = {target.replace("build/tsan/", "build/") for target in targets}
        done = marmot.run(["make", "-n", "-C", marmot.ROOT, *targets])
        self.assertEqual(done.returncode, 0, done.stdout[-500:])
