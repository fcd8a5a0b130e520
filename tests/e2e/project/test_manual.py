"""The commands of docs/, as they are typed from there, on a machine that has
nothing but `make install`. Those for several hosts: tests/hosts."""

import configparser
import json
import re
import shlex
import unittest

import manual
import marmot
from machine import MachineCase
from marmot import eventually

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


class ManualCase(MachineCase):
    def assertComes(self, path, statement, rows):
        command = f"sqlite3 -cmd '.timeout 5000' {path} {shlex.quote(statement)} || :"
        eventually(lambda: self.type(command).split() == rows)
        self.assertEqual(self.type(command).split(), rows, path)


class FirstSteps(ManualCase):
    """An ordinary user follows the README and COPIES.md. See `make first-steps`."""

    def setUp(self):
        super().setUp()
        self.type("useradd -m -d /srv/ada ada && ln -s /mnt/build /srv/ada/build")
        as_ada = "setpriv", "--reuid=ada", "--regid=ada", "--init-groups", "env", "-C", "/srv/ada"
        self.ada = manual.Reader(
            [*self.reader.enter, *as_ada], env={"PATH": "/usr/bin:/bin", "HOME": "/srv/ada"}
        )
        self.addCleanup(self.ada.close)

    def test_the_readme_crashes_a_host(self):
        self.ada.follow("README.md#crash-a-host")

    def test_the_readme_writes_in_two_ways_and_reads_a_replica(self):
        ada = self.ada
        *steps, read, clean_up = manual.steps("README.md#use-your-own-program")
        for step in steps:
            step.run_with(ada.execute)
        ada.running[-1].wait_for(r"\bfollowing db=")
        read.run_with(ada.type)
        refused = ada.type(f"! {SQLITE} /tmp/replica.db 'DELETE FROM t'")
        self.assertIn("readonly database", refused)
        self.assertIn("database is locked", ada.type("! sqlite3 /tmp/replica.db 'DELETE FROM t'"))
        for running in reversed(ada.running):
            running.terminate()
        clean_up.run_with(ada.type)
        self.assertEqual(ada.type("ls -A /tmp; test ! -e ~/app.token"), "")

    def test_a_follower_from_the_tarball_and_its_revocation(self):
        shop = "/srv/shop/shop.db"
        self.type(f"mkdir /srv/shop; {SQLITE} {shop} 'CREATE TABLE t AS SELECT 1 AS x'")
        self.reader.start(f"marmot -node-id 1 -db-path srv-shop-shop.db={shop} -bind-follow :8612")
        create, start = manual.steps("COPIES.md#start-a-follower")
        create.run_with(self.reader.execute)

        self.type("install -o ada -m 600 token /srv/ada")
        self.type("install -D -s build/marmot marmot-1/bin/marmot")
        self.type("tar czf /srv/ada/marmot-1-linux-amd64.tar.gz marmot-1")
        follower = start.run_with(self.ada.execute)[-1]
        follower.wait_for(r"\bfollowing db=")
        self.assertEqual(self.ada.type("sqlite3 copy/shop.db 'SELECT x FROM t'"), "1\n")
        self.reader.follow("COPIES.md#revoke-a-token")
        follower.wait_for("has been revoked")

    def test_a_follower_of_a_directory(self):
        self.type("mkdir -p /srv/data/eu /srv/data/us")
        for name in "eu/acme.db", "us/other.db", "prices.db":
            self.type(f"sqlite3 /srv/data/{name} 'CREATE TABLE t(x)'")
        self.reader.start("marmot -node-id 1 -db-dir /srv/data -bind-follow :8612")
        self.reader.follow("COPIES.md#follow-a-directory")[-1].wait_for(r"\bfollowing databases=2")
        copies = self.type("cd copies; find * -name '*.db' | sort")
        self.assertEqual(copies.split(), ["eu/acme.db", "prices.db"])


