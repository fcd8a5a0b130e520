"""The pane over HTTPS, with a certificate that is read again."""

import contextlib
import hashlib
import http.client
import json
import os
import ssl
import time
import unittest

import marmot
from case import ROWS, Case
from certificates import self_signed
from marmot import eventually
from secret_files import put, secret

import pane

NAMES = "subjectAltName=IP:127.0.0.1,DNS:localhost"


class Https(Case):
    def certify(self, folder):
        """A certificate that vouches for itself."""
        folder.mkdir(exist_ok=True)
        key, crt = folder / "pane.key", folder / "pane.crt.new"
        self_signed("pane", key, crt, "-addext", NAMES, "-days", 90)
        key.chmod(0o600)
        crt.rename(folder / "pane.crt")
        return folder / "pane.crt"

    def node(self):
        """With a secret for peers, and the folder for the pane alone."""
        cluster = self.cluster(1, start=False)
        marmot.make_database(cluster[1].path(), ROWS)
        self.crt = self.certify(cluster[1].folder / "tls")
        cluster.flags += [
            "-secret-file",
            put(cluster.folder / "secret", secret()),
            "-tls-dir",
            self.crt.parent,
        ]
        return cluster.start()[1]

    def connect(self, node):
        trusted = ssl.create_default_context(cafile=str(self.crt))
        connection = http.client.HTTPSConnection(
            "127.0.0.1", node.pane, timeout=20, context=trusted
        )
        self.addCleanup(connection.close)
        connection.connect()
        return connection

    def served(self, node):
        """What a new connection is shown, as a hash."""
        shown = ssl.get_server_certificate(("127.0.0.1", node.pane))
        return hashlib.sha256(ssl.PEM_cert_to_DER_cert(shown)).hexdigest()

    def polls(self, node):
        """Descriptors that wait for connections."""
        folder = f"/proc/{node.process.pid}/fd"
        found = 0
        for fd in os.listdir(folder):
            with contextlib.suppress(FileNotFoundError):
                found += "eventpoll" in os.readlink(f"{folder}/{fd}")
        return found

    def test_a_new_certificate_while_a_stream_goes_on(self):
        node = self.node()
        node.wait_log(r"pane https://")
        stream = self.connect(node)
        stream.request("GET", "/events")
        answer = stream.getresponse()

        def event():
            while not (line := answer.readline()).startswith(b"data: "):
                self.assertTrue(line, "the stream has ended")
            return json.loads(line[6:])

        position = event()["databases"][0]["position"]
        polls = self.polls(node)
        for _ in range(3):
            before = self.served(node)
            self.certify(self.crt.parent)
            self.assertTrue(eventually(lambda b=before: self.served(node) != b))
        with marmot.Session(node.path()) as session:
            session.sql("INSERT INTO rows VALUES('tls', 1)")
        while event()["databases"][0]["position"] == position:
            pass
        self.assertGreater(self.polls(node), polls)
        answer.close()
        stream.close()
        self.assertTrue(
            eventually(lambda: self.polls(node) == polls),
            "what served the old certificates is still there",
        )
        large = self.connect(node)  # larger than any buffer
        large.request("GET", "/access")
        key = pane.key_named_by(pane.Answer(large.getresponse()))
        large.request("GET", "/backup/main", headers=key)
        self.assertGreater(len(large.getresponse().read()), 4096)

    def test_a_bad_file_changes_nothing(self):
        node = self.node()
        before = self.served(node)
        (self.crt.parent / "pane.key").write_text("no key")
        node.wait_log(r"E secrets_kept .*pane\.key.*keeps using the previous files")
        self.assertEqual(self.served(node), before)
        self.certify(self.crt.parent)
        node.wait_log(r"secrets_read file=.*pane\.crt")
        self.assertNotEqual(self.served(node), before)
        (self.crt.parent / "pane.key").chmod(0o644)
        node.stop()
        node.start()
        self.assertEqual(node.wait_exit(), 1)
        self.assertRegex(node.log(), r"pane\.key is readable by other users.*chmod 600")

    def test_commands_ask_over_https(self):
        """With -ca; without, the certificate is not believed."""
        node = self.node()
        url = f"https://127.0.0.1:{node.pane}"
        done = marmot.run([marmot.MARMOT, "status", "-all", "-pane", url, "-ca", self.crt])
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertIn("node 1", done.stdout)
        done = marmot.run([marmot.MARMOT, "dashboard", "-pane", url, "-ca", self.crt])
        self.assertRegex(done.stdout, rf"^{url}/#key=[0-9a-f]{{64}}$")
        done = marmot.run(
            [marmot.MARMOT, "info", "-json", "-pane", url, "-ca", self.crt]
        )
        expires = json.loads(done.stdout)["tls"]["pane_expires"]
        self.assertAlmostEqual(expires, time.time() + 90 * 86400, delta=3600)
        done = marmot.run([marmot.MARMOT, "status", "-pane", url])
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn("-ca", done.stdout)
        done = pane.command("status", node=node)  # plain
        self.assertEqual(done.returncode, 1, done.stdout)


if __name__ == "__main__":
    unittest.main()
