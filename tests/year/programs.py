"""Keeps four applications (client.py) running on each host."""

import itertools
import pathlib
import shutil
import subprocess
from typing import NamedTuple

import marmot
from connections import KINDS
from diary import lasting
from host import Process

HERE = pathlib.Path(__file__).resolve().parent
GO_PROGRAM = marmot.ROOT / "build" / "year" / "go-client"
# Each host has one program for each slot. A slot takes its kinds in turn, so every
# kind runs from the start.
SLOTS = (("shared",), ("provisional", "dlsym"), ("compiled-in", "go"), ("plain",))
STOP_SECONDS_MAX = 60


def install(with_go):
    """Installs apsw, and builds the Go program. Raises CalledProcessError."""
    scripts = marmot.ROOT / "scripts"
    subprocess.run([scripts / "get/python-modules"], stdout=subprocess.DEVNULL, check=True)
    if with_go:
        go = subprocess.check_output([scripts / "get/go"], text=True).strip()
        # The build adds to go.mod, so it uses a copy.
        source = shutil.copytree(HERE / "go", GO_PROGRAM.parent, dirs_exist_ok=True)
        command = ["env", "CGO_ENABLED=0", go, "build", "-mod=mod", "-buildvcs=false"]
        subprocess.run([*command, "-o", GO_PROGRAM], cwd=source, check=True)


class Program(NamedTuple):
    label: str
    process: Process


class Programs:
    """The applications of all hosts. Only the main thread uses this class."""

    def __init__(self, deployment, diary, seed, kinds):
        self.history = deployment.directory / "history"
        self.history.mkdir()
        self._deployment, self._diary, self._seed = deployment, diary, seed
        slots = [[kind for kind in slot if kind in kinds] for slot in SLOTS]
        self._turns = [itertools.cycle(slot) for slot in slots]
        self._names = (f"p{number}" for number in itertools.count(1))
        self._programs = {}  # (host, slot) maps to the latest Program.
        self._output = deployment.directory / "programs.log"
        self._output.touch()

    def running(self):
        return [p for p in self._programs.values() if p.process.running()]

    def start_missing(self):
        """Fills the empty slots of the hosts that are in service."""
        self._collect_exits(expected=None)
        for host, slot in itertools.product(self._deployment.hosts, range(len(SLOTS))):
            if host.in_service and (host, slot) not in self._programs:
                self._programs[host, slot] = self._start(host, next(self._turns[slot]))

    def _collect_exits(self, expected):
        """Forgets the programs that have exited, and reports an unexpected status."""
        for place, (label, process) in list(self._programs.items()):
            if process.running():
                continue
            del self._programs[place]
            if not process.killed() and process.returncode != expected:
                detail = f"{label}, with status {process.returncode}"
                self._diary.fault("a program exited", detail)

    def _start(self, host, kind):
        name = next(self._names)
        command = [marmot.PYTHON, "-S", HERE / "client.py", name, kind]
        command += ["--run", self._deployment.directory, "--seed", self._seed]
        command += ["--host", host.name, "--databases", host.databases]
        command += ["--phase", host.number * 0.03]
        if kind == "go":
            command += ["--go", marmot.MARMOT, "run", GO_PROGRAM]
        env = host.environment(
            KINDS[kind].preload,
            PYTHONPATH=marmot.MODULES,
            MARMOT_RESULTS="provisional" if KINDS[kind].provisional else None,
        )
        with self._output.open("a") as output:
            process = host.spawn(command, env, stdout=output, stderr=output)
        label = f"{name} ({kind}, pid {process.pid}) on {host.name}"
        self._diary.write(f"started {label}")
        return Program(label, process)

    def set_rush(self, rush):
        """Switches the higher rate of transactions on or off."""
        path = self._deployment.directory / "rush"
        if rush:
            path.touch()
        else:
            path.unlink()

    def stop(self):
        """Asks all programs to exit, and reports those that hang, fail or print."""
        self._collect_exits(expected=None)
        (self._deployment.directory / "stop").touch()
        for program in lasting(self.running, STOP_SECONDS_MAX):
            self._diary.fault("a program hangs", program.label)
        self._collect_exits(expected=0)
        if output := self._output.read_text(errors="replace"):
            self._diary.fault("a program printed an error", output[-1000:])
