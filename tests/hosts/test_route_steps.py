"""The setup commands after a kill at each step, and after common mistakes."""

import itertools

import route
from hosts import eventually
from hosts_case import say
from idle_service import make_service, rows

MARMOT = "/root/marmot-*/bin/marmot"
SHARE_OTHER = "chgrp -R shop /srv/other && chmod -R g+rwX /srv/other && chmod g+s /srv/other"


def killed_at(host, step, command):
    """Returns false if the command has fewer steps. It reports each step in one line."""
    inject = f"-e trace=write -e inject=write:signal=KILL:when={step} -P /root/said"
    said = host.type(f": > said; strace -o /dev/null {inject} {command} >> said 2>&1; echo $?")
    status = int(said.split()[-1])
    if status not in (0, 137):
        raise AssertionError(f"{command}: status {status}\n{host.type('cat said')}")
    return status != 0


class Kills(route.Route):
    def test_init_and_join(self):
        three = db1, db2, db3 = [self.boot(number) for number in (1, 2, 3)]
        for host in three:
            host.type("tar xf marmot-*.tar.gz")
        init, join = f"{MARMOT} init -user shop db1 db2 db3", f"{MARMOT} join token"
        for step in itertools.count(1):
            killed = killed_at(db1, step, init)
            token = route.TOKEN.search(db1.type(init))[0]
            for host in db2, db3:
                host.write("/root/token", token)
                killed |= killed_at(host, step, join)
                said = host.type(join)
            self.assertIn("3 voters, and 1 host may fail", said)
            if not killed:
                break
            for host in three:
                host.type("marmot uninstall")
        say(f"{step - 1} steps")
        self.assertGreater(step, 8)

    def test_connect_and_disconnect(self):
        db1, db2, _ = self.three_hosts()
        for step in itertools.count(1):
            name, killed = f"app{step}", False
            path = f"/srv/{name}/{name}.db"
            for host, flags in (db1, ""), (db2, "-keep cluster"):
                make_service(host, name, host.name)
                killed |= killed_at(host, step, f"marmot connect {flags} {name} {path}")
                # If the first command had finished its work, the second one makes no test commit.
                said = host.type(f"cat said && marmot connect {flags} {name} {path}")
                self.assertIn("reached 3 hosts", said)
                self.assertEqual(rows(host, path), ["db1"])
            self.assertIn("db2", rows(db2, f"{path}.before-marmot-*[0-9]"))
            killed |= killed_at(db2, step, f"marmot disconnect {name}")
            db2.type(f"marmot disconnect {name}")
            db2.type(f"sqlite3 {path} \"INSERT INTO t VALUES('plain')\"")
            self.assertEqual(rows(db2, path), ["db1", "plain"])
            self.assertEqual(rows(db2, f"/var/lib/marmot/databases/srv-{name}-{name}.db"), ["db1"])
            if not killed:
                break
        say(f"{step - 1} steps")
        self.assertGreater(step, 8)
        self.assertTrue(eventually(lambda: db2.type("marmot status").startswith("healthy")))


