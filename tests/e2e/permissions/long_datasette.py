"""Datasette serves a replica as an account that has only read permission.

`make datasette` installs Datasette and runs this for MINUTES. Meanwhile a voter commits,
and both nodes are restarted and killed. Commit number k sets ROWS_PER_COMMIT rows to k,
so the number alone says what every answer must be.
"""

import json
import os
import random
import shutil
import subprocess
import threading
import time
import unittest
import urllib.error
import urllib.parse
import urllib.request

import marmot
from case import Case
from ports import free_port
from users import OTHER

SECONDS = int(os.environ.get("MARMOT_DATASETTE_SECONDS", "60"))
PACKAGES = marmot.ROOT / "build" / "datasette"
ROWS, ROWS_PER_COMMIT, COMMITS_PER_SECOND, CLIENTS = 200, 25, 20, 3
# The node steps in at 8,192 frames. Without a reset, this size takes under a minute.
WAL_BYTES_MAX = 3 * 8192 * 4096

SCHEMA = f"""
    CREATE TABLE total(k); INSERT INTO total VALUES(0);
    CREATE TABLE rows(id INTEGER PRIMARY KEY, k, pad);
    WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < {ROWS - 1})
    INSERT INTO rows SELECT i, 0, zeroblob(3000) FROM n"""
COMMIT = f"""
    BEGIN IMMEDIATE; UPDATE total SET k = k + 1;
    UPDATE rows SET k = (SELECT k FROM total)
    WHERE id / {ROWS_PER_COMMIT} = (SELECT k FROM total) % {ROWS // ROWS_PER_COMMIT};
    COMMIT"""
# The pause keeps the transaction open without using the processor.
QUERY = "SELECT k, pause(:seconds), (SELECT group_concat(k) FROM rows) FROM total"
PLUGIN = """
import time
from datasette import hookimpl

@hookimpl
def prepare_connection(conn):
    conn.create_function("pause", 1, lambda seconds: time.sleep(float(seconds)))
"""


def rows_after(k):
    groups = ROWS // ROWS_PER_COMMIT
    return ",".join(str(max(0, k - (k - i // ROWS_PER_COMMIT) % groups)) for i in range(ROWS))


@unittest.skipIf(os.geteuid() != 0, "needs root, to start Datasette as another user")
class Datasette(Case):
    def setUp(self):
        subprocess.run([marmot.ROOT / "scripts/get/datasette"], check=True)
        self.hosts = self.cluster(1, replicas=1, start=False)
        self.voter, self.replica = self.hosts.nodes
        marmot.make_database(self.voter.path(), SCHEMA)
        self.hosts.folder.chmod(0o755)
        self.hosts.start()
        self.writer = self.hosts.session(1, busy_ms=30000)
        self.committed = self.newest_seen = self.answers = self.largest_wal = 0
        self.faults, self.done, self.lock = [], threading.Event(), threading.Lock()
        self.start_datasette()

    def start_datasette(self):
        home, self.port = self.hosts.folder / "datasette", free_port()
        shutil.copytree(PACKAGES, home)  # The account may not reach the working tree.
        (home / "plugins").mkdir()
        (home / "plugins" / "pause.py").write_text(PLUGIN)
        process = marmot.spawn(
            ["setpriv", f"--reuid={OTHER}", f"--regid={OTHER}", "--clear-groups",
             "--pdeathsig", "KILL", marmot.PYTHON, "-m", "datasette", self.replica.path(),
             "--port", self.port, "--plugins-dir", home / "plugins",
             "--setting", "sql_time_limit_ms", 30000],
            cwd=home, env=marmot.environment(False), stdout=subprocess.DEVNULL)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)

        def listens():
            try:
                return self.ask(0)
            except urllib.error.URLError:
                return False

        self.assertTrue(marmot.eventually(listens, 120, every=0.5))

    def ask(self, seconds):
        query = urllib.parse.urlencode({"sql": QUERY, "seconds": seconds})
        url = f"http://127.0.0.1:{self.port}/main.json?{query}"
        with urllib.request.urlopen(url, timeout=60) as response:
            return json.load(response)["rows"][0]

    def client(self):
        while not self.done.is_set():
            oldest = self.newest_seen
            try:
                k, _, rows = self.ask(random.uniform(0.2, 0.5))
            except OSError as error:
                self.faults.append(f"{error}: {getattr(error, 'read', str)()}")
                return
            if rows != rows_after(k) or not oldest <= k <= self.committed + 1:
                self.faults.append(f"commit {k}, after an answer with {oldest}: {rows}")
            with self.lock:
                self.newest_seen, self.answers = max(self.newest_seen, k), self.answers + 1

    def commit_for(self, seconds):
        end = time.monotonic() + seconds
        while (began := time.monotonic()) < end:
            self.writer.script(COMMIT)
            self.committed += 1
            self.largest_wal = max(self.largest_wal, os.stat(self.replica.path() + "-wal").st_size)
            self.assertLessEqual(self.largest_wal, WAL_BYTES_MAX)
            self.assertEqual(self.faults, [])
            time.sleep(max(0, began + 1 / COMMITS_PER_SECOND - time.monotonic()))

    def interrupt(self, node, end_node):
        end_node(node)
        if node is self.replica:
            self.commit_for(random.uniform(0, 3))
        node.start().wait_log("ready db=main")

    def test_every_answer_is_right_and_the_wal_stays_bounded(self):
        clients = [threading.Thread(target=self.client) for _ in range(CLIENTS)]
        for client in clients:
            client.start()
            self.addCleanup(client.join)
        self.addCleanup(self.done.set)
        events = [(node, end) for node in (self.replica, self.voter, self.replica)
                  for end in (marmot.Node.kill, marmot.Node.stop)]
        end, count = time.monotonic() + SECONDS, 0
        while time.monotonic() < end:
            self.commit_for(random.uniform(5, 25))
            self.interrupt(*events[count % len(events)])
            count += 1
            self.assertBecomes(lambda: self.faults or self.newest_seen, self.committed)
        self.assertEqual(self.faults, [])
        print(f"{self.answers} answers, {self.committed} commits, {count} restarts and kills; "
              f"the largest WAL had {self.largest_wal >> 20} MiB")
