"""Three hosts with the recommended configuration, an archive and change events."""

import signal
import subprocess

import marmot
import network
from host import Host

VOTERS = 3
# With these limits, an absence of seconds has the effect of an absence of hours.
SHORT_LOGS = ("max-log-bytes 2MiB", "max-log-entries 64")


class Deployment:
    """Owns the hosts. Creating it moves this process into namespaces of its own."""

    def __init__(self, directory, diary, settings):
        self.directory = directory
        self.archive = directory / "archive"
        self.scratch = directory / "scratch"  # This tmpfs holds the disk images too.
        self.hosts = []  # These are the current members.
        self.all_hosts = []  # This list includes the hosts that were replaced.
        self._diary, self._settings = diary, settings
        self._secret = directory / "secret"
        network.create(directory)
        self.archive.mkdir()
        self.scratch.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "scratch", self.scratch], check=True)
        self._secret.touch(0o600)
        self._secret.write_bytes(subprocess.check_output([marmot.MARMOT, "secret"]))

    def start(self):
        for _ in range(VOTERS):
            self._add_host()
        self._configure()
        for host in self.hosts:
            host.install()
        for host in self.hosts:
            host.start_node()

    def substitute(self, lost):
        """Returns a host with a new name, which replaces `lost` in every `peers`."""
        self.hosts = [host for host in self.hosts if host is not lost]
        host = self._add_host()
        self._configure()
        return host

    def _add_host(self):
        host = Host(len(self.all_hosts) + 1, self.directory, self._diary)
        self.all_hosts.append(host)
        self.hosts = [*self.hosts, host]
        return host

    def _configure(self):
        for host in self.hosts:
            lines = [
                f"peers {','.join(peer.name for peer in self.hosts)}",
                "bind 0.0.0.0",
                f"secret-file {self._secret}",
                f"db-dir {host.databases}",
                f"raft-path {host.disk.directory / 'raft'}",
                f"changes {host.changes}",
                "changes-skip *.big",
                "changes-skip *.pad",
                f"archive {self.archive}",
                "archive-every 3s",
                *self._settings,
            ]
            host.config.write_text("\n".join(lines) + "\n")

    def reconnect(self):
        for host in self.hosts:
            host.interface.unblock()

    def heal(self):
        """Ends the cause of every outage, and starts the nodes that are down."""
        self.reconnect()
        for host in self.hosts:
            if not host.powered:
                host.power_on()
            host.disk.free()
            for process in host.processes():
                if signal.SIGSTOP in process.signals:
                    process.send_signal(signal.SIGCONT)
        self.restart_nodes()

    def restart_nodes(self):
        """Does the job of a service manager, and reports exits that no event caused."""
        for host in self.hosts:
            if not host.node.running():
                self.check_exit(host)
                self._diary.write(f"starting the node of {host.name}")
                host.start_node()

    def check_exit(self, host):
        for problem in host.node.problems():
            tail = host.log.read_text(errors="replace").splitlines()[-5:]
            detail = "\n".join([f"{host.name} {problem}", *tail])
            self._diary.fault("a node exited", detail)

    def close(self, save_disks):
        """Kills all processes. The mounts end with the namespace."""
        for host in self.all_hosts:
            host.halt()
        for host in self.all_hosts:
            host.interface.close()
            if save_disks and host.disk.mounted():
                host.disk.save(host.directory)