class Mistakes(route.Route):
    def test_hosts_and_tokens(self):
        db1, db2 = self.boot(1), self.boot(2)
        for host in db1, db2:
            host.type("tar xf marmot-*.tar.gz")
        for words, message in (
            ("-user shop db1 db2 bd3", "cannot resolve bd3"),
            ("-user shop db2 db3 db4", "cannot tell which of db2, db3, db4 is this host"),
            ("-user sohp db1 db2 db3", "no user sohp"),
            ("-archive s3://bucket/shop db1 db2 db3", "AWS_ACCESS_KEY_ID"),
        ):
            self.assertIn(message, db1.type(f"! {MARMOT} init {words}"))
        said = db1.type(f"{MARMOT} init -dry-run db1 db2 db3")
        self.assertIn("Would write /etc/marmot/marmot.conf", said)
        db1.type("! test -e /opt/marmot -o -e /etc/marmot && ! id marmot")

        self.init(db1)
        db2.write("/root/token", self.token[:-30])
        self.assertIn("incomplete or damaged", db2.type(f"! {MARMOT} join token"))
        db2.type(f"{MARMOT} init db1 db2 db3")  # This should have been join.
        db2.write("/root/token", self.token)
        db1.type("nft add table inet f && nft add chain inet f i '{ type filter hook input priority 0; }'")
        db1.type("nft add rule inet f i tcp dport 8610 drop")
        said = db2.type(f"! {MARMOT} join -timeout 6 token")
        self.assertIn("db1 is unreachable on TCP port 8610", said)
        db1.type("nft delete table inet f")
        db2.type(f"{MARMOT} join token")
        self.assertIn("3 voters", self.join(self.boot(3)))
        self.assertIn("another cluster", db2.type(f"! {MARMOT} init -user shop db2 db4"))

    def test_services(self):
        db1, _, db3 = self.three_hosts()
        make_service(db1, "app", "row")
        make_service(db1, "other", "row", user="www-data")
        db1.type("install -d -o shop /srv/app/tenants")
        db1.write("/etc/systemd/system/dynamic.service", "[Service]\nDynamicUser=yes\nExecStart=true\n")
        for words, message in (
            ("ap /srv/app/app.db", "systemd cannot load ap.service"),
            ("app /srv/app/ap.db", "no SQLite database at /srv/app/ap.db"),
            ("app /srv/app/tenants/", "If the directory is new, create its first database"),
            ("dynamic /srv/app/app.db", "set DynamicUser=no"),
            ("other /srv/other/other.db", "marmot init -name other -user www-data db1"),
        ):
            self.assertIn(message, db1.type(f"! marmot connect {words}"))
        db1.type(SHARE_OTHER)
        self.assertIn("cannot chmod", db1.type("marmot connect other /srv/other/other.db"))

        db1.type("exec 9< /srv/app/app.db")
        self.assertRegex(db1.type("! marmot connect app /srv/app/app.db 9<&-"), r"process \d+ has")
        db1.type("exec 9<&-; marmot connect app /srv/app/app.db")
        db3.type("systemctl stop marmot")
        db1.type(f"echo | tee -a {MARMOT}")  # This makes it another program.
        self.assertIn("would stop all writes", db1.type(f"! {MARMOT} upgrade"))

    def test_two_applications_with_one_file_name(self):
        db1, db2, _ = self.three_hosts()
        make_service(db1, "blog", "blog")
        db1.type("marmot connect blog /srv/blog/blog.db")
        make_service(db2, "wiki")
        said = db2.type("! marmot connect wiki /srv/wiki/blog.db")
        self.assertRegex(said, "srv-blog-blog.db=/srv/wiki/blog.db.*srv-wiki-blog.db=")
        db2.type("marmot connect wiki srv-blog-blog.db=/srv/wiki/blog.db")
        self.assertEqual(rows(db2, "/srv/wiki/blog.db"), ["blog"])

    def test_a_wrong_path_does_not_become_a_second_database(self):
        db1, *_ = self.three_hosts()
        for name in "app", "stray":
            make_service(db1, name, name)
        db1.type("marmot connect app /srv/app/app.db")
        wrong = "! marmot connect app /srv/stray/stray.db"
        self.assertRegex(db1.type(wrong), "symbolic link.*-add")
        db1.type("marmot disconnect app")
        self.assertIn("but it has srv-app-app.db", db1.type(wrong))

    def test_a_service_with_two_paths_beside_one_with_another_user(self):
        db1, db2, _ = self.three_hosts()
        paths = "/srv/wiki/wiki.db /srv/notes/notes.db"
        add = "marmot connect -add wiki /srv/notes/notes.db"
        for host, row in (db1, "row"), (db2, None):
            for name, user in ("wiki", "shop"), ("notes", "shop"), ("other", "www-data"):
                make_service(host, name, row, user)
            host.type("marmot connect wiki /srv/wiki/")
        db1.type("exec 9< /srv/notes/notes.db")
        self.assertIn("is as before", db1.type(f"! {add} 9<&-"))
        db1.type("exec 9<&-; systemctl cat wiki | grep LD_PRELOAD")
        db1.type(add)
        for host in db1, db2:
            host.type(SHARE_OTHER)
        other = "marmot connect other /srv/other/other.db"
        self.assertIn("Connect the host that has the rows first", db2.type(f"! {other}"))
        db1.type(other)
        db2.type(f"{add} && {other} && marmot connect wiki /srv/wiki/")
        insert = "INSERT INTO t VALUES(2)"
        db2.type(f"for f in {paths}; do marmot run -- sqlite3 $f '{insert}'; done")
        self.assertTrue(eventually(lambda: rows(db1, paths) == ["row", "2"] * 2))

        db1.type("marmot disconnect wiki && ! ls /etc/systemd/system/*/application-wiki*")
        self.assertEqual(rows(db1, f"{paths} /var/lib/marmot/databases/*.db"), ["row", "2"] * 4)
        db1.type("systemctl stop marmot && systemctl restart other && ! systemctl is-active marmot")
        said = db2.type("marmot uninstall")
        self.assertIn("remain in /srv/wiki.", said)
        db2.type(said.split("start it, run: ")[1].splitlines()[0])
        db2.type(f"cd / && runuser -u www-data -- sqlite3 /srv/other/other.db '{insert}'")

    def test_a_fourth_host_writes_and_stays_off_after_it_is_disconnected(self):
        db1, *_ = self.three_hosts()
        db4 = self.boot(4)
        self.assertIn("This host is a replica", self.join(db4))
        for host, row in (db1, "row"), (db4, None):
            make_service(host, "app", row)
            host.type("systemctl enable app")
            said = host.type("marmot connect app /srv/app/app.db")
            self.assertIn("reached 4 hosts", said)
            self.assertNotIn("Warning", said)
        db4.type("marmot disconnect app")
        db1.type("marmot uninstall")
        self.reboot([db1, db4])
        for host in db1, db4:
            self.assertEqual(host.type("systemctl is-enabled app; :"), "disabled\n")
            self.assertEqual(host.type("systemctl is-active app; :"), "inactive\n")

    def test_the_archive_reaches_every_host(self):
        db1, db2 = self.boot(1), self.boot(2)
        for host in db1, db2:
            host.type("mkdir /mnt/archive && chown shop /mnt/archive")
        db1.type("tar xf marmot-*.tar.gz")
        said = db1.type(f"{MARMOT} init -user shop -archive /mnt/archive db1 db2")
        self.token = route.TOKEN.search(said)[0]
        self.join(db2)
        self.assertEqual(self.status(db2)["archive"]["url"], "/mnt/archive")
        make_service(db1, "app", "row")
        db1.type("marmot connect app /srv/app/app.db")
        files = "find /mnt/archive -name '*.ltx'"
        self.assertTrue(eventually(lambda: db1.type(files) + db2.type(files)))
