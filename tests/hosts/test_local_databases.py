"""A connected service with databases that the command leaves out."""

from one_host import OneHost, noted, write_service, write_unit

MAIN, FORGOTTEN = "/srv/shop/a: 100%.db", "/srv/other/queue.db"
WORKER = """\
import sqlite3, sys, time
databases = [sqlite3.connect(path, timeout=30, isolation_level=None) for path in sys.argv[1:]]
while True:
    for db in databases:
        db.executescript("CREATE TABLE IF NOT EXISTS t(a); INSERT INTO t VALUES('worker')")
    time.sleep(1)
"""


class LocalDatabases(OneHost):
    def with_database(self):
        host = self.alone()
        host.type("install -d -o shop /srv/shop /srv/other")
        host.type(f"runuser -u shop sqlite3 '{MAIN}' 'CREATE TABLE t(a)'")
        return host

    def test_a_forgotten_database_is_named_until_it_is_declared_local(self):
        db1 = self.with_database()
        db1.write("/srv/worker.py", WORKER)
        command = f"env -i /usr/bin/python3 /srv/worker.py '{MAIN}' {FORGOTTEN} /tmp/scratch.db"
        write_unit(db1, "web.service", f"[Service]\nUser=shop\nExecStart={command.replace('%', '%%')}")
        connect = f"marmot connect web '{MAIN}'"
        said = db1.type(connect)
        self.assertIn(f"web.service also uses the database {FORGOTTEN}", said)
        self.assertEqual(said.count("also uses"), 1, said)
        self.assertVerdict(db1, f"keeps writing {FORGOTTEN}")
        self.assertIn("worker", noted(db1, MAIN))

        self.assertIn("absolute", db1.type(f"! {connect} -local other"))
        self.assertIn("is connected", db1.type(f"! {connect} -local '{MAIN}'"))
        for flags in "-local /srv/other/", "-add":
            self.assertNotIn("also uses", db1.type(f"{connect} {flags}"))
            self.assertNotIn("keeps writing", db1.type("marmot status; :"))

        tool = f"marmot exec web -- sqlite3 '{MAIN}'"
        said = db1.type(f"{tool} \"VACUUM INTO '/srv/shop/copy.db'\"")
        self.assertIn("/srv/shop/copy.db is a local database", said)
        db1.type("systemctl stop marmot && mount -t tmpfs bare /srv/shop")
        self.assertIn("its volume is mounted", db1.type(f"! {tool} 'CREATE TABLE t(a)'"))
        self.assertEqual(db1.type("ls /srv/shop; umount /srv/shop"), "")

    def test_connect_keeps_files_that_are_named_like_its_own(self):
        db1 = self.with_database()
        write_service(db1, "web", MAIN)
        files = "/run/systemd/system/marmot-test-mine.service /etc/marmot/marmot.conf.new"
        db1.type(f"echo '[Unit]' | tee {files} && marmot connect web '{MAIN}' && ls {files}")
