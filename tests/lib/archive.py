"""What the tests of the archive share: its commands, and S3 on loopback."""

import functools
import hashlib
import http.client
import http.server
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time
import urllib.parse

import marmot
from case import Case
from certificates import self_signed
from marmot import eventually

import pane

KEY_ID, SECRET = "test-key-id", "test-secret-4f1d"
FAST = ["-archive-every", "100ms", "-archive-rate", "200"]

# No test may inherit the credentials, endpoint or proxy of its machine.
for _name in [*os.environ]:
    if _name.startswith(("AWS_", "LITESTREAM_", "RCLONE_")):
        del os.environ[_name]


def digest(path):
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def state(node, name="main"):
    """The `archive` object of a database in /status, and the database's txid."""
    for database in pane.status(node)["databases"]:
        if database["name"] == name and database["position"]:
            return database["archive"], int(database["position"].split(":")[0])
    return None, None


class ArchiveCase(Case):
    """`url` is the archive, and `env` is what its users need."""

    def setUp(self):
        self.folder = pathlib.Path(
            tempfile.mkdtemp(prefix="marmot-archive-", dir=marmot.FAST_FOLDER)
        )
        self.addCleanup(shutil.rmtree, self.folder, ignore_errors=True)
        self.url, self.env = str(self.folder / "archive"), {}

    def use_s3(self, server=None, **options):
        s3 = (server or S3)(self.folder / "s3", **options)
        self.addCleanup(s3.close)
        self.url, self.env = "s3://bucket/my prod+1", s3.environment()
        return s3

    def archiving(self, n=3, flags=FAST, **options):
        """A cluster with -archive that has not started."""
        cluster = self.cluster(
            n, start=False, flags=["-archive", self.url, *flags], **options
        )
        for node in cluster.nodes:
            node.env = self.env
        return cluster

    def command(self, *words, status=0, node=None, timeout=120):
        done = pane.command(*words, node=node, env=self.env, timeout=timeout)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def prepare_archive(self):
        """A node that restores from the archive needs this at its first deployment."""
        return self.command("create-archive", self.url)

    def command_json(self, *words, **options):
        lines = self.command(*words, "-json", **options).splitlines()
        return json.loads("".join(x for x in lines if not x.startswith("marmot: ")))

    def archived(self, node, name="main", timeout=marmot.DEADLINE):
        """Waits until the archive has all that the node knows. Returns the txid."""

        def caught_up():
            archive, txid = state(node, name)
            return archive and archive["txid"] == txid and [txid]

        reached = eventually(caught_up, timeout)
        self.assertTrue(reached, f"{name} is not archived: {state(node, name)}")
        return reached[0]

    def output(self):
        """The path for a restored file, where nothing exists."""
        for path in self.folder.glob("out.db*"):
            path.unlink()
        return self.folder / "out.db"

    def restored(self, statement, *flags, name="main"):
        out = self.output()
        self.command("restore", "-o", out, f"{self.url}/{name}", *flags)
        return marmot.read_plain(out, statement)

    def refused(self, name="main"):
        """The message of a restore that needs a choice."""
        url = f"{self.url}/{name}"
        said = self.command("restore", "-o", self.output(), url, status=1)
        self.assertIn("is ambiguous", said)
        return said

    def timeline(self, node):
        """The id of the timeline that the node last wrote to or read."""
        return (node.raft / "archive.position").read_text().split()[1].zfill(16)

    def records(self):
        return sorted(pathlib.Path(self.url).glob("@index/*/*.json"))

    def erase(self, cluster):
        cluster.close_sessions()
        for node in cluster.nodes:
            node.kill()
        for node in cluster.nodes:
            node.wipe()


def values(path):
    return tuple(v for (v,) in marmot.read_plain(path, "SELECT v FROM t"))


