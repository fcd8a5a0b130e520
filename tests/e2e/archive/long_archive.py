"""The archive against a real S3 server and the real Litestream.

The server is a local `rclone serve s3`, which checks signatures. Ratios of speed
hold only on a quiet machine. These variables, after MARMOT_ARCHIVE_, set the sizes:

    TXIDS      random txids that Marmot and Litestream restore (100)
    SECONDS    length of a measurement of the commit rate (2)
    ROUNDS     number of those measurements (75)
    MIB        size of the restored database (1024)
    DATABASES  number of databases (2000)
    RATE       their -archive-rate (50)
"""

import collections
import hashlib
import itertools
import os
import random
import shutil
import sqlite3
import statistics
import subprocess
import threading
import time
import unittest
import urllib.parse

import browser
import marmot
from case import ROWS
from marmot import eventually

import archive
import pane
from archive import FAST, ArchiveCase, digest, state, tool

COUNT = "SELECT count(*) FROM rows"
INSERT = "INSERT INTO rows VALUES('a', 1)"
FILL = """WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < {})
          INSERT INTO rows SELECT {}, i FROM c"""
UNAVAILABLE = 503, b"<Error><Code>SlowDown</Code></Error>"


def size(name, default):
    return int(os.environ.get(f"MARMOT_ARCHIVE_{name}", default))


class Long(ArchiveCase):
    def started(self, n=3, script=ROWS, timeout=marmot.DEADLINE, **options):
        cluster = self.archiving(n, **options)
        marmot.make_database(cluster[1].path(), script)
        cluster.start(timeout)
        self.archived(cluster[1], timeout=timeout)
        return cluster

    def for_litestream(self, path):
        if not self.env:
            return f"file://{self.url}/{path}"
        query = {"endpoint": self.env["AWS_ENDPOINT_URL"], "region": "us-east-1"}
        url = urllib.parse.quote(f"{self.url}/{path}", safe="/:")
        return f"{url}?{urllib.parse.urlencode(query)}&forcePathStyle=true"

    def litestream(self, path, *flags):
        out = self.output()
        done = marmot.run(
            [
                tool("litestream"),
                "restore",
                "-o",
                out,
                *flags,
                self.for_litestream(path),
            ],
            env={"AWS_EC2_METADATA_DISABLED": "true", **self.env},
            timeout=600,
        )
        self.assertEqual(done.returncode, 0, done.stdout)
        return out


