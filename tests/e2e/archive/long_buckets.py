"""Roles and encryption with a real node and MinIO, which checks the signatures."""

import http.server
import json
import threading
import xml.etree.ElementTree as ET

import manual
import marmot
from secret_files import put

from archive import KEY_ID, SECRET, ArchiveCase, Minio

ROLES = "/latest/meta-data/iam/security-credentials/"


class InstanceService(http.server.BaseHTTPRequestHandler):
    """test_credentials.c checks the details of this protocol."""

    def answer(self):
        body = self.server.answers[self.command, self.path].encode()
        self.send_response_only(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_PUT = answer


def temporary_keys(s3):
    done = marmot.run(
        ["curl", "-sf", "--noproxy", "*", f"http://127.0.0.1:{s3.port}/"]
        + ["--aws-sigv4", "aws:amz:us-east-1:sts", "-u", f"{KEY_ID}:{SECRET}"]
        + ["-d", "Action=AssumeRole&Version=2011-06-15"]
    )
    fields = ET.fromstring(done.stdout).find(".//{*}Credentials")
    return {f.tag.split("}")[1].removeprefix("Session"): f.text for f in fields}


class Buckets(ArchiveCase):
    def round_trip(self, size, *flags):
        """Archives with the default interval and rate, and restores."""
        node = self.archiving(1, flags=flags)[1]
        marmot.make_database(
            node.path(), f"CREATE TABLE t AS SELECT randomblob({size}) v"
        )
        node.start().wait_ready()
        self.archived(node, timeout=120)
        self.assertEqual(self.restored("SELECT length(v) FROM t", *flags), [(size,)])
        self.assertNotRegex(node.log(), r"archive\w*_failed")
        node.kill()

    def check_encryption(self, size, marker, **settings):
        s3 = self.use_s3(Minio, https=True)
        self.env.update(settings)
        self.round_trip(size)
        objects = list(s3.bucket.rglob("xl.meta"))
        self.assertNotEqual(objects, [])
        self.assertEqual([o for o in objects if marker not in o.read_bytes()], [])

    def test_the_key_of_the_service(self):
        self.check_encryption(100, b"Encryption-S3-Sealed-Key", AWS_S3_SSE="AES256")

    def test_a_kms_key_in_a_multipart_upload(self):
        settings = {"AWS_S3_SSE": "aws:kms", "AWS_S3_SSE_KMS_KEY_ID": "test-key"}
        self.check_encryption(70_000_000, b"Encryption-Kms-Sealed-Key", **settings)

    def test_a_customer_key_in_a_multipart_upload(self):
        settings = {"AWS_S3_SSE_CUSTOMER_KEY": "E" * 43 + "="}
        self.check_encryption(70_000_000, b"Encryption-Sealed-Key", **settings)
        for wrong in None, "A" * 43 + "=":
            self.env["AWS_S3_SSE_CUSTOMER_KEY"] = wrong
            said = self.command(
                "restore", "-o", self.output(), f"{self.url}/main", status=1
            )
            self.assertIn("AWS_S3_SSE", said)

    def test_the_instance_role_of_the_manual(self):
        keys = temporary_keys(self.use_s3(Minio))
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), InstanceService)
        server.answers = {
            ("PUT", "/latest/api/token"): "token",
            ("GET", ROLES): "archiver",
            ("GET", ROLES + "archiver"): json.dumps(keys),
        }
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        # The file that asks for the role also redirects the service to the mock.
        (text,) = manual.blocks("ini")["BUCKETS.md#instance-role"]
        text += (
            f"AWS_EC2_METADATA_SERVICE_ENDPOINT=http://127.0.0.1:{server.server_port}\n"
        )
        self.env.update(AWS_SECRET_ACCESS_KEY=None, AWS_EC2_METADATA_DISABLED=None)
        self.round_trip(100, "-archive-keys", put(self.folder / "keys", text))
