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
IDLE = """\
import signal, sqlite3
cache = sqlite3.connect("/srv/other/cache.db")
cache.execute("CREATE TABLE IF NOT EXISTS entries(a)")
signal.pause()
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
        self.assertEqual(said.count("also uses"), 2, said)
        self.assertIn("also uses the database /tmp/scratch.db", said)
        self.assertVerdict(db1, f"keeps writing {FORGOTTEN}")
        self.assertIn("worker", noted(db1, MAIN))

        self.assertIn("absolute", db1.type(f"! {connect} -local other"))
        self.assertIn("is connected", db1.type(f"! {connect} -local '{MAIN}'"))
        for flags in "-local /srv/other/ -local /tmp/scratch.db", "-add":
            self.assertNotIn("also uses", db1.type(f"{connect} {flags}"))
            self.assertNotIn("keeps writing", db1.type("marmot status; :"))

        tool = f"marmot exec web -- sqlite3 '{MAIN}'"
        said = db1.type(f"{tool} \"VACUUM INTO '/srv/shop/copy.db'\"")
        self.assertIn("/srv/shop/copy.db is a local database", said)
        db1.type("systemctl stop marmot && mount -t tmpfs bare /srv/shop")
        self.assertIn("its volume is mounted", db1.type(f"! {tool} 'CREATE TABLE t(a)'"))
        self.assertEqual(db1.type("ls /srv/shop; umount /srv/shop"), "")

    def test_a_database_in_place_of_the_connected_one_fails_connect_and_health(self):
        db1 = self.with_database()
        health, connect = "curl -sf localhost:6011/health", f"marmot connect web '{MAIN}'"
        db1.write("/srv/worker.py", WORKER)
        db1.write("/etc/web.env", "DATABASE=/var/tmp/default.db\n")
        command = "/usr/bin/python3 /srv/worker.py ${DATABASE}"
        write_unit(db1, "web.service", f"[Service]\nUser=shop\nEnvironmentFile=/etc/web.env\nExecStart={command}")
        self.assertIn("uses the local database /var/tmp/default.db", db1.type(f"! {connect}"))

        db1.write("/etc/web.env", f"DATABASE={MAIN}\n")
        db1.type(f"{connect} -keep local && {health}")
        for path, passes in (FORGOTTEN, False), (MAIN, True):
            db1.write("/etc/web.env", f"DATABASE={path}\n")
            db1.type("systemctl restart web")
            self.assertVerdict(db1, "^healthy" if passes else "uses the local database")
            db1.type(health if passes else f"! {health}")

    def test_a_cache_and_a_backup_leave_an_idle_application_healthy(self):
        db1 = self.with_database()
        db1.write("/srv/idle.py", IDLE)
        backup = f"/usr/bin/sqlite3 '{MAIN}' '.backup /srv/other/backup.db'".replace("%", "%%")
        write_unit(db1, "web.service", f"[Service]\nUser=shop\nExecStartPre={backup}\nExecStart=/usr/bin/python3 /srv/idle.py")
        db1.type(f"marmot connect web '{MAIN}'; test -s /srv/other/backup.db")
        self.assertIn("could not tell", db1.type("marmot drill web"))
        db1.type("curl -sf localhost:6011/health")

    def test_connect_keeps_files_that_are_named_like_its_own(self):
        db1 = self.with_database()
        write_service(db1, "web", MAIN)
        files = "/run/systemd/system/marmot-test-mine.service /etc/marmot/marmot.conf.new"
        db1.type(f"echo '[Unit]' | tee {files} && marmot connect web '{MAIN}' && ls {files}")
