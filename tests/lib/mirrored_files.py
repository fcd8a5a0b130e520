"""Singletons with `-files`, and random runs that compare them with a plain directory."""

import contextlib
import os
import pathlib
import random
import shutil
import subprocess
import time

import marmot
import proxy
import singleton
from case import Case

import pane

# Records which files it finds at its start. The test then writes in its place.
PROGRAM = 'cp -a "$0" "$1/new$2" && mv "$1/new$2" "$1/${MARMOT_SINGLETON%:*}.$2"'
LOSS_SECONDS = 2
USER = 64990
# The program's tools, with its directory as $0. Each round begins with the backup.
BACKUP = 'tar cf "$0.tar" -C "$0" . && rm -rf "$0.copy" && cp -a "$0" "$0.copy"'
GIT = (
    'git init -q --bare --template= "$0/git" && cd "$0/git" && '
    "printf 'commit refs/heads/b%s\\ncommitter a <a> 1 +0000\\ndata 0\\n' $1 | "
    "git --git-dir . fast-import --quiet && git --git-dir . -c pack.threads=1 gc -q"
)
TOOLS = (
    'rm -r "$0" && mkdir "$0"',
    'rm -r "$0" && mkdir "$0" && tar xpf "$0.tar" -C "$0"',
    'find "$0" -mindepth 1 -delete && cp -a "$0.copy/." "$0"',
    'find "$0" -type f -delete',
    'rsync -ac --delete "$0.copy/" "$0"',
    GIT,
)


# Stores a file of argv[3] bytes, commits its row, and then notes its name in argv[4].
UPLOADER = """
import os, sqlite3, sys, time
database, directory, size, notes = sys.argv[1:]
while True:
    try:
        db = sqlite3.connect(database, timeout=10, isolation_level=None)
        db.execute("CREATE TABLE IF NOT EXISTS uploads(name)")
        while True:
            name = str(time.time_ns())
            with open(f"{directory}/{name}", "wb") as file:
                file.write(os.urandom(int(size)))
            db.execute("INSERT INTO uploads VALUES(?)", [name])
            with open(notes, "a") as file:
                print(name, file=file)
            time.sleep(0.03)
    except sqlite3.Error:
        db.close()
        time.sleep(0.05)
"""


def attributes(path):
    status = os.lstat(path)
    return status.st_mode, status.st_uid, status.st_gid


def tree(top, prefix=""):
    """Maps each path to its mode and owners, and to its content or target."""
    found = {}
    with contextlib.suppress(FileNotFoundError), os.scandir(top) as entries:
        for entry in entries:
            if entry.name.startswith(".marmot"):
                continue
            content = None
            if entry.is_symlink():
                content = os.readlink(entry)
            elif entry.is_dir():
                found |= tree(entry, f"{prefix}{entry.name}/")
            elif entry.is_file():
                with open(entry, "rb") as file:
                    content = file.read()
            found[prefix + entry.name] = attributes(entry), content
    return found


def start_node(node):
    return node.start("-db-dir", node.folder / "db")