class Typed(ManualCase):
    def test_a_directory_is_claimed(self):
        self.follow("PATHS.md#claim-paths-before-the-first-start")
        self.type("test -f databases/.marmot-claim")

    def test_excluded_files_are_writable_and_not_replicated(self):
        (patterns,) = manual.blocks("conf")["PATHS.md#exclude-files"]
        self.type(f"printf %s {shlex.quote(patterns)} > conf")
        self.type("mkdir -p data/cache data/shop")
        self.reader.start("marmot -node-id 1 -db-dir data -config conf")
        self.reader.wait_for_nodes()
        excluded = ["app.bak", "shop/app.bak", "cache/app.db"]
        replicated = ["app.db", "cache/app.sqlite", "shop/app.db"]
        for file in excluded + replicated:
            self.type(f"{SQLITE} data/{file} '.timeout 20000' 'CREATE TABLE t AS SELECT 1'")
            self.assertComes(f"data/{file}", "SELECT * FROM t", ["1"])
        listed = re.findall(r"data/(\S+)", self.type("marmot list"))
        self.assertCountEqual(listed, replicated)

    def test_a_tar_archive_is_extracted_over_a_tenant(self):
        for me, other in (1, 2), (2, 1):
            self.type(f"mkdir -p data{me}/tenant")
            self.reader.start(
                f"marmot -node-id {me} -bind 127.0.0.{me} -bind-pane none "
                f"-bootstrap {other}@127.0.0.{other} -raft-path raft{me} "
                f"-db-dir data{me}"
            )
        self.reader.wait_for_nodes()
        write = f"{SQLITE} tenant/app.db '.timeout 20000'"
        self.type(f"cd data1; {write} 'CREATE TABLE t AS SELECT 1 AS a'")
        self.type("marmot run -- tar cf tenant.tar tenant")
        self.assertIn("app.db-wal", self.type("tar tf tenant.tar"))
        self.type(f"{write} 'UPDATE t SET a = 2'")
        self.assertComes("../data2/tenant/app.db", "SELECT a FROM t", ["2"])
        self.follow("PATHS.md#copy-the-directory")
        self.assertComes("file:../data2/tenant/app.db?mode=ro", "SELECT a FROM t", ["1"])

    def test_the_ways_in(self):
        self.follow("PRELOAD.md#start-a-node")
        self.follow("PRELOAD.md#ld_preload")
        self.follow("PRELOAD.md#marmot-run")
        self.assertComes("/tmp/app.db", "SELECT a FROM t", ["1", "2"])
        position = self.type(f"{SQLITE} /tmp/app.db 'PRAGMA marmot_position'")
        self.assertRegex(position, r"^2:")  # none went past the node
        (report,) = self.follow("PRELOAD.md#check-a-program")
        self.assertRegex(report, "works .* Marmot's VFS, with group commit")
        self.assertEqual(self.type(f"{SQLITE} /tmp/app.db \"PRAGMA marmot_wait='now'\""), "ok\n")
        self.reader.running[0].terminate()
        self.assertEqual(self.type("rm -r /tmp/app.db*; ls -A /tmp . | xargs"), ".: build /tmp:\n")

    def test_undoing_a_mistake_skips_no_row_silently(self):
        shop = "/srv/shop/shop.db"

        def sql(statements):
            return self.type(f'{SQLITE} {shop} ".timeout 20000" "{statements}"').split()

        self.type("mkdir /srv/shop")
        self.reader.start(f"marmot -node-id 1 -db-path srv-shop-shop.db={shop}")
        self.reader.wait_for_nodes()
        sql("CREATE TABLE orders(id INTEGER PRIMARY KEY AUTOINCREMENT, item)")
        sql("INSERT INTO orders(item) VALUES('tea'), ('milk')")
        self.type(f"marmot backup {shop} /var/backups/before.db")
        sql("DELETE FROM orders WHERE id = 1; UPDATE orders SET item = 'cream'")
        sql("INSERT INTO orders(item) VALUES('late')")

        _, restore, copy, start = manual.steps("BACKUPS.md#undo-a-bad-migration")
        stamp = re.compile(r"\d{8}-\d{6}")
        saved = stamp.search(restore.on(self))[0]
        self.assertEqual(self.type(stamp.sub(saved, *copy.commands)), "not copied|2|cream\n")
        self.assertEqual(start.commands, ["marmot resume shop"])
        sql("INSERT INTO orders(item) VALUES('new')")
        self.assertEqual(sql("SELECT * FROM orders"), ["1|tea", "2|milk", "3|late", "4|new"])

        sql("DELETE FROM orders; INSERT INTO orders VALUES(2, 'other')")
        self.assertEqual(self.follow("BACKUPS.md#recover-deleted-rows"), ["not copied|2|milk\n"])
        self.assertEqual(sql("SELECT * FROM orders"), ["1|tea", "2|other"])

    def test_a_database_is_shrunk_and_gets_another_page_size(self):
        shop = "/srv/shop/shop.db"
        self.type("mkdir /srv/shop")
        for me, other, path in (1, 2, shop), (2, 1, "/srv/other.db"):
            self.reader.start(
                f"marmot -node-id {me} -bind 127.0.0.{me} -bootstrap {other}@127.0.0.{other} "
                f"-bind-pane localhost:{6010 * me} -raft-path /srv/raft{me} "
                f"-db-path srv-shop-shop.db={path}"
            )
        self.reader.wait_for_nodes()
        write = f"{SQLITE} {shop} '.timeout 20000'"
        self.type(f"{write} 'CREATE TABLE t AS SELECT zeroblob(1e6) AS a; UPDATE t SET a = 1'")
        self.assertComes("/srv/other.db", "SELECT page_count > 200 FROM pragma_page_count", ["1"])
        self.follow("RESTORE.md#backups")
        self.assertIn("SQLite format 3", self.type("zcat /var/backups/shop-*.gz | head -c 15"))
        self.follow("RESTORE.md#change-the-page-size")
        self.type(f"{write} 'INSERT INTO t VALUES(2)'")
        rows = "PRAGMA page_size; SELECT a FROM t"
        self.assertComes("file:/srv/other.db?mode=ro", rows, ["16384", "1", "2"])

    def test_a_secret(self):
        self.follow("PEERS.md#one-secret-for-all-nodes")
        self.reader.start("marmot -node-id 1 -db-path /tmp/app.db -secret-file /etc/marmot/secret")
        self.reader.wait_for_nodes()

    def test_a_staging_copy(self):
        config = "/etc/marmot/marmot.conf"
        self.follow("PEERS.md#one-secret-for-all-nodes")
        self.type(
            "printf '%s\\n' 'node-id 7' 'db-dir /srv' 'raft-path /mnt/raft' "
            f"'secret-file /etc/marmot/secret' 'archive /mnt/archive' > {config}"
        )

        def run_and_write(statement):
            self.type(f"marmot -config {config} 2>> log & node=$!")
            self.type("until marmot status | grep -q ^healthy; do sleep 0.1; done")
            self.type(f"{SQLITE} /srv/app.db '{statement}'")
            cluster = json.loads(self.type("marmot status -json"))["node"]["cluster"]
            self.type("kill $node; wait $node")
            return cluster, self.type("cat /etc/marmot/secret"), self.type("ls -lR archive")

        production = run_and_write("CREATE TABLE t AS SELECT 1 AS a")
        self.follow("RESTORE.md#make-a-staging-copy")
        staging = run_and_write("INSERT INTO t VALUES(2)")
        self.assertComes("/srv/app.db", "SELECT a FROM t", ["1", "2"])
        self.assertEqual([a == b for a, b in zip(production, staging)], [False, False, True])

    def test_a_user_of_its_own(self):
        self.type("userdel marmot; groupdel data; :")  # of the system below
        self.follow("MANUAL-SETUP.md#without-the-package")
        self.reader.wait_for_nodes()
        made = "/srv/data/app.db 'CREATE TABLE t(a); INSERT INTO t VALUES(1)'"
        self.type(f"runuser -u www-data -- env {SQLITE} {made}")
        self.assertComes("/srv/data/app.db", "SELECT a FROM t", ["1"])

    def test_three_nodes_on_one_machine_and_a_singleton(self):
        self.follow("MANUAL-SETUP.md#one-machine")
        _, standby = self.follow("SINGLETON.md#without-marmot-connect")
        self.follow("SINGLETON.md#switch-over")
        standby.wait_for("active, generation 2")

    def test_a_mirrored_directory(self):
        self.follow("FILES.md#mirror-a-directory")
        self.follow("FILES.md#extract-one-file")

    def test_the_command_and_the_user_of_the_singleton_unit(self):
        """The machine has no systemd, so the test starts and restarts the command."""
        (text,) = manual.blocks("ini")["SINGLETON.md#without-marmot-connect"]
        unit = configparser.ConfigParser()
        unit.read_string(text)
        service = unit["Service"]
        self.assertEqual(service["Restart"], "always")
        self.type("groupadd -f marmot; userdel app; groupdel app; useradd -U app")
        self.type("ln -sf /usr/local/bin/marmot /usr/bin/marmot")
        self.type("install -d -g marmot -m 2770 /srv/data")
        app = """#!/bin/sh
            exec sqlite3 /srv/data/app.db "CREATE TABLE IF NOT EXISTS starts(a);
                INSERT INTO starts VALUES('$USER:${MARMOT_SINGLETON%:*}')"
        """
        self.type(f"printf %s {shlex.quote(app)} > /usr/bin/app; chmod 755 /usr/bin/app")
        self.reader.start("marmot -node-id 1 -db-path /srv/data/app.db")
        self.reader.wait_for_nodes()
        user = f"-u {service['User']} -G {service['SupplementaryGroups']}"
        for _ in range(2):
            self.type(f"runuser {user} -- {service['ExecStart']}")
        self.assertComes("/srv/data/app.db", "SELECT a FROM starts", ["app:1", "app:2"])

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
        self.follow("MANUAL-SETUP.md#fixed-node-ids")
        self.reader.wait_for_nodes()
        self.type(f"{SQLITE} /tmp/two.db 'CREATE TABLE t(a); INSERT INTO t VALUES(1)'")
        self.assertComes("/tmp/three.db", "SELECT a FROM t", ["1"])
        refused = self.type(f"! {SQLITE} /tmp/three.db 'DELETE FROM t'")
        self.assertIn("attempt to write a readonly database", refused)

        self.follow("MANUAL-SETUP.md#join-with-a-fixed-id")
        peers = json.loads(self.type("marmot status -json"))["peers"]
        self.assertEqual([peer["id"] for peer in peers], [1, 3, 4])

        self.assertComes("/tmp/one.db", "SELECT a FROM t", ["1"])
        self.type("marmot backup shop /var/backups/shop.db")
        self.type(f"{SQLITE} /tmp/one.db 'UPDATE t SET a = 2'")
        self.assertComes("/tmp/four.db", "SELECT a FROM t", ["2"])
        self.type("marmot restore -yes shop /var/backups/shop.db")
        self.assertComes("/tmp/four.db", "SELECT a FROM t", ["1"])

        for command in (
            "verify", "doctor python3", "move 3 4", "shuffle", "shards 32",
            "rename shop store", "drop store -yes", "attach blog=/tmp/blog.db",
        ):
            self.type(f"marmot {command}")
        status = json.loads(self.type("marmot status -json"))
        self.assertEqual(status["node"]["shards"], 32)
        self.assertIn("blog", [database["name"] for database in status["databases"]])
        self.assertComes("/tmp/one.db.dropped-*[0-9Z]", "SELECT a FROM t", ["1"])

    def start_host(self, number, *flags):
        directory = "/var/lib/marmot" if number == 1 else f"/srv/db{number}"
        self.type(f"mkdir -p -m 777 {directory}/databases")
        return self.reader.start(
            "marmot -insecure -peers db1.example,db2.example,db3.example "
            f"-bind db{number}.example -bind-pane localhost:{6010 * number} "
            f"-db-dir {directory}/databases -raft-path {directory}/raft {' '.join(flags)}"
        )

    def test_the_output_of_the_procedures_for_three_hosts(self):
        """Runs the steps that show output. `make hosts` runs all, with systemd."""

        def check(place):
            for step in manual.steps(place):
                if step.shown is not None:
                    step.run_with(self.type)

        for n in range(1, 6):
            self.type(f"echo 127.0.0.1{n} db{n}.example db{n} >> /etc/hosts")
        self.type("rm -rf /var/lib/marmot /etc/marmot; mkdir /etc/marmot /srv/shop")
        self.type("echo raft-path /var/lib/marmot/raft > /etc/marmot/marmot.conf")
        self.type("systemctl() { :; }; umask 0")
        self.type("sqlite3 /srv/shop/shop.db 'CREATE TABLE a(x); CREATE TABLE b(x)'")
        first = self.start_host(1, "-bind-monitor db1:6011")
        self.start_host(2)
        self.start_host(3)
        self.reader.wait_for_nodes()
        check("MANUAL-SETUP.md#three-hosts")
        check("MANUAL-SETUP.md#import-an-existing-database")
        self.type("chmod -R a+rw /var/lib/marmot/databases")
        check("MANUAL-SETUP.md#connect-an-application")
        check("OPERATING.md#check-the-cluster")
        check("ACCESS.md#ports-and-firewalls")

        self.start_host(5).wait_for(r"\bready node=")
        self.type("export MARMOT_PANE=localhost:30050")
        check("MANUAL-SETUP.md#join-a-host")
        self.type("unset MARMOT_PANE")
        self.assertIn("(db5.example) is a voter.", self.type("marmot promote db5"))
        self.assertIn("(db2.example) is a replica.", self.type("marmot demote db2"))
        self.type("marmot promote db2")
        self.assertIn("(db3.example) is no longer a member", self.type("marmot remove db3"))

        first.terminate()
        check("OPERATING.md#lose-the-majority")

    def test_following_changes(self):
        self.follow("CHANGE-EVENTS.md#change-events")
        self.type(f"{SQLITE} /srv/shop.db 'CREATE TABLE log(a)'")
        chosen, later = self.follow("CHANGE-EVENTS.md#reading-events")
        self.assertEqual(txids(chosen), [1, 2])
        self.type(f"{SQLITE} /srv/shop.db 'INSERT INTO log VALUES(1)'")
        later.wait_for('"txid":4,.*\n')
        self.assertEqual(txids(later.said()), [2, 3, 4])

    def test_sending_changes(self):
        self.type("sqlite3 /srv/shop.db 'CREATE TABLE orders(a)'")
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

    def test_sending_changes_with_a_configuration_file(self):
        (line,) = manual.blocks("conf")["CHANGE-EVENTS.md#publishing-events"]
        self.type('echo \'print(input(), file=open("/srv/got", "w"))\' > /srv/audit.py')
        self.type(f"printf %s {shlex.quote(line)} > conf")
        self.reader.start("marmot -node-id 1 -db-path a.db -changes out -config conf")
        self.reader.wait_for_nodes()
        self.type(f"{SQLITE} a.db 'CREATE TABLE t(a)'")
        self.assertTrue(eventually(lambda: "schema" in self.type("cat /srv/got || :")))


