"""systemd keeps the databases locked while a node restarts."""

import hosts
import route
from hosts import eventually
from hosts_case import Booted
from idle_service import make_service, rows

# It tries to write with a new connection each time, until /root/job is deleted.
JOB = """\
import contextlib, os, sqlite3, sys, time
while os.path.exists("/root/job"):
    with contextlib.closing(sqlite3.connect(sys.argv[1], timeout=0, isolation_level=None)) as db:
        with contextlib.suppress(sqlite3.OperationalError):
            db.execute("INSERT INTO t VALUES('plain')")
            open("/root/committed", "w").close()
    open("/root/tried", "w").close()
    time.sleep(0.005)
"""


class RestartLocks:
    def main_pid(self, host, unit):
        return int(host.type(f"systemctl show --value -p MainPID {unit}"))

    def wait_restarted(self, host, unit, old_pid):
        self.assertTrue(eventually(lambda: self.main_pid(host, unit) not in (0, old_pid)))
        host.type(f"systemctl start {unit}")

    def check_unit(self, host, unit, path, *more_restarts):
        host.write("/root/job", JOB)
        host.type(f"rm -f /root/tried; systemd-run -q -u job python3 /root/job {path}")
        host.type("until [ -e /root/tried ]; do sleep 0.1; done")
        for restart in (
            lambda: host.type(f"systemctl restart {unit}"),
            lambda: host.kill_node(unit),
            *more_restarts,
        ):
            old_pid = self.main_pid(host, unit)
            restart()
            self.wait_restarted(host, unit, old_pid)
            host.type("! ls /root/committed")
        host.type("rm /root/job; while systemctl -q is-active job; do sleep 0.1; done")
        self.assertEqual(rows(host, path), ["first"])
        host.type(f"systemctl stop {unit} && sqlite3 {path} 'BEGIN IMMEDIATE'")


class Tarball(RestartLocks, route.Route):
    def test_the_units_of_init_keep_the_locks(self):
        (host,) = self.quick_cluster(1)
        make_service(host, "shop", "first")
        host.type("marmot connect shop /srv/shop/shop.db")
        host.type("useradd -r blog && marmot init -name blog -user blog db1")
        host.type("sed -i /^stop-delay/d /etc/marmot-blog/marmot.conf")
        make_service(host, "blog", "first", user="blog")
        host.type("marmot connect blog /srv/blog/blog.db")
        self.check_unit(host, "marmot@blog", "/srv/blog/blog.db")
        # One more byte makes the program another release.
        upgrade = "echo >>$(echo marmot-*/bin/marmot) && marmot-*/bin/marmot upgrade"
        self.check_unit(host, "marmot", "/srv/shop/shop.db", lambda: host.type(upgrade))


class Package(RestartLocks, Booted):
    def test_the_unit_of_the_package_keeps_the_locks(self):
        host = self.boot(hosts.package)
        host.type("useradd -r blog && apt install ./marmot_*.deb && marmot init -user blog db1")
        host.type("sed -i /^stop-delay/d /etc/marmot/marmot.conf")
        make_service(host, "blog", "first", user="blog")
        host.type("marmot connect blog /srv/blog/blog.db")
        self.check_unit(
            host, "marmot", "/srv/blog/blog.db", lambda: host.type("apt reinstall ./marmot_*.deb")
        )