class Application:
    """The database NAME.db, and on each host a supervisor that mirrors `directory`."""

    def __init__(self, cluster, name="app", directory=None, program=PROGRAM):
        self.name, self.cluster, self.program = f"{name}.db", cluster, program
        self.relative, self.flags = directory or name, []
        self.starts = cluster.folder / f"{name}-starts"
        self.starts.mkdir()
        self.supervisors = {}
        self.generation, self.active = 0, None

    def directory(self, node=None):
        return (node or self.active).folder / self.relative

    def database(self, node):
        return node.folder / "db" / self.name

    def saved(self, node):
        name = self.directory(node).name
        return node.folder / f"db/.marmot-mirror-{self.name}.files/{name}/saved"

    def start(self, *nodes, files=True):
        for node in nodes or self.cluster.nodes:
            script = f"{self.program} && exec sleep infinity"
            self.supervisors[node] = singleton.Supervisor(
                node,
                *("sh", "-c", script, self.directory(node), self.starts, node.id),
                database=self.database(node),
                launcher=(node.program,),
                flags=["-files", self.directory(node), *self.flags] if files else [],
            )
        return self

    def close(self):
        for supervisor in self.supervisors.values():
            supervisor.kill()

    def mirror(self, node=None):
        """Returns the pid of a host's mirror process."""
        pids = self.supervisors[node or self.active].pids()
        names = {pathlib.Path(f"/proc/{pid}/comm").read_text(): pid for pid in pids}
        return names["marmot-mirror\n"]

    def newer_start(self):
        starts = [tuple(map(int, p.name.split("."))) for p in self.starts.glob("*.*")]
        return max((s for s in starts if s[0] > self.generation), default=None)

    def check_role_stayed(self):
        assert not self.newer_start(), (
            f"the role has moved by itself:\n{self.supervisors[self.active].log()[-2000:]}"
        )

    def wait_for_start(self):
        """Returns the files that the next instance has found."""
        start = marmot.eventually(self.newer_start, timeout=2 * marmot.DEADLINE)
        assert start, [s.log()[-2000:] for s in self.supervisors.values()]
        self.generation, self.active = start[0], self.cluster[start[1]]
        return tree(self.starts / f"{start[0]}.{start[1]}")

    def wait_for_standbys(self, timeout=marmot.DEADLINE):
        def role():
            return singleton.role(self.active, self.name)

        count = len(self.supervisors) - 1
        assert marmot.eventually(lambda: role().get("standbys") == count, timeout), (
            role()
        )

    def request_switchover(self, node):
        path = f"/switchover/{self.name}?to={node.id}&generation={self.generation}"
        pane.ask(self.active, path, "POST")

    def switch_to(self, node):
        """Repeats the request, as `marmot switchover` does."""
        marmot.eventually(
            lambda: self.newer_start() or self.request_switchover(node), every=0.2
        )
        return self.wait_for_start()


class Model:
    """Applies random operations to the active host and to a plain directory."""

    def __init__(self, application, seed):
        self.app, self.seed, self.random = application, seed, random.Random(seed)
        self.plain = application.cluster.folder / f"plain{seed}"
        self.plain.mkdir()
        self.history = []  # Each item is a former tree, and the time when it ended.

    def path(self):
        parents = self.random.choices("de", k=self.random.choice((0, 0, 1, 1, 2)))
        return "/".join([*parents, self.random.choice("dxyz")])

    def operate(self):
        kinds = "write", "replace", "rename", "delete", "link", "chmod", "chown"
        [kind] = self.random.choices(kinds, (5, 3, 4, 2, 1, 1, 1))
        [size] = self.random.choices((0, 60, 5000, 600000), (5, 50, 40, 1))
        arguments = self.path(), self.path(), self.random.randbytes(size)
        before = tree(self.plain)
        for top in self.app.directory(), self.plain:
            with contextlib.suppress(OSError):  # It then fails in both directories.
                self.apply(kind, top, *arguments)
        self.history.append((before, time.monotonic()))

    @staticmethod
    def apply(kind, top, name, other, content):
        path = top / name
        if kind == "write":
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
        elif kind == "replace":
            (top / "temporary").write_bytes(content)
            (top / "temporary").rename(path)
        elif kind == "rename":
            path.rename(top / other)
        elif kind == "link":
            path.symlink_to(f"nowhere/{other}")
        elif kind == "chmod":
            path.chmod(0o2750 if path.is_dir() else 0o750)
        elif kind == "chown":
            os.lchown(path, USER, USER + len(other))
        elif path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink()

    def run_tool(self, script):
        """The tool runs while the mirror does, so its steps have no history."""
        number = str(self.random.getrandbits(32))
        for top in self.app.directory(), self.plain:
            subprocess.run(["sh", "-c", script, top, number], check=True)

    def check(self, found, since=float("inf")):
        """Each path must be as in the plain directory at some time after `since`."""
        trees = [tree(self.plain), *(t for t, end in self.history if end >= since)]
        for path in set(found).union(*trees) - {"temporary"}:
            # A new file is mirrored while it is open.
            if found.get(path, (0, 0))[1] == b"half" and any(path not in t for t in trees):
                continue
            ages = [
                since - e for t, e in self.history if t.get(path) == found.get(path)
            ]
            assert found.get(path) in [t.get(path) for t in trees], (
                f"seed {self.seed}: {path} is {str(found.get(path))[:80]}, "
                f"which is too old by {ages[-1:]} s at load {os.getloadavg()[0]:.0f}"
            )

    def continue_from_active(self):
        shutil.rmtree(self.plain)
        subprocess.run(["cp", "-a", self.app.directory(), self.plain], check=True)
        self.history.clear()

    def lose_mount(self, node):
        """Replaces a host's directory with an empty one."""
        directory = self.app.directory(node)
        directory.rename(f"{directory}-{self.random.random()}")
        directory.mkdir(exist_ok=True)