class Output(unittest.TestCase):
    def test_only_ids_times_widths_and_marked_omissions_may_differ(self):
        shown = "node 1 has 3 pages at 2026-01-02 03:04:05.678 +00:00\n...\nin ... s\n"
        printed = "node 2  has 3 pages at 2027-11-12 13:14:15.000 +01:00\na\nin 7 s\n"
        self.assertTrue(manual.shows(shown, printed))
        for wrong in (
            printed.replace("3 pages", "4 pages"),
            printed.replace("has", "had"),
            printed.replace("in 7 s\n", ""),
            "warning\n" + printed,
            printed + "warning\n",
        ):
            self.assertFalse(manual.shows(shown, wrong), wrong)


class Complete(unittest.TestCase):
    """Every block of the user manual is used by a test, or is listed here."""

    # The commands on these pages take minutes or hours.
    LONG = ("TESTING.md", "PERFORMANCE.md")
    NOT_RUN = frozenset({("sh", "RECIPES.md#rails-8")})  # The page says so.
    GENERATED = ("REFERENCE.md", "LOG-EVENTS.md")

    def user_pages(self):
        pages = (page for page in manual.PAGES if page.parent.name != "internals")
        return {page.name: page.read_text("utf-8") for page in pages}

    def long_ones(self):
        places = (p for p in manual.blocks("sh") if p.startswith(self.LONG))
        return {place: manual.commands(place) for place in places}

    def used_blocks(self):
        """Returns the languages and places that the source of the tests names."""
        files = [*marmot.ROOT.glob("tests/*/*.py"), *marmot.ROOT.glob("tests/e2e/*/*.py")]
        source = "".join(file.read_text("utf-8") for file in files)
        place = r'\s*"([\w-]+\.md#[\w-]+)"'
        used = {("sh", p) for p in re.findall(rf"(?:follow|steps)\({place}", source)}
        used.add(("sh", "README.md#install-run-test"))  # test_quick_start.Demo
        used.update(re.findall(rf'blocks\("(\w+)"\)\[{place}', source))
        used.add(("python", "CHANGE-EVENTS.md#example-programs"))  # test_recipes
        for section, language in re.findall(r'recipe\(\s*"([\w-]+)", "(\w+)"', source):
            used.add((language, f"RECIPES.md#{section}"))
        return used

    def test_every_block_is_used_by_a_test(self):
        found = set()
        for name, text in self.user_pages().items():
            place = previous = None
            for language, _, heading in manual.PARTS.findall(text):
                if heading:
                    place = f"{name}#{manual.anchor_of(heading)}"
                elif (previous, language) != ("sh", "text"):  # Step checks output.
                    found.add((language, place))
                previous = language
        found -= {("sh", place) for place in self.long_ones()}
        self.assertEqual(found - self.used_blocks(), set(self.NOT_RUN))

    def test_the_readme_shows_the_commands_of_the_guide(self):
        (shown,) = manual.blocks("console")["README.md#three-real-hosts"]
        self.assertEqual(
            [line.split("#")[0].strip() for line in shown.splitlines()],
            [step.commands[-1] for step in manual.steps("GETTING-STARTED.md#three-hosts")],
        )

    def test_every_section_that_a_test_names_has_such_a_block(self):
        used = self.used_blocks()
        kinds = {kind for kind, _ in used}
        self.assertEqual(used - {(k, place) for k in kinds for place in manual.blocks(k)}, set())

    def test_the_readme_names_the_latest_release(self):
        pages = self.user_pages()
        latest = re.search(r"\n## (\S+)\n", pages["CHANGELOG.md"])
        self.assertIn(f"[Release {latest[1]}]", pages["README.md"])

    def test_the_figures_of_the_readme_are_those_of_the_performance_page(self):
        pages = self.user_pages()
        section = pages["README.md"].split("\n## Figures\n")[1].split("\n## ")[0]
        figure = r"\d+(?:[,.]\d+)*"
        shown = set(re.findall(figure, section))
        self.assertTrue(shown)
        self.assertEqual(shown - set(re.findall(figure, pages["PERFORMANCE.md"])), set())

    def test_the_manual_keeps_its_word_limits(self):
        uncounted = ("CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", *self.GENERATED)
        pages = self.user_pages().items()
        words = {name: len(text.split()) for name, text in pages if name not in uncounted}
        self.assertLessEqual(words["README.md"], 900)
        self.assertLessEqual(sum(words.values()), 38000, words)

    def test_no_command_stands_outside_the_blocks(self):
        for name, text in self.user_pages().items():
            prose = manual.PARTS.sub("", text)
            stray = re.findall(r"\n\n    .*|.*```.*", prose)
            self.assertEqual(stray, [], name)

    def test_commands_and_flags_in_the_text_exist(self):
        known = json.loads(marmot.run([marmot.MARMOT, "help", "-json"]).stdout)
        commands = {one["name"] for one in known["commands"]}
        flags = {one["name"] for one in known["flags"] + known["command_flags"]}
        suffixes = {"wal", "shm", "journal", "marmot", "marmot-slot", "raft"}
        for name, text in self.user_pages().items():
            if name.startswith(self.LONG):
                continue
            for code in re.findall(r"`([^`]+)`", manual.PARTS.sub("", text)):
                if command := re.match(r"marmot ([a-z][a-z-]*)", code):
                    self.assertIn(command[1], commands, name)
                if command or re.match(r"(marmot )?-(?!rw-)[a-z]", code):
                    own = code.split(" -- ")[0]
                    named = set(re.findall(r"(?:^|\s)-([a-z][a-z-]*)", own))
                    self.assertEqual(named - flags - suffixes, set(), name)
        for place, texts in manual.blocks("conf").items():
            named = {line.split()[0] for line in "".join(texts).splitlines()}
            self.assertEqual(named - flags, set(), place)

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


class Architecture(unittest.TestCase):
    def test_the_drawing_of_the_modules_follows_layers_mk(self):
        layers = (marmot.ROOT / "layers.mk").read_text("utf-8")
        lines = re.findall(r"^USES_(\w+) *:=(.*)", layers, re.MULTILINE)
        uses = {module: used.split() for module, used in lines}
        direct = [
            (module, used)
            for module, all_used in uses.items()
            for used in all_used
            if not any(used in uses[other] for other in all_used)
        ]
        (drawing,) = manual.blocks("mermaid")["ARCHITECTURE.md#modules"]
        self.assertCountEqual(re.findall(r"(\w+)(?:\[.*\])? --> (\w+)", drawing), direct)
