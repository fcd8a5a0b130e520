"""marmot connect and marmot exec with the units that applications have."""

import os
import shutil
import struct

from hosts import eventually
from one_host import AT_BOOT, TIMER, OneHost, noted, states, write_service, write_unit

MAIN, CACHE = "/srv/my shop/100%.db", "/var/cache/my shop"
PAGES = f"{CACHE}/pages.db"
REQUIRING = "User=shop\nEnvironment=MARMOT_REQUIRE=1"
# It starts as root and works as shop, as PHP-FPM does.
POOL = """\
import os, pwd, sys
if os.fork() == 0:
    shop = pwd.getpwnam("shop")
    os.initgroups("shop", shop.pw_gid), os.setgid(shop.pw_gid), os.setuid(shop.pw_uid)
    exec(open("/srv/note.py").read())
os.wait()
"""
LOW_PORT = """\
import socket
listener = socket.create_server(("", 81))
exec(open("/srv/note.py").read())
"""
NET_BIND_SERVICE = struct.pack("<5I", 0x02000001, 1 << 10, 0, 0, 0)


class Applications(OneHost):
    def test_one_command_connects_and_changes_an_application(self):
        db1 = self.alone()
        db1.type(f"install -d -o shop '/srv/my shop' '/srv/my shop/up loads' '{CACHE}'")
        write_service(db1, "web", MAIN, PAGES, more=REQUIRING)
        write_service(db1, "worker", MAIN)
        write_service(db1, "nightly", MAIN, kind="job")
        write_unit(db1, "nightly.timer", TIMER)
        write_unit(db1, "proxy.service", "[Unit]\nRequires=web.service\n[Service]\nExecStart=sleep 9999")
        db1.type("systemctl -q enable --now web worker nightly.timer && systemctl start proxy")
        self.assertNoted(db1, PAGES, "web", 1)

        connect = "marmot connect -singleton -files '/srv/my shop/up loads'"
        said = db1.type(f"{connect} web worker nightly.timer '{MAIN}' '{CACHE}/'")
        self.assertIn("The application web runs on this host", said)
        self.assertActive(db1, "web worker nightly.timer proxy marmot")
        self.assertNoted(db1, PAGES, "web", 2)
        self.assertNoted(db1, MAIN, "nightly", 0)
        db1.type("systemctl start nightly")
        self.assertNoted(db1, MAIN, "nightly", 1)
        self.assertEqual(db1.type("find /srv /var/cache -name '*.files*' -o -name '*.role*'"), "")
        self.assertVerdict(db1, "^healthy")

        self.assertIn("Keep the path", db1.type(f"! {connect} web worker '{CACHE}/'"))
        self.assertIn("one directory", db1.type(f"! {connect} web '{MAIN}' '/srv/my shop/'"))
        self.assertNoted(db1, PAGES, "web", 2)

        # The service still opens the directory, and requires a node, so the change is undone.
        self.assertIn("web is as before", db1.type(f"! {connect} web nightly.timer '{MAIN}'"))
        self.assertActive(db1, "web worker nightly.timer proxy marmot")
        self.assertNoted(db1, PAGES, "web", 3)
        write_service(db1, "web", MAIN)
        said = db1.type(f"{connect} web nightly.timer '{MAIN}'")
        self.assertRegex(said, f"worker.service is disconnected.*\n{CACHE} is no longer replicated")
        self.assertEqual(states(db1, "web worker nightly.timer"), ["active", "inactive", "active"])
        self.assertNotIn("marmot", db1.type("systemctl cat worker"))
        db1.type(f"sqlite3 '{PAGES}' 'DELETE FROM t'")

        db1.type("marmot disconnect nightly.timer")
        self.assertEqual(states(db1, "web nightly.timer marmot"), ["inactive", "inactive", "active"])
        left = "find /etc /var/lib/marmot/applications -name '*companion*' -o -name 'zz-marmot*' -o -name 'srv*.files*'"
        self.assertEqual(db1.type(left), "")
        db1.type(f"sqlite3 '{MAIN}' 'DELETE FROM t'")

    def test_a_timer_runs_on_one_host_beside_a_socket_on_all(self):
        three = db1, db2, _ = self.three_hosts()
        path, units = "/srv/shop/a.db", "web.socket nightly.timer"
        for host in three:
            strict = "User=shop\nProtectSystem=strict\nReadWritePaths=/srv/shop"
            write_service(host, "web", path, more=strict)
            write_service(host, "nightly", path, kind="job")
            write_unit(host, "web.socket", f"[Socket]\nListenStream=8000\n{AT_BOOT}")
            write_unit(host, "nightly.timer", TIMER)
            host.type(f"systemctl -q enable {units}")
        db1.type(f"install -d -o shop /srv/shop && systemctl start {units} web")
        self.assertNoted(db1, path, "web", 1)
        db1.type(f"marmot connect web.socket {path}")
        db1.type(f"marmot connect -add -only-one nightly.timer web {path}")
        self.assertActive(db1, f"web {units}")
        self.assertIn("-only-one", db2.type(f"! marmot connect {units} {path}"))
        for host in three[1:]:
            host.type(f"marmot connect -only-one nightly.timer web.socket {path}")
            self.assertEqual(states(host, f"web {units}"), ["inactive", "active", "inactive"])
        db2.type("curl -sm 1 localhost:8000; systemctl start nightly")
        self.assertNoted(db1, path, "web", 4)
        self.assertNoted(db1, path, "nightly", 0)

    def test_an_application_on_all_hosts_keeps_its_namesake(self):
        db1, path = self.alone(), "/srv/shop/a.db"
        for name in "worker", "web":
            write_service(db1, name, path)
        db1.type("install -d -o shop /srv/shop && systemctl start worker")
        self.assertNoted(db1, path, "worker", 1)
        db1.type(f"marmot connect worker web {path}")
        self.assertIn("named after", db1.type(f"! marmot connect web {path}"))
        self.assertActive(db1, "worker web")
        db1.type("marmot disconnect web")
        self.assertEqual(states(db1, "worker web marmot"), ["inactive", "inactive", "active"])

    def test_an_uploaded_sqlite_file_keeps_its_bytes(self):
        db1 = self.alone()
        upload = "/srv/shop/uploads/map.gpkg"
        db1.type("install -d -o shop /srv/shop /srv/shop/uploads")
        db1.type(f"sqlite3 {upload} 'CREATE TABLE t(a)' && chown shop: {upload} && cp {upload} sent")
        write_service(db1, "shop", "/srv/shop/a.db")
        db1.type("systemctl start shop")
        self.assertNoted(db1, "/srv/shop/a.db", "shop", 1)
        db1.type("marmot connect -singleton -files /srv/shop/uploads shop /srv/shop/")
        self.assertNotIn("gpkg", db1.type("marmot list"))
        self.assertNotIn("gpkg", db1.type("marmot disconnect shop"))
        db1.type(f"cmp sent {upload}")

    def test_keep_local_keeps_the_uploads_of_its_rows(self):
        db1, db2 = both = self.quick_cluster(2)
        path, uploads = "/srv/shop/a.db", "/srv/shop/uploads"
        connect = f"marmot connect -singleton -files {uploads} shop {path}"
        for host in both:
            host.type(f"install -d -o shop /srv/shop {uploads}")
            write_service(host, "shop", path)
        db1.type(f"install -o shop /etc/hosts {uploads}/first && systemctl start shop")
        self.assertNoted(db1, path, "shop", 1)

        def upload_without_marmot(name):
            starts = noted(db1, path).count("shop")
            db1.type(f"install -o shop /etc/hosts {uploads}/{name} && systemctl restart shop")
            self.assertNoted(db1, path, "shop", starts + 1)

        def assertUploads(host, names):
            eventually(lambda: host.type(f"ls {uploads}").split() == names)
            self.assertEqual(host.type(f"ls {uploads}").split(), names)

        said = db1.type(f"! {connect} -check http://localhost:1/ -timeout 10")
        self.assertIn("add -keep local", said)
        upload_without_marmot("second")
        db1.type(f"{connect} -keep local")
        db2.type(connect)
        assertUploads(db2, ["first", "second"])

        db1.type("marmot disconnect shop")
        self.assertTrue(eventually(lambda: states(db2, "shop") == ["active"]))
        upload_without_marmot("third")
        self.assertIn("already has files", db1.type(f"! {connect} -keep local"))
        db2.type("marmot stop shop")
        db1.type(f"{connect} -keep local && marmot resume shop")
        for host in both:
            assertUploads(host, ["first", "second", "third"])

    def test_a_tool_runs_as_the_application(self):
        db1 = self.alone()
        db1.type("groupadd media && install -d -o shop /srv/shop")
        db1.write("/etc/shop.env", "# A comment\nDATABASE='shop.db'\n")
        settings = (
            "User=shop\nSupplementaryGroups=media\nWorkingDirectory=/srv/shop\nUMask=027\n"
            "Environment='TITLE=my \"shop\"' DATABASE=other.db\nEnvironmentFile=/etc/shop.env"
        )
        write_service(db1, "shop", "shop.db", more=settings)
        db1.type("systemctl start shop")
        self.assertNoted(db1, "/srv/shop/shop.db", "shop", 1)
        self.assertIn("not connected", db1.type("! marmot exec shop -- true"))
        db1.type("marmot connect shop /srv/shop/shop.db")

        said = db1.type("marmot exec shop -- sh -c 'id -Gn; pwd; umask; echo $TITLE $DATABASE'")
        self.assertEqual(said, 'shop media\n/srv/shop\n0027\nmy "shop" shop.db\n')
        db1.type("echo \"INSERT INTO t VALUES('tool');\" | marmot exec shop.service -- sqlite3 shop.db")
        self.assertNoted(db1, "/srv/shop/shop.db", "tool", 1)
        said = db1.type("marmot exec shop -- sqlite3 other.db 'CREATE TABLE t(a)'")
        self.assertIn("/srv/shop/other.db is a local database", said)
        db1.type("marmot exec shop -- sh -c 'exit 7'; test $? = 7")

    def test_packaged_units_connect_as_they_are(self):
        db1 = self.alone()
        db1.write("/srv/pool.py", POOL)
        db1.write("/srv/low_port.py", LOW_PORT)
        shutil.copy(db1.path("/usr/bin/python3").resolve(), db1.path("/usr/bin/capable"))
        os.setxattr(db1.path("/usr/bin/capable"), "security.capability", NET_BIND_SERVICE)
        db1.type("groupadd media && install -d -m 775 -g shop /srv/pool && install -d -m 770 -g media /srv/media")
        db1.type("install -d -o shop /srv/capable")
        paths = {
            "pool": "/srv/pool/a.db",
            "media": "/srv/media/a.db",
            "state": "/var/lib/state/a.db",
            "capable": "/srv/capable/a.db",
        }
        write_service(db1, "pool", paths["pool"], more="")
        write_service(db1, "media", paths["media"], more="User=shop\nSupplementaryGroups=media")
        write_service(db1, "state", paths["state"], more="User=shop\nStateDirectory=%N\nExitType=cgroup")
        write_service(db1, "capable", paths["capable"], python="capable")
        db1.type("sed -i s/note.py/pool.py/ /etc/systemd/system/pool.service")
        db1.type("sed -i s/note.py/low_port.py/ /etc/systemd/system/capable.service")
        db1.type(f"systemctl start {' '.join(paths)}")
        for name, path in paths.items():
            with self.subTest(name):
                self.assertNoted(db1, path, name, 1)
                words = "-singleton pool /srv/pool/" if name == "pool" else f"{name} {path}"
                method = "marmot run" if name == "capable" else "LD_PRELOAD"
                self.assertIn(f"through {method}", db1.type(f"marmot connect {words}"))
                self.assertNoted(db1, path, name, 2)
        self.assertEqual(db1.type("systemctl show --value -p SyslogIdentifier capable"), "capable\n")
        self.assertEqual(db1.type("marmot exec pool -- id -un"), "shop\n")

        # Only the program with capabilities has a copy of its command in the drop-in.
        db1.type("sed -i 's/ daemon/-edited&/' /etc/systemd/system/{state,capable}.service")
        db1.type("systemctl daemon-reload && systemctl restart state")
        self.assertNoted(db1, paths["state"], "state-edited", 1)
        self.assertVerdict(db1, "capable.service .*marmot connect")
        db1.type(f"marmot connect capable {paths['capable']}")
        self.assertNoted(db1, paths["capable"], "capable-edited", 1)

    def test_a_refusal_stops_nothing(self):
        db1 = self.alone()
        db1.type("install -d -o shop /srv/shop && install -d -o www-data /srv/other")
        db1.write("/etc/shop.env", "LD_PRELOAD=\n")
        write_service(db1, "other", "/srv/other/a.db", more="User=www-data")
        write_unit(db1, "each.socket", f"[Socket]\nListenStream=8001\nAccept=yes\n{AT_BOOT}")
        write_service(db1, "shop", "/srv/shop/a.db")
        db1.type("systemctl start shop other")
        self.assertNoted(db1, "/srv/other/a.db", "other", 1)
        for more, words, message in (
            ("InaccessiblePaths=/opt", "shop", "cannot run with the user and restrictions"),
            ("EnvironmentFile=/etc/shop.env", "shop", "would not load the library"),
            ("", "shop each.socket", "a service for each connection"),
            ("", "shop other /srv/other/a.db", "marmot init -name other -user www-data db1"),
            ("", "-forward 80:8000 shop", "-forward"),
            ("", "-singleton -only-one shop shop", "Remove it or -only-one"),
        ):
            write_service(db1, "shop", "/srv/shop/a.db", more=f"User=shop\n{more}")
            self.assertIn(message, db1.type(f"! marmot connect {words} /srv/shop/a.db"))
        self.assertEqual(noted(db1, "/srv/shop/a.db") + noted(db1, "/srv/other/a.db"), ["shop", "other"])
        self.assertNotIn("marmot", db1.type("systemctl cat shop other; ls /run/systemd/system"))
