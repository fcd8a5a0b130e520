"""A cluster of one host, with units that note their starts in a database."""

import route
from hosts import eventually

# Arguments: the name to note, "job" or "daemon", and the databases.
PROGRAM = """\
import sqlite3, sys, time
name, kind, *paths = sys.argv[1:]
for path in paths:
    db = sqlite3.connect(path, timeout=30, isolation_level=None)
    db.execute("CREATE TABLE IF NOT EXISTS t(a)")
    db.execute("INSERT INTO t VALUES(?)", [name])
    db.close()
time.sleep(0 if kind == "job" else 9999)
"""
AT_BOOT = "[Install]\nWantedBy=multi-user.target\n"
TIMER = "[Timer]\nOnCalendar=2099-01-01\n[Install]\nWantedBy=timers.target\n"


def write_unit(host, name, text):
    host.write(f"/etc/systemd/system/{name}", text)


def write_service(host, name, *paths, kind="daemon", more="User=shop", python="python3"):
    words = " ".join(f'"{path}"'.replace("%", "%%") for path in paths)
    command = f"/usr/bin/{python} /srv/note.py {name} {kind} {words}"
    at_boot = AT_BOOT if kind == "daemon" else ""
    write_unit(host, f"{name}.service", f"[Service]\nExecStart={command}\n{more}\n{at_boot}")


def noted(host, path):
    return host.type(f"sqlite3 -readonly '{path}' 'SELECT a FROM t' 2>/dev/null; :").split()


def states(host, units):
    return host.type(f"systemctl is-active {units}; :").split()


class OneHost(route.Route):
    def install_application(self, host):
        host.write("/srv/note.py", PROGRAM)

    def alone(self, number=1):
        host = self.boot(number)
        host.type(f"tar xf marmot-*.tar.gz && marmot-*/bin/marmot init -user shop {host.name}")
        host.type("sed -i /^stop-delay/d /etc/marmot/marmot.conf")
        return host

    def assertNoted(self, host, path, name, count):
        eventually(lambda: noted(host, path).count(name) == count)
        self.assertEqual(noted(host, path).count(name), count, noted(host, path))

    def assertActive(self, host, units):
        self.assertEqual(set(states(host, units)), {"active"}, (units, states(host, units)))

    def assertVerdict(self, host, pattern):
        eventually(lambda: host.type(f"marmot status 2>&1 | grep -cE '{pattern}'; :") != "0\n", 60)
        self.assertRegex(host.type("marmot status; :"), f"(?m){pattern}")
