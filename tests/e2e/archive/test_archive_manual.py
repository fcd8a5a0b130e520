"""The commands of ARCHIVE.md, on a machine of their own, and the
configuration of BACKUPS.md."""

import hashlib
import http.server
import re
import threading

import manual
import marmot
from case import ROWS
from machine import MachineCase
from secret_files import put

from archive import FAST, ArchiveCase


class ArchiveManual(MachineCase):
    def test_from_the_first_backup_to_a_rehearsal(self):
        self.follow("ARCHIVE.md#an-example")
        self.follow("ARCHIVE.md#restore-a-whole-database")
        self.type("marmot verify -archive")
        self.follow("ARCHIVE.md#restore-all-databases")
        self.follow("ARCHIVE.md#rehearse-a-recovery")


class EmptyBucket(http.server.BaseHTTPRequestHandler):
    """Lists no objects, and records uploads. long_archive.py uses a real server."""

    protocol_version = "HTTP/1.1"

    def answer(self, status, body=b"", **headers):
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        if self.path in self.server.objects:
            self.answer(200, self.server.objects[self.path])
            return
        if "list-type" not in self.path:
            self.answer(404, b"<Error><Code>NoSuchKey</Code></Error>")
            return
        listing = b"<IsTruncated>false</IsTruncated>"
        self.answer(200, b"<ListBucketResult>%s</ListBucketResult>" % listing)

    def do_PUT(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.objects[self.path] = body
        self.server.uploads.append((self.path, self.headers["Authorization"]))
        self.answer(200, ETag=f'"{hashlib.md5(body).hexdigest()}"')

    def log_message(self, *_):
        pass


class Bucket(ArchiveCase):
    def replace(self, text, pattern, replacement):
        text, count = re.subn(pattern, replacement, text)
        self.assertEqual(count, 1, pattern)
        return text

    def test_the_key_file_and_the_configuration(self):
        """Only the endpoint and the path of the key file are replaced."""
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), EmptyBucket)
        server.uploads, server.objects = [], {}
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        (keys,) = manual.blocks("ini")["BACKUPS.md#turn-on-the-archive"]
        (config,) = manual.blocks("conf")["BACKUPS.md#turn-on-the-archive"]
        endpoint = f"http://127.0.0.1:{server.server_port}"
        keys = self.replace(keys, r"(?m)(?<=^AWS_ENDPOINT_URL=)https://\S+", endpoint)
        path = put(self.folder / "archive-keys", keys)
        config = self.replace(config, "/etc/marmot/archive-keys", path)

        node = self.cluster(1, start=False)[1]
        node.env = {"no_proxy": "*", "NO_PROXY": "*"}
        marmot.make_database(node.path(), ROWS)
        node.start("-config", put(self.folder / "marmot.conf", config), *FAST)
        node.wait_ready()
        self.archived(node)
        self.assertNotEqual(server.uploads, [])
        for path, authorization in server.uploads:
            self.assertRegex(path, r"^/backups/prod/(main/|%40(index|probe))")
            self.assertRegex(authorization, r"Credential=your-key-id/\d+/eu-west-1/s3/")
