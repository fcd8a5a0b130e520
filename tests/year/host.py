"""One host: its network interface, its disk, its node and its other processes."""

import contextlib
import json
import os
import signal
import subprocess
import threading
from typing import NamedTuple

import marmot
import network
from host_disk import HostDisk
from node_process import NodeProcess

COMMAND_SECONDS_MAX = 150  # This is several times the longest outage.


class PoweredOff(Exception):
    """A process was not started, because its host has no power."""


class Process(NodeProcess):
    """A process whose children receive its signals too."""

    def __init__(self, args, **options):
        super().__init__(
            args, stdin=subprocess.DEVNULL, start_new_session=True, **options
        )

    def send_signal(self, sig):
        if self.running():
            self.signals.add(sig)
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.pid, sig)

    def running(self):
        return self.poll() is None

    def killed(self):
        """Returns True if the test has killed the process."""
        return signal.SIGKILL in self.signals


def kill(processes):
    """Kills all processes at once, and waits for them."""
    for process in processes:
        process.kill()
    for process in processes:
        process.wait()


class Result(NamedTuple):
    """How a command ended."""

    status: int
    output: str
    killed: bool  # An event or the time limit ended the command.


class Host:
    """A host, which is powered off until install().

    Its logs and configuration are outside its disk, so they survive every event.
    Any thread may start processes. Only the main thread calls the other methods."""

    def __init__(self, number, run_directory, diary):
        self.number, self.name = number, network.host_name(number)
        self.directory = run_directory / self.name
        self.directory.mkdir()
        self.interface = network.Interface(number)
        image = run_directory / "scratch" / f"{self.name}.image"
        self.disk = HostDisk(image, self.directory / "disk")
        self.databases = self.disk.directory / "databases"
        self.changes = self.disk.directory / "changes"
        self.work = self.disk.directory / "work"  # Marmot does not manage these files.
        self.config = self.directory / "marmot.conf"
        self.log = self.directory / "node.log"
        self.node = None
        self.powered = False
        self.in_service = False  # Applications use a new host only after it has joined.
        self._diary = diary
        self._processes = []
        self._lock = threading.Lock()  # It guards `powered` and `_processes`.

    def install(self):
        """Boots with an empty disk, and claims the directory as the package does."""
        self.disk.format()
        self.power_on()
        self.databases.mkdir()
        self.work.mkdir()
        claim = self.marmot("-claim", "-config", self.config)
        if claim.status != 0:
            raise RuntimeError(f"marmot -claim failed on {self.name}: {claim.output}")
        self.disk.sync()

    def power_on(self):
        self.disk.mount()
        self.interface.plug()
        self.powered = True

    def halt(self):
        """Kills every process, and lets no other start."""
        with self._lock:
            self.powered = False
        kill(self.processes())

    def processes(self):
        with self._lock:
            self._processes = [p for p in self._processes if p.running()]
            return list(self._processes)

    def spawn(self, command, env, **options):
        """Starts a process on this host. Raises PoweredOff."""
        with self._lock:
            if not self.powered:
                raise PoweredOff(self.name)
            process = Process([*self.interface.enter, *command], env=env, **options)
            self._processes.append(process)
            return process

    def start_node(self):
        command = [marmot.MARMOT, "-config", self.config]
        env = marmot.environment(False, "nodes")
        with self.log.open("a") as log:
            self.node = self.spawn(command, env, stdout=log, stderr=log)

    def environment(self, preload, **extra):
        """Returns the environment of an application on this host."""
        log = self.directory / "library.log"
        return marmot.environment(preload, MARMOT_LOG=log, **extra)

    def run(self, command, env):
        """Runs a command to its end, and reports a hang or a crash as a fault."""
        process = self.spawn(
            command, env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT
        )
        shown = f"{self.name}: {' '.join(' '.join(map(str, command)).split())[:300]}"
        try:
            output = process.communicate(timeout=COMMAND_SECONDS_MAX)[0]
        except subprocess.TimeoutExpired:
            self._diary.fault("a command hangs", shown)
            process.kill()
            output = process.communicate()[0]
        text = output.decode(errors="replace").strip()
        if process.returncode < 0 and not process.killed():
            name = signal.Signals(-process.returncode).name
            self._diary.fault("a command crashed", f"{name} on {shown}\n{text}")
        return Result(process.returncode, text, process.killed())

    def marmot(self, *words):
        """Runs a marmot command, which finds this host's node by itself."""
        return self.run([marmot.MARMOT, *words], marmot.environment(False, "nodes"))

    def status(self):
        """Returns `marmot status -json`, or {} if the node does not answer."""
        output = self.marmot("status", "-json", "-timeout", 3).output
        return json.JSONDecoder().raw_decode(output)[0] if output[:1] == "{" else {}


def cut_power(hosts):
    """Cuts the power of several hosts, so that none sees another one fail."""
    for host in hosts:
        host.interface.unplug()
    for host in hosts:
        host.halt()
    for host in hosts:
        host.disk.cut_power()
