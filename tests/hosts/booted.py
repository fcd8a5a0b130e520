"""Hosts on which systemd runs, and sshd: as somebody gets them from a provider."""

import json
import os
import pathlib
import platform
import re
import signal

import hosts
import manual
from hosts import do, eventually
from node_process import problems

PATH = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
PACKAGES = "systemd dbus openssh-server procps adduser curl nftables haproxy"


def make_base(plain):
    """Beside the base of other hosts, and kept like it. All trust one key."""
    base = f"{plain}-booted"
    made = pathlib.Path(f"{base}.made")
    if not made.exists() or made.read_text("utf-8") != PACKAGES:
        do("rm", "-rf", base)
        do("cp", "-a", plain, base)
        script = f"""
        echo 'APT::Get::Assume-Yes "true";' > /etc/apt/apt.conf.d/yes
        apt-get install -q --no-install-recommends {PACKAGES}
        ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519
        cp /root/.ssh/id_ed25519.pub /root/.ssh/authorized_keys
        echo 'StrictHostKeyChecking accept-new' > /root/.ssh/config"""
        do("chroot", base, "env", "DEBIAN_FRONTEND=noninteractive", "sh", "-ec", script)
        made.write_text(PACKAGES, "utf-8")
    return base


def own_cgroup():
    """In the tree that systemd keeps its services in."""
    tree = do("findmnt", "-n", "-o", "TARGET", "-t", "cgroup2").stdout.split()[0]
    lines = pathlib.Path("/proc/self/cgroup").read_text("ascii")
    return pathlib.Path(tree + lines.split("0::")[1].split()[0])


def obstacle():
    """Returns why this machine cannot boot hosts, or None."""
    if os.geteuid() != 0 or platform.machine() != "x86_64":
        return "that needs root on amd64"
    if do("findmnt", "-t", "cgroup2", check=False).returncode != 0:
        return "cgroup v2 is not mounted"
    script = """mkdir "$0"; rmdir "$0"
        ip link add lan type bridge; ip link add port type veth
        mount -t tmpfs hosts /mnt; cd /mnt; mkdir lower upper work; mknod null c 1 3
        mount -t overlay overlay -o lowerdir=lower,upperdir=upper,workdir=work lower"""
    cgroup = own_cgroup() / f"marmot-trial-{os.getpid()}"
    done = do("unshare", "-nmpuf", "--mount-proc", "sh", "-ec", script, cgroup, check=False)
    return done.stdout.strip() if done.returncode != 0 else None


class Host(hosts.Host):
    """Has nothing of Marmot yet. `reader` sits at it as root."""

    def __init__(self, lan, number):
        super().__init__(lan, number)
        do("umount", "-R", self.root / "dev", self.root / "proc")  # it gets its own
        self.write("/etc/hostname", f"{self.name}\n")
        self.cgroup = own_cgroup() / f"{lan.folder.name}-{self.name}"
        self.cgroup.mkdir()
        self.reader_problems = []
        self.killed = []  # kill_node() has killed the main process of these units.
        self.fails_to_start = False  # A test that causes such failures sets this.
        self.machine = self.reader = None
        self.options, self.variables = [], {}

    def allow_containers(self):
        """An engine manages the host's network, and cannot store images on an overlay."""
        self.options = ["--capability=CAP_NET_ADMIN", "--system-call-filter=@keyring bpf"]
        self.variables = {"SYSTEMD_NSPAWN_API_VFS_WRITABLE": "network"}
        for name in "docker", "containers":
            (self.folder / name).mkdir()
            self.options.append(f"--bind={self.folder / name}:/var/lib/{name}")

    def forget_container_networks(self):
        """The network's namespace outlasts a boot, unlike that of a real host."""
        inside = "nsenter", "-t", self.holder.pid, "-n"
        self.run("nft", "flush", "ruleset")
        for bridge in json.loads(do(*inside, "ip", "-j", "link", "show", "type", "bridge").stdout):
            if "ifname" in bridge:
                do(*inside, "ip", "link", "del", bridge["ifname"])

    def boot(self):
        if self.options:
            self.forget_container_networks()
        with open(self.folder / "console", "wb") as console:
            self.machine = hosts.spawn(
                ["nsenter", "-t", self.holder.pid, "-n", "sh", "-c"]
                + ['echo 0 > "$0/cgroup.procs" && exec "$@"', self.cgroup]
                + ["systemd-nspawn", "-q", "-b", "-D", self.root, "-M", self.name]
                + ["--register=no", "--keep-unit", "--link-journal=no"]
                + ["--resolv-conf=off", "--console=read-only", *self.options],
                env={"PATH": PATH, "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY": "1", **self.variables},
                stdout=console,
                stderr=console,
            )
        if not eventually(self.init):
            raise AssertionError((self.folder / "console").read_text("utf-8"))
        self.reader = manual.Reader(
            ["nsenter", "-t", self.init(), "-a", "--wdns=/root"],
            env={"PATH": PATH, "DEBIAN_FRONTEND": "noninteractive"},
        )
        self.reader.type("until systemctl -q is-active ssh; do sleep 0.1; done")

    def init(self):
        """The process id of its systemd, once that runs."""
        procs = self.cgroup / "payload/init.scope/cgroup.procs"
        pids = procs.read_text("ascii").split() if procs.exists() else []
        return min(map(int, pids), default=None)

    def type(self, command):
        self.reader.begin(command)
        return self.reader.end(timeout=6 * hosts.DEADLINE)

    def pull_the_plug(self):
        """The host vanishes without closing its connections."""
        self.link("down")
        os.kill(self.init(), signal.SIGKILL)
        self.shut_down()

    def shut_down(self):
        if self.reader is not None:
            self.reader_problems += self.reader.kill()
        if self.machine is not None:
            self.machine.terminate()
            self.machine.wait(2 * hosts.DEADLINE)
        self.machine = self.reader = None

    def kill_node(self, unit):
        """Imitates a crash. The journal may then report one kill and one restart."""
        self.type(f"kill -KILL $(systemctl show --value -p MainPID {unit})")
        self.killed.append(unit)

    def service_problems(self):
        """systemd restarts a node that fails, so only the journal shows the failure."""
        journal = do("journalctl", "-o", "cat", "-D", self.path("/var/log/journal")).stdout
        if "ssh.service" not in journal:
            return [f"{self.name} has no journal: {journal[-200:]}"]
        exits = re.findall(
            r"marmot(?:@\S+)?\.service: (?:Main process exited|Scheduled restart).*", journal
        )
        for unit in self.killed:
            for event in "Main process exited, code=killed, status=9/", "Scheduled restart":
                exits.remove(next(e for e in exits if e.startswith(f"{unit}.service: {event}")))
        if self.fails_to_start:
            exits = [e for e in exits if not re.search("status=1/FAILURE|Scheduled restart", e)]
        return [f"{self.name} {line}" for line in exits] + problems(self.name, [], journal)

    def close(self):
        self.shut_down()
        # Where there is a tree of the older kind, too, it was copied there.
        twin = pathlib.Path(str(self.cgroup).replace("/unified/", "/systemd/"))
        for tree in self.cgroup, twin:
            for folder, _, _ in os.walk(tree, topdown=False):
                os.rmdir(folder)
        return self.reader_problems + self.service_problems() + super().close()