class S3(Long):
    def test_multipart_uploads_survive_errors_and_downloads_resume(self):
        s3 = self.use_s3(relayed=True)
        seen = collections.Counter()

        def fault(kind, path):
            seen[kind, path] += 1
            if seen[kind, path] > 1:
                return None
            if kind == "POST" and "uploadId" in path:
                return 200, b"<Error><Code>InternalError</Code></Error>"
            return "cut" if kind == "GET" else UNAVAILABLE

        s3.fault = fault
        script = f"{ROWS}; {FILL.format(70, 'randomblob(1 << 20)')}"
        cluster = self.started(1, script, timeout=120)
        parts = {path for kind, path in seen if "partNumber" in path}
        self.assertEqual(len(parts), 3)
        seen.clear()
        self.assertEqual(self.restored(COUNT), [(70,)])
        self.assertEqual([n for (_, path), n in seen.items() if ".ltx" in path], [2])
        self.assertEqual(cluster[1].stop(), 0)
        self.assertEqual(digest(self.folder / "out.db"), digest(cluster[1].path()))

    def test_listings_of_several_pages(self):
        s3 = self.use_s3(relayed=True)
        cluster = self.started(1)
        app = cluster.session(1)
        for _ in range(1030):
            app.sql(INSERT)
            pane.ask(cluster[1], "/archive/main", "POST")
            eventually(lambda: (s := state(cluster[1]))[0]["txid"] == s[1], every=0.002)
        (history,) = self.command_json("history", self.url)
        self.assertEqual(history["files"], 1031)
        self.assertTrue(any("continuation-token" in r[2] for r in s3.requests))
        self.assertEqual(self.restored(COUNT), [(1030,)])
        self.assertEqual(self.restored(COUNT, "-txid", 1000), [(1000,)])

    def test_a_header_that_is_readable_again_does_not_split_the_history(self):
        s3 = self.use_s3(relayed=True)
        cluster = self.started(1)
        node, history = cluster[1], state(cluster[1])[0]["history"]
        self.assertEqual(node.stop(), 0)
        faults = {
            "GET": (404, b"<Error><Code>NoSuchKey</Code></Error>"),
            "PUT": (403, b"<Error><Code>AccessDenied</Code></Error>"),
        }
        s3.fault = lambda kind, path: faults.get(kind) if ".ltx" in path else None
        node.start().wait_log("archive_failed .*AccessDenied")
        faults.clear()
        cluster.session(1).sql(INSERT)
        self.archived(node)
        self.assertEqual(state(node)[0]["history"], history)
        self.assertEqual(self.restored(COUNT), [(1,)])

    def test_https_checks_the_certificate(self):
        self.use_s3(https=True)
        self.started(1)
        self.assertEqual(self.restored(COUNT), [(0,)])
        self.env = {**self.env, "AWS_CA_BUNDLE": None}
        self.assertIn("AWS_CA_BUNDLE", self.command("history", self.url, status=1))

    def test_commits_go_on_while_the_server_fails(self):
        s3 = self.use_s3(relayed=True)
        cluster = self.started()
        s3.fault = lambda kind, path: (
            500,
            b"<Error><Code>InternalError</Code></Error>",
        )
        written = cluster.session(2).call("rows_until", tag="a", seconds=4, rate=200)
        self.assertEqual((written["refused"], written["unknown"]), (0, []))
        cluster[1].wait_log("archive_failed .*answered 500 InternalError")
        for node in cluster.nodes:
            self.assertGreater(pane.status(node)["archive"]["behind_seconds"], 3)
        s3.fault = lambda kind, path: None
        self.archived(cluster[2])
        self.assertEqual(self.restored(COUNT), [(len(written["acknowledged"]),)])
        self.assertEqual(pane.status(cluster[2])["archive"]["behind_seconds"], 0)

    def test_a_wrong_key_hands_over_and_can_be_corrected_while_running(self):
        self.use_s3()
        keys, wrong = self.folder / "keys", "wrong-secret-77aa"
        line = f"AWS_ACCESS_KEY_ID={archive.KEY_ID}\nAWS_SECRET_ACCESS_KEY="
        keys.write_text(line + wrong)
        said = self.command("history", self.url, "-archive-keys", keys, status=1)
        self.assertIn("403 SignatureDoesNotMatch", said)
        self.assertIn("NoSuchBucket", self.command("history", "s3://other", status=1))
        cluster = self.archiving()
        marmot.make_database(cluster[1].path(), ROWS)
        for node in cluster.nodes:
            node.start(*(["-archive-keys", keys, "-verbose"] if node.id == 1 else []))
        cluster[1].wait_log("archive_failed .*403")
        self.archived(cluster[1])
        self.assertEqual(state(cluster[1])[0]["node"], 2)
        cluster.session(1).sql("CREATE TABLE other(a)")
        self.archived(cluster[1])
        self.assertEqual(pane.status(cluster[1])["archive"]["waiting"], 0)
        self.assertEqual(self.restored("SELECT count(*) FROM other"), [(0,)])
        for path in "/status", "/metrics", "/health":
            said += pane.ask(cluster[1], path).body.decode()
        for secret in wrong, archive.SECRET, archive.KEY_ID:
            self.assertNotIn(secret, said + cluster[1].log())
        self.assertFalse(eventually(lambda: "archive_resumed" in cluster[1].log(), 3))
        keys.write_text(line + archive.SECRET)
        cluster.session(1).sql(INSERT)
        cluster[2].kill()
        cluster[3].kill()
        self.archived(cluster[1])
        self.assertEqual(self.restored(COUNT), [(1,)])