class SiteCase(ArchiveCase):
    """Clusters with -db-dir, whose databases have one table of values."""

    def site(self, n, *flags, start=True, archives=True):
        archiving = ["-archive", self.url, *FAST] if archives else []
        flags = ["-shards", 1, *archiving, *flags]
        cluster = self.cluster(n, start=False, databases=(), flags=flags)
        for node in cluster.nodes:
            node.env = self.env
        return self.start_site(cluster) if start else cluster

    def start_site(self, cluster):
        for node in cluster.nodes:
            (node.folder / "data").mkdir(exist_ok=True)
            node.start("-db-dir", node.folder / "data")
        for node in cluster.nodes:
            node.wait_ready()
        return cluster

    def clone(self, cluster):
        """A disk snapshot of a running cluster of one. It has not started."""
        clone = self.cluster(1, start=False, databases=(), flags=cluster.flags)
        node = cluster[1]
        node.process.send_signal(signal.SIGSTOP)
        marmot.run(["cp", "-a", node.raft, node.folder / "data", clone[1].folder])
        node.process.send_signal(signal.SIGCONT)
        # On another host, the recorded paths would lead to the copies.
        for record in clone[1].raft.iterdir():
            if record.is_file() and not record.name.startswith("store."):
                text = record.read_bytes()
                record.write_bytes(
                    text.replace(bytes(node.folder), bytes(clone[1].folder))
                )
        clone[1].env = self.env
        return clone

    def add(self, node, file, value):
        script = (
            "BEGIN IMMEDIATE; CREATE TABLE IF NOT EXISTS t(v);"
            f"INSERT INTO t VALUES('{value}'); COMMIT"
        )
        done = marmot.cli(node.folder / "data" / file, script, timeout_ms=30000)
        self.assertEqual(done.returncode, 0, done.stdout)

    def assert_values(self, node, file, expected):
        name = "data/" + file.removesuffix(".db")
        self.assertSees(node, [(v,) for v in expected], "SELECT v FROM t", name)

    def flush(self, node, name):
        """Has the node archive the database at once. Returns the txid."""

        def done():
            answer = pane.ask(node, f"/archive/{name}", "POST")
            return answer.status == 202 and answer.json()["done"]

        self.assertTrue(eventually(done, every=0.02), f"{name} is not archived")
        return self.archived(node, name)

    def wait_ended(self, name, history):
        def ended():
            return not any(
                (h["database"], h["history"]) == (name, history)
                and h["state"] in ("current", "ambiguous")
                for h in self.command_json("history", self.url)
            )

        self.assertTrue(eventually(ended), f"{name}/{history} has not ended")


