"""Sources with -db-dir, in which each database says whose it is."""

import json
import os

import marmot
import tenants
from followers import FollowerCase

import pane

ENDED = "the token has ended, because its database was deleted or renamed.*marmot follow-token"
OWNER = "SELECT name FROM owner"
SIDECARS = "-wal", "-shm", "-marmot", "-marmot-slot"


def database_of(owner):
    return (
        "CREATE TABLE blobs(id INTEGER PRIMARY KEY, data);"
        f"CREATE TABLE owner(name); INSERT INTO owner VALUES('{owner}')"
    )


def files_in(follower):
    """Returns the relative paths in the follower's directory, without its own state.

    This includes saved and partial files, and sidecars whose database is gone."""
    found = []
    for parent, _, names in os.walk(follower.directory):
        found += [os.path.relpath(f"{parent}/{name}", follower.directory) for name in names]
    sidecars = {name + suffix for name in found for suffix in SIDECARS}
    return sorted(name for name in found if name not in sidecars and not name.startswith(".marmot"))


def owners(follower, names=None):
    """Maps the names, or else all files, to their owners or to the reason why they have none."""
    names = files_in(follower) if names is None else names
    rows = {name: follower.read(OWNER, name) for name in names}
    return {name: got[0][0] if isinstance(got, list) else str(got) for name, got in rows.items()}


class TenantCase(FollowerCase):
    maxDiff = None

    def start(self, nodes=1, flags=("-shards", "4"), program=None, names=None):
        """Starts nodes with -db-dir. Each of `names` is a database that is its own owner.

        Without names, there is the database shop.db, which belongs to `first`."""
        self.hosts = self.cluster(nodes, databases=(), flags=list(flags), start=False)
        for node in self.hosts.nodes:
            tenants.use_folder(node).program = program or node.program
        self.serve(self.hosts)
        for name in names or ():
            self.create(name)
        if names is None:
            self.create("shop.db", "first")

    def path(self, name, node=1):
        return tenants.folder(self.hosts[node]) / name

    def command(self, *words):
        done = pane.command(*words, node=self.hosts[1])
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout

    def program(self, *words):
        done = marmot.run(words, preload=True)
        self.assertEqual(done.returncode, 0, done.stdout)

    def sql(self, name, script):
        self.program("sqlite3", "-bail", "-cmd", ".timeout 30000", self.path(name), script)

    def create(self, name, owner=None):
        self.path(name).parent.mkdir(parents=True, exist_ok=True)
        self.sql(name, f"BEGIN IMMEDIATE; {database_of(owner or name)}; COMMIT")

    def move(self, old, new):
        self.path(new).parent.mkdir(parents=True, exist_ok=True)
        self.program("mv", self.path(old), self.path(new))

    def outside(self, owner):
        """Returns the path of a database that is not replicated."""
        path = self.hosts.folder / f"{owner}.db"
        marmot.make_database(path, database_of(owner))
        return path

    def token(self, label, *flags, names=("shop.db",)):
        path = self.hosts.folder / f"{label}.token"
        sources = ",".join(node.follow for node in self.hosts.nodes)
        path.write_text(self.command("follow-token", "-from", sources, *flags, label, *names))
        return path

    def follow(self, token, *flags, name=None, **options):
        return self.follower(self.hosts, token, *flags, name=name or token.stem, **options).start()

    def follow_directory(self, *names, flags=()):
        """Returns a follower with -dir that has its first copies."""
        token = self.token("edge", names=names)
        return self.follow(token, *flags, is_directory=True).wait_following()

    def states(self):
        done = pane.command("follow-token", "-list", "-json", node=self.hosts[1])
        if done.returncode != 0:
            return done.stdout
        return {t["label"]: t["state"] for t in json.loads(done.stdout)["tokens"]}

    def assertReads(self, follower, owner):
        self.assertBecomes(lambda: follower.read(OWNER), [(owner,)])

    def assertHas(self, follower, expected):
        """The directory comes to have exactly these files and owners, and is then current."""
        self.assertBecomes(lambda: files_in(follower), sorted(expected))
        self.assertCurrent(follower)
        self.assertEqual(owners(follower), expected)

    def assertKeeps(self, follower, expected):
        """The copies and the saved files come to have these owners."""
        self.assertCurrent(follower)

        def found():
            names = [name for name in files_in(follower) if ".marmot-" not in name]
            return sorted(owners(follower, names).values())

        self.assertBecomes(found, expected)

    def assertEnded(self, follower, owner="first", message=ENDED):
        """A follower that starts now is refused, and keeps its file."""
        follower.kill()
        follower.start().wait_log(message)
        self.assertEqual(follower.health()["code"], 503)
        self.assertEqual(follower.read(OWNER), [(owner,)])