class Kills(Long):
    def write(self, node, checksums, stop):
        """Records the checksum of every state, as an independent reader sees it.
        One writer at a time holds the lock, so the state stands still."""
        rng = random.Random(node.id)
        while not stop.is_set():
            try:
                with marmot.Session(node.path(), busy_ms=2000) as app:
                    while not stop.is_set():
                        with self.turn:
                            app.sql("BEGIN IMMEDIATE")
                            txid = int(
                                app.value("PRAGMA marmot_position").split(":")[0]
                            )
                            pages = marmot.pages(node.path())
                            app.sql("COMMIT")
                            checksums[txid] = hashlib.sha256(pages).hexdigest()
                            app.sql(rng.choices(self.statements, [1, 4, 8, 4])[0])
                        time.sleep(0.02)
            except (marmot.SqlError, sqlite3.Error):
                time.sleep(0.1)

    statements = (
        "VACUUM",
        "DELETE FROM rows WHERE abs(random()) % 4 = 0",
        FILL.format(20, "randomblob(abs(random()) % 3000)"),
        "UPDATE rows SET n = -n WHERE rowid % 7 = 0",
    )

    def test_random_txids_restore_with_both_programs(self):
        wanted, checksums, stop = size("TXIDS", 100), {}, threading.Event()
        # Litestream needs listings in key order. rclone sorts them by time, and
        # the last upload of a killed node can finish late.
        s3, self.turn = self.use_s3(archive.Minio), threading.Lock()
        cluster = self.started(flags=[*FAST, "-max-log-entries", "200"])
        history = state(cluster[1])[0]["history"]
        writers = [
            threading.Thread(target=self.write, args=(node, checksums, stop))
            for node in cluster.nodes
        ]

        def points():
            return {int(p.stem[17:], 16) - 1 for p in s3.bucket.glob("*/*/*/*/*.ltx")}

        kills, end = 0, time.monotonic() + 60 + 3 * wanted
        for writer in writers:
            writer.start()
        try:
            while (
                len(points() & {*checksums}) < 2.5 * wanted and time.monotonic() < end
            ):
                time.sleep(random.uniform(0.5, 3))
                seen = state(random.choice(cluster.nodes))[0]
                victim = cluster[seen and seen["node"] or 1]
                victim.kill()
                kills += 1
                time.sleep(random.uniform(0, 1.5))
                victim.start().wait_ready()
        finally:
            stop.set()
            for writer in writers:
                writer.join()
        self.command("verify", "-archive", node=cluster[1])
        known = sorted(points() & {*checksums})
        for txid in random.sample(known, wanted):
            out = self.output()
            said = self.command_json(
                "restore", "-o", out, f"{self.url}/main", "-txid", txid
            )
            self.assertEqual((said["txid"], digest(out)), (txid, checksums[txid]))
            out = self.litestream(f"main/{history}", "-txid", f"{txid + 1:016x}")
            self.assertEqual(digest(out), checksums[txid], f"Litestream, txid {txid}")
        levels = collections.Counter(
            p.parent.name for p in s3.bucket.glob("*/*/*/*/*.ltx")
        )
        print(f"{kills} kills, {wanted} of {len(known)} txids, files {dict(levels)}")

    def test_all_nodes_are_erased_while_writers_wait(self):
        s3 = self.use_s3()
        self.prepare_archive()
        every = 2
        cluster = self.started(flags=["-archive-every", every, "-archive-restore"])
        app, times = cluster.session(2), []
        end = time.monotonic() + 3.7 * every
        while time.monotonic() < end:
            app.sql("INSERT INTO rows VALUES('old', ?)", len(times))
            times.append(time.monotonic())
            time.sleep(0.01)
        self.erase(cluster)
        s3.stop()
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            node.wait_log("archive_restore_failed")
        self.assertRefused(cluster.session(1, busy_ms=200), ROWS)
        writers = [cluster.session(node.id, busy_ms=120000) for node in cluster.nodes]
        for writer in writers:
            writer.send("sql", sql=INSERT)
        time.sleep(2)
        s3.start()
        for writer in writers:
            writer.receive()
        self.assertSamePages(cluster)
        kept = [n for (n,) in writers[0].sql("SELECT n FROM rows WHERE tag = 'old'")]
        self.assertEqual(kept, [*range(len(kept))])
        self.assertSees(cluster[1], [(len(kept) + 3,)], COUNT)
        lost = times[-1] - times[len(kept) - 1]
        print(f"{len(times) - len(kept)} commits of the last {lost:.2f} s are missing")
        self.assertLess(lost, every + 1)  # An upload takes a moment.


