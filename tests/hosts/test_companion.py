"""The companion under a real systemd, and the guide's load balancer in front of it."""

import json
import time

import route
from hosts import eventually
from hosts_case import say

DATABASE = "/srv/shop/shop.db"
COMPANION = "marmot-companion-web"
UNITS = "web.service worker.service tick.timer"
CHECK = "-check http://localhost:8000/"
MEMORY_KB_MAX = 10_000
# The lease and its margin take 4.6 s. The rest is for Python and the load balancer.
TAKEOVER_SECONDS_MAX = 9

# Each process notes the time every 20 ms. All hosts have one clock.
PROGRAM = f"""\
import http.server, json, os, signal, socket, sqlite3, sys, threading, time
kind = sys.argv[1]
def write(name):
    with sqlite3.connect("{DATABASE}", timeout=30) as db:
        db.execute("CREATE TABLE IF NOT EXISTS t(a)")
        db.execute("INSERT INTO t VALUES(?)", [name])
    db.close()
def notify(text):
    to = os.environ["NOTIFY_SOCKET"]
    socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(text, to)
def beat():
    with open("/srv/notes/beats", "a", buffering=1) as beats:
        while True:
            print(time.time(), file=beats)
            time.sleep(0.02)
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path != "/":
            write(self.path[1:])
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(socket.gethostname()).encode())
    def log_message(self, *_):
        pass
write(kind + " " + os.environ.get("MARMOT_SINGLETON", "").split(":")[0])
if kind == "web":
    signal.signal(signal.SIGQUIT, lambda *_: (write("quit"), os._exit(0)))
    signal.signal(signal.SIGHUP, lambda *_: write("reload"))
    threading.Thread(target=beat, daemon=True).start()
    server = http.server.HTTPServer(("", 8000), Handler)
    server.service_actions = lambda: notify(b"WATCHDOG=1")
    notify(b"READY=1")
    server.serve_forever()
if kind == "worker" and os.fork() == 0:
    if os.fork() == 0:  # KillMode=process spares this child.
        beat()
    open("/srv/notes/worker.pid", "w").write(str(os.getpid()))
    signal.pause()
"""
SETTINGS = {
    "web": "Type=notify\nRestart=always\nKillSignal=SIGQUIT\nExecReload=kill -HUP $MAINPID",
    "worker": "Type=forking\nPIDFile=/srv/notes/worker.pid\nKillMode=process\nRestart=always",
    "tick": "Type=oneshot",
}


class Shop(route.Route):
    def install_application(self, host):
        host.write("/srv/app.py", PROGRAM)
        for name, settings in SETTINGS.items():
            host.write(
                f"/etc/systemd/system/{name}.service",
                f"[Service]\nUser=shop\nExecStart=/usr/bin/python3 /srv/app.py {name}\n"
                f"{settings}\n[Install]\nWantedBy=multi-user.target\n",
            )
        host.write(
            "/etc/systemd/system/tick.timer",
            "[Timer]\nOnCalendar=*:*:0/5\nAccuracySec=10ms\n[Install]\nWantedBy=timers.target\n",
        )

    def connect(self, cluster, flags):
        for host in cluster:
            host.type(f"install -d -o shop -g shop /srv/shop /srv/notes; systemctl enable {UNITS}")
        cluster[0].type("systemctl start tick")
        for host in cluster:
            host.type(f"marmot connect {flags} {CHECK} {UNITS} {DATABASE}")
        self.assertHealthy(cluster[0])

    def rows(self, host):
        return host.type(f"sqlite3 -readonly {DATABASE} 'SELECT a FROM t'").splitlines()

    def state(self, host):
        (application,) = json.loads(host.type("marmot status -json; :"))["applications"]
        return application["state"]

    def active(self, cluster):
        found = eventually(lambda: [host for host in cluster if self.state(host) == "running"], 60)
        self.assertEqual(len(found), 1, cluster[0].type("marmot status; :"))
        return found[0]

    def assertHealthy(self, host):
        eventually(lambda: host.type("marmot status; :").startswith("healthy"), 60)
        self.assertRegex(host.type("marmot status; :"), "^healthy")

    def assertNoted(self, host, row, count):
        eventually(lambda: self.rows(host).count(row) == count, 60)
        self.assertEqual(self.rows(host).count(row), count, self.rows(host))

    def beats(self, host):
        path = host.path("/srv/notes/beats")
        return [float(word) for word in path.read_text().split()] if path.exists() else []