class FilesCase(Case):
    def hosts(self, count=3, flags=(), proxied=False):
        cluster = self.cluster(count, databases=(), start=False, flags=flags)
        if proxied:
            self.network = proxy.Network(cluster.nodes)
            self.addCleanup(self.network.close)
        for node in [start_node(node) for node in cluster.nodes]:
            node.wait_ready()
        return cluster

    def application(self, cluster, *args, **options):
        application = Application(cluster, *args, **options)
        self.addCleanup(application.close)
        return application

    def command(self, *words, node=None, status=0):
        where = ["-pane", f"localhost:{node.pane}"] if node else []
        done = marmot.run([marmot.MARMOT, *where, *words])
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def running(self, cluster, **options):
        app = self.application(cluster, **options).start(cluster[1])
        app.wait_for_start()
        for node in cluster.nodes[1:]:
            app.start(node)
        app.wait_for_standbys()
        return app

    def assertVerdict(self, node, verdict, text=""):
        def look():
            health = pane.ask(node, "/health").json()
            return health["verdict"] == verdict and text in str(health) or health

        self.assertBecomes(look, True)

    def assertArrives(self, app, node):
        self.assertBecomes(lambda: tree(app.directory(node)), tree(app.directory()))

    def run_seeds(self, seeds, faults=("kill", "partition")):
        """Each seed is an application. They share three hosts, and their faults."""
        cluster, chance = self.hosts(proxied=True), random.Random(seeds[0])
        models = [Model(self.application(cluster, f"s{s}").start(), s) for s in seeds]
        for model in models:
            model.app.wait_for_start()
            model.continue_from_active()
        for fault in chance.sample(faults, len(faults)):
            victim = chance.choice(cluster.nodes)
            for model in models:
                self.move(model, victim)
            self.crash(models, victim, fault)
        for model in models:
            self.move(model, victim)

    @staticmethod
    def move(model, node):
        app = model.app
        while app.active is not node:
            if model.random.random() < 0.4:
                model.lose_mount(node)
            app.wait_for_standbys()
            for script in BACKUP, model.random.choice(TOOLS):
                for _ in range(10):
                    model.operate()
                model.run_tool(script)
            app.check_role_stayed()
            model.history.clear()
            model.check(app.switch_to(node))
            assert attributes(app.directory()) == attributes(model.plain), (
                f"seed {model.seed}: the directory has other attributes"
            )

    def crash(self, models, victim, fault):
        end = time.monotonic() + LOSS_SECONDS + 1
        while (left := end - time.monotonic()) > 0:
            # Few paths change late, so that most have only one permitted state.
            for model in models:
                if left > LOSS_SECONDS or model.random.random() < 0.1:
                    model.operate()
            time.sleep(0.04)  # This is the pace of the workload.
        with contextlib.ExitStack() as unfinished:
            for model in models:
                model.app.check_role_stayed()
                with contextlib.suppress(OSError):
                    path = model.app.directory() / model.path()
                    unfinished.enter_context(open(path, "wb", 0)).write(b"half")
            since = time.monotonic() - LOSS_SECONDS
            if fault == "kill":
                victim.kill()
                for model in models:
                    model.app.supervisors[victim].kill()
            else:
                self.network.set("cut", self.network.links(victim.id), drop=True)
            for model in models:
                model.check(model.app.wait_for_start(), since)
                model.continue_from_active()
        self.network.clear("cut")
        if fault == "kill":
            start_node(victim).wait_ready()
            for model in models:
                model.app.start(victim)