class Operations(Long):
    def test_large_files_take_turns_and_a_large_restore_is_archived(self):
        # The archiver and the verifying node may upload the same key. Unlike S3,
        # rclone serves a partial object during an overwrite.
        self.use_s3(archive.Minio)
        names = "main", "b", "c"
        cluster = self.archiving(databases=names)
        for name in names:
            script = f"{ROWS}; {FILL.format(40, 'randomblob(1 << 20)')}"
            marmot.make_database(cluster[1].path(name), script)
        cluster.start(120)
        txids = [self.archived(cluster[1], name, 120) for name in names]
        cluster.session(2).sql("UPDATE rows SET tag = randomblob(1 << 20), n = 0")
        self.archived(cluster[2], timeout=120)
        self.command("restore", "main", self.url, "-txid", txids[0], node=cluster[3])
        self.command("verify", "-archive", node=cluster[3])
        self.assertEqual(self.restored("SELECT max(n) FROM rows"), [(40,)])
        self.assertEqual(len([*self.folder.glob("s3/drive/bucket/**/0009/*.ltx")]), 3)

    def test_an_open_transaction_on_the_archiver_does_not_stop_the_archive(self):
        cluster = self.started(flags=["-archive-every", 2])
        app = cluster.session(1)
        app.script(f"{INSERT}; BEGIN IMMEDIATE; {INSERT}")
        self.archived(cluster[2])
        self.assertEqual(self.restored(COUNT), [(1,)])
        app.sql("COMMIT")
        self.archived(cluster[1])
        self.assertEqual(self.restored(COUNT), [(2,)])

    @unittest.skipUnless(browser.program(), "chromium is not installed")
    def test_the_dashboard_shows_how_far_behind_it_is(self):
        cluster = self.started(1)
        page = browser.Browser()
        self.addCleanup(page.close)
        page.open(f"http://127.0.0.1:{cluster[1].pane}/")
        tiles = "document.getElementById('overview')?.innerText"
        self.assertTrue(page.wait(f"/Archive\\s+up to date/i.test({tiles})"))
        os.rename(self.url, self.folder / "lost")
        cluster.session(1).sql(INSERT)
        self.assertTrue(page.wait(f"/Archive\\s+[3-9].* behind/i.test({tiles})"))
        page.screenshot(marmot.BUILD / "dashboard-archive.png")

    def test_the_old_path_of_a_renamed_database_never_becomes_empty(self):
        cluster = self.archiving(databases=())

        def start(node, *flags):
            (node.folder / "data").mkdir(exist_ok=True)
            node.start("-db-dir", node.folder / "data", *flags)

        for node in cluster.nodes:
            start(node)
        cluster[1].wait_ready()
        cluster.session(1, "data/old").script(f"{ROWS}; {INSERT}")
        self.command("rename", "old.db", "new", node=cluster[1])
        self.archived(cluster[1], "new")
        self.assertTrue(
            eventually(lambda: "renamed" in self.command("history", self.url))
        )
        self.erase(cluster)
        for node in cluster.nodes:
            shutil.rmtree(node.folder / "data")
            start(node, *(["-archive-restore"] if node.id < 3 else []))
        cluster[3].wait_log("ready db=new")
        app = cluster.session(3, "data/old")
        self.writes(app, INSERT)
        self.assertEqual(app.value(COUNT), 2)

    def test_recover_and_more_shards(self):
        cluster = self.started(flags=[*FAST, "-shards", "1"])
        app, first = cluster.session(1), state(cluster[1])[0]["history"]
        app.send("rows_until", tag="a", seconds=4, rate=200)
        self.command("shards", 16, node=cluster[1])
        rows = len(app.receive()["acknowledged"])
        self.command("verify", "-archive", node=cluster[1])
        self.assertEqual(state(cluster[1])[0]["history"], first)
        cluster.close_sessions()
        cluster.stop()
        self.command("recover", "-raft-path", cluster[1].raft, "-node-id", 1, "-yes")
        cluster[1].start().wait_ready()
        self.writes(cluster.session(1), INSERT)
        self.archived(cluster[1])
        self.assertNotIn("archive_new_history", cluster[1].log())
        states = [
            history["state"] for history in self.command_json("history", self.url)
        ]
        self.assertEqual(states, ["current"])
        self.assertEqual(self.restored(COUNT), [(rows + 1,)])

    def test_a_replica_waits_and_a_new_tenant_leaves_the_nodes_healthy(self):
        s3 = self.use_s3()
        self.prepare_archive()
        cluster = self.started(1, replicas=1, flags=[*FAST, "-archive-restore"])
        self.erase(cluster)
        s3.stop()
        (cluster[1].folder / "data").mkdir()
        cluster[1].start("-db-dir", cluster[1].folder / "data")
        cluster[2].start().wait_log("archive_restore_failed")
        self.assertRefused(
            cluster.session(2, busy_ms=200), "SELECT * FROM sqlite_schema"
        )

        def health():
            return pane.ask(cluster[1], "/health")

        self.assertTrue(eventually(lambda: b"in the archive" in health().body))
        self.assertEqual(health().status, 503)
        s3.start()
        self.assertSees(cluster[2], [(0,)], COUNT)
        self.assertTrue(eventually(lambda: health().status == 200))
        s3.stop()
        self.writes(cluster.session(1, "data/new"), ROWS)
        self.assertEqual(health().status, 200)