class OneHost(Shop):
    def test_the_units_keep_their_settings_and_the_companion_is_small(self):
        host = self.boot(1)
        host.type("tar xf marmot-*.tar.gz && marmot-*/bin/marmot init -user shop db1")
        host.type("sed -i /^Type=/aWatchdogSec=5 /etc/systemd/system/web.service")
        self.connect([host], "-singleton")
        generation = self.status(host)["singletons"][0]["generation"]
        host.type("systemctl reload web && systemctl restart web")
        for row, count in ("reload", 1), ("quit", 1), (f"web {generation}", 2):
            self.assertNoted(host, row, count)
        host.type("systemctl kill -s STOP web; systemctl kill --kill-whom=main -s SEGV worker")
        self.assertNoted(host, f"web {generation}", 3)
        self.assertNoted(host, f"worker {generation}", 2)
        self.assertHealthy(host)

        pids = host.type("pgrep -f '^[^ ]*marmot companion'").split()
        self.assertEqual(host.type(f"ps -o user= -p {','.join(pids)}").split(), ["root", "shop"])
        for kind in "Rss", "Pss":
            sizes = [host.type(f"grep ^{kind}: /proc/{p}/smaps_rollup").split()[1] for p in pids]
            say(f"{kind} of the companion's processes: {' and '.join(sizes)} kB")
        self.assertLess(sum(map(int, sizes)), MEMORY_KB_MAX)

        host.type("marmot stop web")
        self.assertNoted(host, "quit", 2)
        host.type(f"systemctl start {UNITS} tick && ! pgrep -f [/]srv/app.py")


class ThreeHosts(Shop):
    def write(self, name):
        return self.request(f"/{name}")

    def test_the_units_are_dead_before_another_host_starts_them(self):
        three = self.three_hosts()
        self.connect(three, "-singleton")
        for fault in (
            f"systemctl kill -s KILL {COMPANION}",
            f"systemctl kill -s STOP {COMPANION}",
            f"systemctl kill --kill-whom=main -s STOP {COMPANION}",
            f"pkill -STOP --cgroup /system.slice/{COMPANION}.service -u shop",
            "systemctl kill -s STOP marmot",
        ):
            old = self.active(three)
            began = time.time()
            old.type(f"{fault}; timeout 20 sh -c 'while pgrep -f [/]srv/app.py; do sleep 0.05; done'")
            last = self.beats(old)[-1]
            eventually(lambda last=last: any(self.beats(h)[-1:] > [last] for h in three))
            first = min(at for h in three for at in self.beats(h) if at > last)
            others = [at for h in three if h is not old for at in self.beats(h) if at > began]
            say(f"{fault}: dead after {last - began:.2f} s, started after {first - began:.2f} s")
            self.assertLess(last, min(others, default=first), fault)
            self.assertLess(last - began, 4.5, fault)
            old.type(f"systemctl kill -s CONT marmot {COMPANION}; :")
            self.assertHealthy(old)

    def test_a_singleton_behind_the_load_balancer(self):
        three = self.three_hosts()
        self.connect(three, "-singleton")
        self.start_balancer()
        self.start_client(self.write)
        old = self.active(three)
        old.type("systemctl kill -s STOP marmot; sleep 1 && systemctl kill -s CONT marmot &")
        for _ in range(10):
            self.assertEqual(self.request("/"), old.name)  # The slow check has not removed it.
        self.assertWrites("a slow check")

        old.type("systemctl kill -s STOP web")
        self.assertTrue(eventually(lambda: not self.request("/")))
        self.assertTrue(eventually(lambda: self.request("/"), 60))
        self.assertLess(self.assertWrites("a hung program"), 60)
        self.assertHealthy(old)

        self.active(three).pull_the_plug()
        self.assertLess(self.assertWrites("a lost host"), TAKEOVER_SECONDS_MAX)
        lost = next(host for host in three if host.machine is None)
        lost.link("up")
        lost.boot()
        self.assertHasEveryRow(three, DATABASE, "SELECT a FROM t")

    def test_a_new_host_takes_the_name_that_its_units_have_elsewhere(self):
        first, second, _ = self.three_hosts()
        for host in first, second:
            host.type("install -d -o shop -g shop /srv/shop /srv/notes")
        first.type("systemctl start tick")
        for host, units in (first, "web worker"), (second, "worker web"):
            said = host.type(f"marmot connect -only-one tick.timer {units} {DATABASE}")
            self.assertIn("The application web runs", said)

    def test_all_hosts_serve_and_maintenance_survives_a_reboot(self):
        three = self.three_hosts()
        flags = "-only-one worker.service -only-one tick.timer"
        self.connect(three, flags)
        for words, warns in ("-only-one worker.service", True), (flags, False):
            said = three[2].type(f"marmot connect {words} {CHECK} {UNITS} {DATABASE}")
            self.assertEqual("is connected differently on" in said, warns, said)
        self.start_balancer()
        self.assertTrue(eventually(lambda: {self.request("/") for _ in range(6)} == {"db1", "db2", "db3"}))
        three[2].pull_the_plug()
        self.assertNotIn(None, [self.request("/") for _ in range(10)])

        self.assertIn("reports from node 3", three[1].type("marmot stop web 2>&1"))
        stopped = time.time()
        self.reboot(three[:2])
        three[2].link("up")
        three[2].boot()
        for host in three:
            self.assertTrue(eventually(lambda host=host: self.state(host) == "stopped"))
            self.assertIn("stopped for maintenance", host.type("marmot status; :"))
            self.assertLess(self.beats(host)[-1], stopped)
        three[0].type("marmot resume web")
        states = [host.type(f"systemctl is-active {UNITS}; :").split() for host in three]
        self.assertEqual(sorted(states), [["active"] * 3] + [["active", "inactive", "inactive"]] * 2)