@functools.cache
def tool(name):
    script = marmot.ROOT / "scripts/get/archive-tool"
    return pathlib.Path(subprocess.check_output([script, name], text=True).strip())


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Relay(http.server.BaseHTTPRequestHandler):
    """Passes a request on unchanged, so that its signature still holds."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def relay(self):
        s3 = self.server.s3
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        query = urllib.parse.urlsplit(self.path).query
        kind = "LIST" if "list-type" in query else self.command
        s3.requests.append((time.monotonic(), kind, self.path))
        fault = s3.fault(kind, self.path)
        if isinstance(fault, tuple):
            status, answer, headers = *fault, []
        else:
            upstream = http.client.HTTPConnection("127.0.0.1", s3.port, timeout=120)
            sent = {k: v for k, v in self.headers.items() if k != "Expect"}
            upstream.request(self.command, self.path, body, sent)
            response = upstream.getresponse()
            status, answer = response.status, response.read()
            headers = response.getheaders()
            upstream.close()
        self.send_response_only(status)
        for name, value in headers:
            if name.lower() not in ("content-length", "transfer-encoding"):
                self.send_header(name, value)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.close_connection = fault == "cut"
        self.wfile.write(answer[: len(answer) // 2] if fault == "cut" else answer)

    do_GET = do_PUT = do_POST = do_DELETE = relay


class RelayServer(http.server.ThreadingHTTPServer):
    request_queue_size = 64

    def handle_error(self, *_):
        """Nodes are killed in the middle of requests."""


class S3:
    """`rclone serve s3` with one bucket. With `relayed`, requests pass through a
    relay that lists them in `requests` and asks `fault(kind, path)` for None, for
    "cut", or for a (status, body) to answer with."""

    def __init__(self, folder, relayed=False, https=False):
        self.folder, self.bucket = folder, folder / "data/bucket"
        self.bucket.mkdir(parents=True)
        self.port, self.relay, self.https = marmot.free_port(), None, https
        self.requests, self.fault = [], lambda kind, path: None
        self.certificate, self.key = folder / "tls.crt", folder / "tls.key"
        if https:
            names = "subjectAltName=IP:127.0.0.1"
            self_signed("test", self.key, self.certificate, "-addext", names)
        self.start()
        if relayed:
            self.relay = RelayServer(("127.0.0.1", marmot.free_port()), Relay)
            self.relay.s3 = self
            threading.Thread(target=self.relay.serve_forever, daemon=True).start()

    def start(self):
        tls = ["--cert", self.certificate, "--key", self.key] if self.https else []
        with open(self.folder / "log", "a") as log:
            self.process = marmot.spawn_cheaply(
                [tool("rclone"), "serve", "s3", self.bucket.parent, *tls]
                + ["--addr", f"127.0.0.1:{self.port}", "--config", "/dev/null"]
                + ["--auth-key", f"{KEY_ID},{SECRET}", "--etag-hash", "MD5"]
                + ["--cache-dir", self.folder / "cache"],
                stdout=log,
                stderr=log,
                env={"AWS_EC2_METADATA_DISABLED": "true", "HOME": str(self.folder)},
            )
        if not eventually(lambda: is_listening(self.port)):
            raise AssertionError((self.folder / "log").read_text())

    def stop(self):
        self.process.kill()
        self.process.wait()

    def close(self):
        if self.relay is not None:
            self.relay.shutdown()
            self.relay.server_close()
        self.stop()

    def environment(self):
        port = self.port if self.relay is None else self.relay.server_port
        return {
            "AWS_ENDPOINT_URL": f"http{'s' * self.https}://127.0.0.1:{port}",
            "AWS_ACCESS_KEY_ID": KEY_ID,
            "AWS_SECRET_ACCESS_KEY": SECRET,
            "AWS_REGION": "us-east-1",
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_CA_BUNDLE": self.certificate if self.https else None,
            "no_proxy": "*",
            "NO_PROXY": "*",
        }


class Minio(S3):
    """MinIO, whose bucket has Object Lock and also answers as bucket.localhost.
    It neither looks for updates nor reports to its makers."""

    LOCK = (
        "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>"
        "<DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention>"
        "</Rule></ObjectLockConfiguration>"
    )

    def start(self):
        self.bucket = self.folder / "drive/bucket"  # Each object is a directory.
        if self.https:
            certificates = self.folder / ".minio/certs"
            certificates.mkdir(parents=True, exist_ok=True)
            shutil.copy(self.certificate, certificates / "public.crt")
            shutil.copy(self.key, certificates / "private.key")
        with open(self.folder / "log", "a") as log:
            self.process = marmot.spawn_cheaply(
                [tool("minio"), "server", "--quiet", self.folder / "drive"]
                + ["--address", f"127.0.0.1:{self.port}"],
                stdout=log,
                stderr=log,
                env={
                    "HOME": str(self.folder),
                    "AWS_EC2_METADATA_DISABLED": "true",
                    "MINIO_ROOT_USER": KEY_ID,
                    "MINIO_ROOT_PASSWORD": SECRET,
                    "MINIO_DOMAIN": "localhost",
                    "MINIO_KMS_SECRET_KEY": f"test-key:{'A' * 43}=",
                    "MINIO_BROWSER": "off",
                    "MINIO_UPDATE": "off",
                    "MINIO_CALLHOME_ENABLE": "off",
                },
            )
        locking = "x-amz-bucket-object-lock-enabled: true"
        if not (
            eventually(lambda: self.put("bucket", "", "-H", locking), every=0.3)
            and self.put("bucket?object-lock=", self.LOCK)
        ):
            self.stop()
            raise AssertionError((self.folder / "log").read_text())

    def put(self, path, body, *flags):
        sha256 = hashlib.sha256(body.encode()).hexdigest()
        done = marmot.run(
            ["curl", "-sf", "--noproxy", "*", "-X", "PUT", "-d", body, *flags]
            + ["--aws-sigv4", "aws:amz:us-east-1:s3", "-u", f"{KEY_ID}:{SECRET}"]
            + ["-H", f"x-amz-content-sha256: {sha256}", "-H", "Content-Type: text/xml"]
            + (["--cacert", self.certificate] if self.https else [])
            + [f"http{'s' * self.https}://127.0.0.1:{self.port}/{path}"]
        )
        return done.returncode == 0
