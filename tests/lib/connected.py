"""A node, and programs with the variables that marmot connect gives them."""

import os

import marmot
import tenants
from case import Case
from methods import session_with

import pane

# Without the paths, the library does not put itself back into LD_PRELOAD.
WITHOUT_LIBRARY = ["env", "MARMOT_PATHS=", "env", "-u", "LD_PRELOAD"]
WRITE = "CREATE TABLE IF NOT EXISTS t(a); INSERT INTO t VALUES(1)"


def write(session):
    for statement in WRITE.split(";"):
        session.sql(statement)
    return session


class Connected(Case):
    def setUp(self):
        flags = ["-db-exclude", "*.cache"]
        self.node = tenants.use_folder(self.cluster(1, flags=flags, start=False)[1])
        self.node.start().wait_ready()
        self.top, self.bare = self.node.folder, self.node.folder / "not mounted"
        self.bare.mkdir()
        self.env = {"MARMOT_PATHS": f"{self.node.path()}:"}

    def session(self, method, path):
        if method != "supervised":
            return session_with(self, method, path, self.env)
        via = [marmot.MARMOT, "run", "--", *WITHOUT_LIBRARY]
        env = {**self.env, "MARMOT_LOG": os.devnull}
        return self.enterContext(marmot.Session(path, preload=False, env=env, via=via))

    def shell(self, supervised, *arguments):
        command = [marmot.MARMOT, "run", "--", *WITHOUT_LIBRARY * supervised, "sqlite3"]
        return marmot.run([*command, *arguments], env=self.env)

    def assertCannotWrite(self, method, path):
        with self.assertRaisesRegex(marmot.SqlError, "CANTOPEN|PERM|READONLY"):
            write(self.session(method, path))

    def warnings(self):
        texts = pane.status(self.node)["health"]["warnings"]
        return " ".join(text for text in texts if "keeps writing" in text)