class Litestream(Long):
    def migrate(self):
        source = self.folder / "source.db"
        marmot.make_database(str(source), ROWS)
        with open(self.folder / "litestream.log", "w") as log:
            process = marmot.spawn_cheaply(
                [tool("litestream"), "replicate", source, self.for_litestream("its")],
                stdout=log,
                stderr=log,
                env=marmot.environment(
                    False, **{"AWS_EC2_METADATA_DISABLED": "true", **self.env}
                ),
            )
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        with marmot.Session(source, preload=False) as app:
            for statement in 2 * [*reversed(Kills.statements)]:
                app.sql(statement)
                time.sleep(0.6)
            rows = [tuple(row) for row in app.sql(COUNT)]
            time.sleep(2)
        process.terminate()
        process.wait()
        (history,) = self.command_json("history", f"{self.url}/its")
        self.assertEqual(history["state"], "litestream")
        self.assertGreater(history["files"], 3)
        for flags in ["-txid", "0000000000000002"], []:
            theirs = digest(self.litestream("its", *flags))
            self.command("restore", "-o", self.output(), f"{self.url}/its", *flags)
            self.assertEqual(digest(self.folder / "out.db"), theirs)
        cluster = self.cluster(1, start=False)
        shutil.copy(self.folder / "out.db", cluster[1].path())
        self.assertSees(cluster.start()[1], rows, COUNT)

    def test_from_its_directory(self):
        self.migrate()

    def test_from_its_bucket(self):
        self.use_s3()
        self.migrate()

    def test_it_restores_our_archive_by_time(self):
        for bucket in False, True:
            if bucket:
                self.use_s3()
            cluster = self.started(1)
            app, history = cluster.session(1), state(cluster[1])[0]["history"]
            app.sql(INSERT)
            self.archived(cluster[1])
            time.sleep(1.1)
            moment = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            time.sleep(1.1)
            app.sql(INSERT)
            self.archived(cluster[1])
            out = self.litestream(f"main/{history}", "-timestamp", moment)
            self.assertEqual(marmot.read_plain(out, COUNT), [(1,)])


