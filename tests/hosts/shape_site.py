"""Runs shapes (shapes.py) on a plain host or on connected hosts, and collects what
their programs have recorded."""

import collections
import json
import shutil
import stat
import subprocess
import time

import hosts
from hosts import do, eventually
from shapes import database

NOTES = "/srv/notes"
# Only a test that fails waits this long.
PATIENCE = 60
# Marmot restarts an application after 30 s of failure.
PAUSE_SECONDS = 40


def install(host, shapes):
    """Adds the shapes to a host that has not booted yet."""
    units = "/usr/lib/systemd/system"
    shutil.copy(hosts.ROOT / "tests/hosts/probe.py", host.path("/srv"))
    host.write("/srv/start", '#!/bin/sh\nexec /usr/bin/python3 -SI /srv/probe.py "$@"\n')
    host.write("/etc/systemd/system.conf", "[Manager]\nDefaultStartLimitIntervalSec=0\n")
    for shape in shapes:
        for name, text in shape.files():
            host.write(f"{units}/{name}", text)
    # Starting this target stops all units in one transaction, as a shutdown does.
    members = " ".join(unit for shape in shapes for unit in shape.members)
    host.write(f"{units}/off.target", f"[Unit]\nConflicts={members}\n")
    script = f"""chmod 755 /srv/start /srv/probe.py
        install -d -o shop -g shop {NOTES} /srv/data /srv/files
        install -o shop /dev/null {NOTES}/events"""
    do("chroot", host.root, "sh", "-ec", script)


class Site:
    """The steps that are the same with and without Marmot."""

    def __init__(self, machines, shapes):
        self.machines, self.shapes = machines, shapes
        self.host = machines[0]  # The units run here.
        self.applications = list(dict.fromkeys(shape.application for shape in shapes))
        self.problems = []
        self.earlier = collections.Counter()

    def units(self, pattern=""):
        return [unit for shape in self.shapes for unit in shape.matching(pattern)]

    def mains(self, pattern):
        return " ".join(s.main for s in self.shapes if s.main in s.matching(pattern))

    def prepare(self):
        for path in map(database, self.applications):
            schema = "PRAGMA journal_mode=WAL; CREATE TABLE t(unit, text)"
            self.host.type(f"runuser -u shop sqlite3 {path} '{schema}'")
        for host in self.machines:
            host.type("systemctl enable " + " ".join(u for s in self.shapes for u in s.enabled))

    # ---- observing

    def events(self):
        texts = (host.path(f"{NOTES}/events").read_text() for host in self.machines)
        lines = (line for text in texts for line in text.split("\n")[:-1])
        return collections.Counter(tuple(json.loads(line)) for line in lines)

    def everything(self):
        """Counts each (unit, fact): the events, rows and files."""
        facts = self.events()
        for path in map(database, self.applications):
            query = f"sqlite3 {path} '.timeout 60000' \"SELECT unit, 'row ' || text FROM t\""
            rows = self.host.type(f"runuser -u shop -- {query}").splitlines()
            facts.update(tuple(row.split("|")) for row in rows)
        for path in (p for host in self.machines for p in host.path("/srv/files").iterdir()):
            (unit, name), found = path.name.split(" ", 1), path.stat()
            mode, size = stat.filemode(found.st_mode), "full" if found.st_size else "empty"
            facts[unit, f"file {name} {mode} {found.st_uid} {size}"] += 1
        return facts

    def news(self):
        """Returns the facts since the last call."""
        earlier, self.earlier = self.earlier, self.everything()
        lost = {(unit, f"lost {fact}"): n for (unit, fact), n in (earlier - self.earlier).items()}
        return self.earlier - earlier + collections.Counter(lost)

    def wait(self, what, pending):
        """Waits until pending() is empty. A timeout does not hide the later steps."""
        if not eventually(lambda: not pending(), PATIENCE, 0.2):
            self.problems.append(f"timeout of {what}: {pending()}")

    def await_event(self, event, units):
        def pending():
            new = self.events() - self.earlier
            return [unit for unit in units if not new[unit.removesuffix(".service"), event]]

        self.wait(event, pending)

    def await_jobs(self):
        """Waits until no unit is starting or stopping, except those that do so constantly."""
        steady = " ".join(set(self.units()) - set(self.units(" job")))
        command = (
            f"systemctl --no-legend list-jobs {steady}; "
            f"systemctl --no-legend list-units --state=activating,deactivating {steady}"
        )
        self.wait("systemd", lambda: self.host.type(command))

    def await_end(self):
        self.wait("the stop", lambda: self.host.type("pgrep -af /srv/probe.py; :"))
        self.await_jobs()

    def ask(self, request):
        """Lets every program answer. Each has then recorded all earlier events."""
        self.await_jobs()
        self.host.type(f"echo -n {request} > {NOTES}/draft && mv {NOTES}/draft {NOTES}/request")
        self.run(*(shape.trigger for shape in self.shapes))
        self.await_event("answer", self.units(" (serve|job)"))
        self.host.path(f"{NOTES}/request").unlink()
        self.await_jobs()

    # ---- steps

    def run(self, *commands):
        for command in commands:
            try:
                self.host.type(command)
            except AssertionError as error:
                self.problems.append(str(error))

    def reload(self):
        self.run(f"systemctl reload {self.mains('ExecReload')}")

    def restart(self):
        self.run(f"systemctl restart {self.mains(' serve|RemainAfterExit')}")

    def crash(self):
        names = [s.name for s in self.shapes if s.crashes and " serve" in s.service]
        self.run(*(f"kill -KILL $(cat {NOTES}/{name}.pid)" for name in names))
        self.await_event("start", names)

    def stop_units(self):
        self.run("systemctl start off.target")
        self.await_end()
        self.run("systemctl start multi-user.target")

    def pause(self):
        self.run(*(shape.pause[0] for shape in self.shapes))
        time.sleep(PAUSE_SECONDS)  # Nothing must happen, so there is no event to wait for.
        self.run(*(shape.pause[1] for shape in self.shapes))

    def maintenance(self):
        self.stop()
        self.await_end()
        self.run(*(shape.while_stopped for shape in self.shapes))
        self.start()

    def lost_lease(self):
        self.run(f"touch {NOTES}/hang")
        self.kill()
        self.await_end()
        self.run(f"rm {NOTES}/hang")
        self.revive()

    def reboot(self):
        try:
            self.host.shut_down()
        except subprocess.TimeoutExpired as error:
            journal = do("journalctl", "-n", 200, "-D", self.host.path("/var/log/journal"))
            raise AssertionError(f"the shutdown hangs:\n{journal.stdout}") from error
        self.host.boot()


