"""A private network: one bridge, and a network namespace for each host. Needs root."""

import ctypes
import os
import subprocess

import marmot

CLONE_NEWNS = 0x00020000
CLONE_NEWNET = 0x40000000
BRIDGE = "lan"
HOSTS_MAX = 254


def host_name(number):
    return f"db{number}"


def host_address(number):
    return f"10.77.0.{number}"


def create(directory):
    """Moves this process into new network and mount namespaces, and adds the bridge.

    Links, firewall rules and mounts that are made afterwards are invisible to the
    rest of the machine, and end with this process and its children. Call this before
    any thread starts."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS | CLONE_NEWNET) != 0:
        code = ctypes.get_errno()
        raise OSError(code, f"cannot create namespaces: {os.strerror(code)}")
    _run("mount", "--make-rprivate", "/")
    names = directory / "hosts"
    lines = (f"{host_address(n)} {host_name(n)}\n" for n in range(1, HOSTS_MAX + 1))
    names.write_text("127.0.0.1 localhost\n" + "".join(lines))
    _run("mount", "--bind", names, "/etc/hosts")
    _run("ip", "link", "add", BRIDGE, "up", "type", "bridge")


def _run(*words):
    subprocess.run([str(word) for word in words], check=True)


class Interface:
    """The network and host name of one host, and its link to the bridge.

    A command runs in the host's namespaces if it is prefixed with `enter`."""

    def __init__(self, number):
        self.address, self._port = host_address(number), f"port{number}"
        script = f"hostname {host_name(number)} && echo ready && exec sleep infinity"
        self._holder = marmot.spawn_cheaply(
            ["unshare", "--net", "--uts", "sh", "-c", script], stdout=subprocess.PIPE
        )
        if not self._holder.stdout.readline():
            raise RuntimeError(f"cannot create the namespaces of host {number}")
        self.enter = ["nsenter", "--net", "--uts", "--target", self._holder.pid]
        peer = ["peer", "name", "eth0", "netns", self._holder.pid]
        _run("ip", "link", "add", self._port, "up", "type", "veth", *peer)
        _run(*self.enter, "ip", "address", "add", f"{self.address}/24", "dev", "eth0")
        for device in "eth0", "lo":
            _run(*self.enter, "ip", "link", "set", device, "up")

    def plug(self):
        _run("ip", "link", "set", self._port, "master", BRIDGE)

    def unplug(self):
        """Silences the host. Its peers get no reset when its processes die."""
        _run("ip", "link", "set", self._port, "nomaster")

    def block(self, other):
        """Drops all packets from and to the interface `other`."""
        for receiver, sender in (self, other), (other, self):
            rules = f"""
                add table ip partition
                add chain ip partition incoming {{ type filter hook input priority 0; }}
                add rule ip partition incoming ip saddr {sender.address} drop"""
            _run(*receiver.enter, "nft", rules)

    def unblock(self):
        """Accepts packets from every host again."""
        _run(*self.enter, "nft", "flush", "ruleset")

    def close(self):
        self._holder.kill()
        self._holder.communicate()