class Speed(Long):
    alone = True

    def test_commit_rate(self):
        """Each measurement spans two intervals of the archive. They are shorter than
        the default, because a machine's speed drifts by far more than 5% in a minute."""
        self.use_s3()
        seconds, rounds = size("SECONDS", 2), size("ROUNDS", 75)
        flags = ["-archive-every", f"{seconds * 500}ms"]
        apps = [self.rows_cluster().session(1), self.started(flags=flags).session(1)]
        ratios = []
        for i in range(rounds):
            counts = [0, 0]
            for which in (0, 1) if i % 2 else (1, 0):
                done = apps[which].call("rows_until", tag="a", seconds=seconds)
                counts[which] = len(done["acknowledged"])
            ratios.append(counts[1] / counts[0])
            print(
                f"commits a second: {counts[0] // seconds} without the archive, "
                f"{counts[1] // seconds} with it"
            )
        print(f"median ratio {statistics.median(ratios):.3f}")
        self.assertGreaterEqual(statistics.median(ratios), 0.95)

    def measure(self, *words):
        """Seconds and peak megabytes. The wrapper keeps this process's own memory
        out of the peak."""
        wrapper = (
            "import os, resource, sys; status = os.spawnv(os.P_WAIT, sys.argv[1], sys.argv[1:]);"
            "print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss); sys.exit(status)"
        )
        began = time.monotonic()
        said = subprocess.check_output(
            [marmot.PYTHON, "-Sc", wrapper, *words],
            env=marmot.environment(
                False, **{"AWS_EC2_METADATA_DISABLED": "true", **self.env}
            ),
        )
        return time.monotonic() - began, int(said.split()[-1]) / 1000

    def test_restore(self):
        self.use_s3()
        mib = size("MIB", 1024)
        row = "randomblob(450) || printf('%.500c', 'x')"
        cluster = self.started(
            1, f"{ROWS}; {FILL.format(mib * 1024, row)}", timeout=900
        )
        app = cluster.session(1)
        for i in range(20):
            app.sql("UPDATE rows SET n = 0 WHERE rowid IN (?, ?)", i, i * mib * 50)
            self.archived(cluster[1])
        theirs = self.for_litestream(f"main/{state(cluster[1])[0]['history']}")
        cluster.close_sessions()
        cluster.stop()
        runs = collections.defaultdict(list)
        for _, (program, url) in itertools.product(
            range(3),
            [(marmot.MARMOT, f"{self.url}/main"), (tool("litestream"), theirs)],
        ):
            runs[program.name].append(
                self.measure(program, "restore", "-o", self.output(), url)
            )
            self.assertEqual(digest(self.folder / "out.db"), digest(cluster[1].path()))
        for name, results in runs.items():
            print(name, ", ".join(f"{s:.2f} s in {mb:.0f} MB" for s, mb in results))
        self.assertLessEqual(
            sorted(runs["marmot"])[1][0], sorted(runs["litestream"])[1][0]
        )
        self.assertLess(max(mb for _, mb in runs["marmot"]), 100)