class Plain(Site):
    def __init__(self, machines, shapes):
        super().__init__(machines, shapes)
        self.host.type(f"install -m 644 /dev/null {NOTES}/lock")  # See connect() in probe.py.

    def start(self):
        self.run("systemctl start multi-user.target")

    def stop(self):
        self.run("systemctl start off.target")

    def kill(self):
        hanging = set(self.units(" (serve|hook)")) - set(self.units(" prompt"))
        self.run("systemctl start --no-block off.target")
        self.run(f"systemctl kill -s KILL {' '.join(hanging)}; :")

    revive = start

    def switchover(self):
        self.stop()
        self.await_end()
        self.start()


class Connected(Site):
    """The standby's companions run only for a switchover, so that the role has one
    possible holder at all other times."""

    def __init__(self, machines, shapes, flags):
        super().__init__(machines, shapes)
        self.flags = flags

    def connect(self, host, application):
        shapes = [shape for shape in self.shapes if shape.application == application]
        services = [u for shape in shapes for u in shape.members if u.endswith(".service")]
        words = self.flags, *(shape.flags for shape in shapes), *services
        host.type(f"marmot connect {' '.join(words)} {application}={database(application)}")

    def prepare(self):
        """Leaves all applications connected and stopped."""
        super().prepare()
        for application in self.applications:
            self.connect(self.host, application)
            self.host.type(f"marmot stop {application}")
        for standby in self.machines[1:]:
            for application in self.applications:
                self.connect(standby, application)
            self.companions(standby, "stop")
        self.await_end()

    def companions(self, host, verb):
        host.type(f"systemctl {verb} " + " ".join(f"marmot-companion-{a}" for a in self.applications))

    def await_state(self, host, state):
        files = " ".join(f"/run/marmot-companion-{name}/state" for name in self.applications)
        self.wait(f"the state {state}", lambda: host.type(f"grep -v ^{state} {files}; :"))

    def ask(self, request):
        self.await_state(self.host, "running")
        super().ask(request)

    def for_all(self, command):
        self.run(f"printf '%s\\n' {' '.join(self.applications)} | xargs -P0 -n1 {command}")

    def start(self):
        self.for_all(f"marmot resume -timeout {PATIENCE}")

    def stop(self):
        self.for_all(f"marmot stop -timeout {PATIENCE}")

    def kill(self):
        self.run("systemctl kill -s STOP marmot")

    def revive(self):
        self.run("systemctl kill -s CONT marmot")

    def add_standby(self, standby):
        def without_standby():
            roles = json.loads(self.host.type("marmot status -json; :"))["singletons"]
            return [role for role in roles if role["standbys"] == 0]

        self.companions(standby, "start")
        self.await_state(standby, "standby")
        self.wait("the standby", without_standby)

    def switchover(self):
        (standby,) = (host for host in self.machines if host is not self.host)
        self.add_standby(standby)
        self.for_all(f"marmot switchover -timeout {PATIENCE}")
        self.await_end()
        self.companions(self.host, "stop")
        self.host = standby
