"""marmot connect is killed at each step, and fails at each step.

A step is a line of its output, a file that it writes, or a call of systemctl that
changes something. Each of three hosts is a cluster of its own, and takes every third step.
"""

import itertools
from concurrent.futures import ThreadPoolExecutor

from hosts import eventually
from hosts_case import say
from one_host import TIMER, OneHost, noted, states, write_service, write_unit

HOSTS = 3
SYSTEMCTL = """\
#!/bin/sh
test -n "$STEP" || exec /usr/bin/systemctl "$@"
case $1 in show | reset-failed) exec /usr/bin/systemctl "$@";; esac
echo "$*" >> /root/calls
test "$(wc -l < /root/calls)" = "$STEP" || exec /usr/bin/systemctl "$@"
echo "injected: systemctl $*" >> /root/trace
test "$FAULT" = kill || exit 1
/usr/bin/systemctl "$@"
kill -KILL "$(cat /root/pid)"
"""
STRACE = "strace -o trace -e trace={0} -e inject={0}:{1}:when={{step}}"
WITH_SYSTEMCTL = "FAULT={} STEP={{step}} sh -c 'echo $$ > pid; exec \"$@\"' -"
KILL_AT_LINE = STRACE.format("write", "signal=KILL") + " -P /root/said"
KILL_AT_CALL = WITH_SYSTEMCTL.format("kill")
FAIL_AT_CALL = WITH_SYSTEMCTL.format("fail")
FAIL_AT_FILE = STRACE.format("renameat", "error=ENOSPC")


class Application:
    """A service with a database and a directory, a timer's job, and a dependent."""

    def __init__(self, host, name):
        self.host, self.name = host, name
        self.paths = f"/srv/{name}/a.db", f"/srv/{name}/more/b.db"
        self.units = f"{name} {name}-job.timer {name}-proxy marmot"
        host.type(f"install -d -o shop /srv/{name} /srv/{name}/more")
        write_service(host, name, *self.paths)
        write_service(host, f"{name}-job", self.paths[0], kind="job")
        write_unit(host, f"{name}-job.timer", TIMER)
        dependent = f"[Unit]\nPartOf={name}.service\n[Service]\nExecStart=sleep 9999\n"
        write_unit(host, f"{name}-proxy.service", dependent)
        self.start()

    def start(self):
        before = self.starts()
        self.host.type(f"systemctl start {self.units}")
        assert eventually(lambda: self.starts() > before)

    def starts(self):
        return min(noted(self.host, path).count(self.name) for path in self.paths)

    def command(self, flags):
        paths = f"{self.name}={self.paths[0]} /srv/{self.name}/more/"
        return f"marmot connect {flags} {self.name} {self.name}-job.timer {paths}"


class Faults(OneHost):
    def with_fault(self, host, fault, command):
        """Returns the exit status, or None if the command has ended before the fault."""
        status = int(host.type(f": > said; : > trace; : > calls; {fault} {command} >> said 2>&1; echo $?").split()[-1])
        trace = host.type("cat trace")
        if not any(mark in trace for mark in ("injected", "INJECTED", "SIGKILL")):
            self.assertEqual(status, 0, host.type("cat said"))
            return None
        return status

    def assertRuns(self, app, starts, context):
        """The service has written since it had `starts` rows, and lost none of them."""
        host = app.host
        self.assertEqual(set(states(host, app.units)), {"active"}, (context, states(host, app.units)))
        self.assertTrue(eventually(lambda: app.starts() >= starts), context)
        host.type(f"systemctl restart {app.name}")
        self.assertTrue(eventually(lambda: app.starts() > starts), context)
        self.assertNotIn(f"{app.name}-job", noted(host, app.paths[0]), context)

    def try_connect(self, app, fault, flags):
        """Returns false if connect has no such step."""
        host, starts = app.host, app.starts()
        status = self.with_fault(host, fault, app.command(flags))
        context = host.type("cat trace said")
        if status == 1:
            self.assertRuns(app, starts, context)
            self.assertNotIn("marmot", host.type(f"systemctl cat {app.name}"), context)
            flags = f"{flags.removesuffix(' -keep local')} -keep local"
        if status is not None:
            host.type(app.command(flags))
        self.assertRuns(app, starts, context)
        self.assertIn(app.paths[1], host.type("marmot list"), context)
        return status is not None

    def try_step(self, host, fault, step, flags):
        """The first connect imports the databases, and the second finds them in the cluster."""
        app, fault = Application(host, f"app{step}"), fault.format(step=step)
        has_step = self.try_connect(app, fault, flags)
        kill = KILL_AT_LINE.format(step=step)
        self.with_fault(host, kill, f"marmot disconnect {app.name}")
        host.type(f"marmot disconnect {app.name}")
        self.assertEqual(states(host, f"{app.name} marmot"), ["inactive", "active"])
        app.start()
        has_step |= self.try_connect(app, fault, f"{flags} -keep local")
        host.type(f"marmot disconnect {app.name} && systemctl stop marmot")
        host.type("rm -r /var/lib/marmot/*/* && systemctl start marmot")
        return has_step

    def try_all_steps(self, fault, flags):
        def work(host, first):
            host.write("/usr/local/bin/systemctl", SYSTEMCTL)
            host.path("/usr/local/bin/systemctl").chmod(0o755)
            return next(s for s in itertools.count(first, HOSTS) if not self.try_step(host, fault, s, flags))

        numbers = range(1, HOSTS + 1)
        with ThreadPoolExecutor(HOSTS) as pool:
            steps = min(pool.map(work, [self.alone(n) for n in numbers], numbers)) - 1
        say(f"{steps} steps")
        self.assertGreater(steps, 6)

    def test_a_kill_at_each_line(self):
        self.try_all_steps(KILL_AT_LINE, "-singleton")

    def test_a_kill_after_each_call(self):
        self.try_all_steps(KILL_AT_CALL, "")

    def test_a_failure_of_each_call(self):
        self.try_all_steps(FAIL_AT_CALL, "-singleton")

    def test_a_failure_of_each_file(self):
        self.try_all_steps(FAIL_AT_FILE, "")