class ManyDatabases(Long):
    alone = True  # Load from other tests causes elections, which add requests.

    def test_requests_when_idle_busy_and_after_a_failover(self):
        count, rate = size("DATABASES", 2000), size("RATE", 50)
        s3 = self.use_s3(relayed=True)
        patience = 60 + 20 * count / rate
        cluster = self.archiving(
            databases=(), flags=["-archive-every", 1, "-archive-rate", rate]
        )
        marmot.make_database(str(self.folder / "seed.db"), ROWS)
        for node in cluster.nodes:
            (node.folder / "data").mkdir()
        for i in range(count):
            shutil.copy(self.folder / "seed.db", cluster[1].path(f"data/{i}"))
        for node in cluster.nodes:
            node.start("-db-dir", node.folder / "data")

        def settle(nodes):
            def done():
                return all(
                    len(status["databases"]) == count
                    and status["archive"]["waiting"] == 0
                    and all(
                        d["archive"] and d["archive"]["txid"] is not None
                        for d in status["databases"]
                    )
                    for status in map(pane.status, nodes)
                )

            self.assertTrue(eventually(done, patience, every=1))

        def reads_no_files():
            s3.requests.clear()
            time.sleep(15)
            return not any(k == "GET" and ".ltx" in p for _, k, p in s3.requests)

        def write_all():
            script = (
                "import sqlite3, sys\n"
                f"for i in range({count}):\n"
                "    db = sqlite3.connect(f'{sys.argv[1]}/{i}.db', 60, isolation_level=None)\n"
                f"    db.execute({INSERT!r})\n"
                "    db.close()\n"
            )
            words = [marmot.PYTHON, "-c", script, cluster[3].folder / "data"]
            done = marmot.run(words, preload=True, timeout=patience)
            self.assertEqual(done.returncode, 0, done.stdout)

        for node in cluster.nodes:
            node.wait_ready(patience)
        settle(cluster.nodes)
        # A busy host can cause a failover, after which each newest file is read once.
        self.assertTrue(eventually(reads_no_files, 60), "the reads do not end")
        # Each node looks for other writers, with two reads in an interval, and
        # lists the timelines in one interval of 60.
        self.assertLessEqual(len(s3.requests), 3 * (2 * 16 + 3))
        for _, kind, path in s3.requests:
            self.assertRegex(f"{kind} {path}", "^(GET|LIST) .*index")

        for phase in "busy", "after a failover":
            write_all()
            settle([node for node in cluster.nodes if node.running()])
            files = [r for r in s3.requests if "%40" not in r[2]]
            kinds = collections.Counter(kind for _, kind, _ in files)
            puts = [at for at, kind, _ in files if kind == "PUT"]
            peak = max(
                sum(at <= t < at + 5 for t in puts[i : i + 10 * rate])
                for i, at in enumerate(puts)
            )
            print(f"{phase}: {dict(kinds)}, at most {peak / 5} uploads a second")
            self.assertEqual((kinds["LIST"], kinds["PUT"]), (0, count))
            self.assertLessEqual(peak, 5 * rate + 4)  # Four are under way at once.
            s3.requests.clear()
            cluster[1].kill()
        self.assertEqual(self.restored(COUNT, name=f"{count - 1}.db"), [(2,)])

        cluster.stop()
        s3.requests.clear()
        for node in cluster.nodes:
            node.start("-db-dir", node.folder / "data")
        for node in cluster.nodes:
            node.wait_ready(patience)
        settle(cluster.nodes)
        kinds = collections.Counter(kind for _, kind, _ in s3.requests)
        print(f"after a restart of all nodes: {dict(kinds)}")
        self.assertLessEqual(kinds["LIST"], 30)

        self.erase(cluster)
        for node in cluster.nodes:
            shutil.rmtree(node.folder / "data")
            (node.folder / "data").mkdir()
            node.start("-db-dir", node.folder / "data", "-archive-restore")
            node.wait_log("started node=")
        settle(cluster.nodes)
        for i in range(count):
            self.assertSees(cluster[1 + i % 3], [(2,)], COUNT, f"data/{i}")
