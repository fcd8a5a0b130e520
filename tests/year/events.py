"""The ordinary events: crashes, power cuts, pauses, partitions, full and lost disks.

An event begins an outage, and Deployment.heal() ends it.
"""

import random
import signal
import subprocess
import time

from host import cut_power, kill

STOP_SECONDS_MAX = 60
OPERATOR_SECONDS = 5  # An operator takes this long to react.


class Events:
    """Each event is a method that takes a random host with power.

    read_lost_disk(host) is called with the disk mounted, before it is destroyed."""

    def __init__(self, deployment, programs, diary, seed, read_lost_disk):
        self._deployment, self._programs, self._diary = deployment, programs, diary
        self._read_lost_disk = read_lost_disk
        self._rand = random.Random(f"events {seed}")

    def cause(self, event):
        if not self._powered():
            self._diary.write(f"{event} does not happen, because no host has power")
            return
        self._diary.count("events", event)
        getattr(self, event)(self._rand.choice(self._powered()))

    def _powered(self):
        return [host for host in self._deployment.hosts if host.powered]

    def _others(self, host):
        return [other for other in self._deployment.hosts if other is not host]

    def _announce(self, text):
        self._diary.write(f"EVENT {text}")

    def _some_programs(self, event):
        """Returns the processes of about 40% of the applications."""
        rand = random.Random(self._rand.random())  # The number of programs varies.
        running = self._programs.running()
        chosen = rand.sample(running, round(0.4 * len(running)))
        self._announce(f"{event}: {', '.join(program.label for program in chosen)}")
        return [program.process for program in chosen]

    def kill(self, host):
        self._announce(f"kill: the node of {host.name}")
        kill([host.node])

    def killall(self, _):
        self._announce("killall: every node")
        kill([host.node for host in self._powered()])

    def term(self, host):
        """Stops a node as a service manager does, which also resumes a paused one."""
        self._announce(f"term: the node of {host.name}")
        host.node.terminate()
        host.node.send_signal(signal.SIGCONT)
        try:
            host.node.wait(STOP_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            self._diary.fault("a node does not stop", host.name)
            kill([host.node])
        if host.node.returncode != 0 and not host.node.killed():
            detail = f"{host.name}, with status {host.node.returncode}"
            self._diary.fault("a node did not stop cleanly", detail)

    def power(self, host):
        self._announce(f"power: {host.name}")
        cut_power([host])

    def powerall(self, _):
        self._announce("powerall: every host")
        cut_power(self._powered())

    def pause(self, host):
        """Suspends a node, or a whole host as a hypervisor does."""
        whole = self._rand.random() < 0.5
        self._announce(f"pause: {'all' if whole else 'the node'} of {host.name}")
        for process in host.processes() if whole else [host.node]:
            process.send_signal(signal.SIGSTOP)

    def pauseapp(self, _):
        for process in self._some_programs("pauseapp"):
            process.send_signal(signal.SIGSTOP)

    def killapp(self, _):
        kill(self._some_programs("killapp"))

    def isolate(self, host):
        self._announce(f"isolate: {host.name}")
        for other in self._others(host):
            host.interface.block(other.interface)

    def bridge(self, host):
        """Cuts one link, so that only the third host reaches both others."""
        other = self._rand.choice(self._others(host))
        self._announce(f"bridge: {host.name} and {other.name} lose their link")
        host.interface.block(other.interface)

    def flap(self, _):
        self._announce("flap: four brief partitions")
        for _ in range(4):
            self.isolate(self._rand.choice(self._deployment.hosts))
            time.sleep(self._rand.uniform(0, 2))
            self._deployment.reconnect()

    def full(self, host):
        self._announce(f"full: the disk of {host.name}")
        self._fill([host])

    def fullall(self, _):
        self._announce("fullall: every disk")
        self._fill(self._powered())

    def _fill(self, hosts):
        """Whatever fills a disk often continues, and takes the space that a node frees."""
        for _ in range(self._rand.choice([1, 4])):
            for host in hosts:
                host.disk.fill()
            time.sleep(1)

    def reinstall(self, host):
        """A host loses its disk, and returns under the same name."""
        self._announce(f"reinstall: {host.name}")
        self._lose(host)
        host.install()
        host.start_node()

    def replace(self, host):
        """Follows "Replace a host" in OPERATING.md, for a manual setup."""
        self._announce(f"replace: {host.name}")
        self._lose(host)
        self._remove(host, self._rand.choice(self._others(host)))
        successor = self._deployment.substitute(host)
        self._diary.write(f"installing {successor.name}")
        successor.install()
        successor.start_node()

    def _lose(self, host):
        host.in_service = False
        cut_power([host])
        self._deployment.check_exit(host)
        host.disk.mount()
        self._read_lost_disk(host)
        host.disk.cut_power()
        time.sleep(OPERATOR_SECONDS)

    def _remove(self, lost, survivor):
        result = survivor.marmot("remove", lost.name)
        if result.status != 0:
            self._diary.note("the first marmot remove failed", result.output)
            time.sleep(OPERATOR_SECONDS)
            result = survivor.marmot("remove", "-yes", lost.name)
        self._diary.write(f"marmot remove on {survivor.name}: {result.output}")
