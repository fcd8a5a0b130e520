"""Peers that prove who they are: secrets, certificates, and the way there
while the cluster writes."""

import socket
import time
import unittest

import marmot
from case import ROWS
from certificates import NEW_KEY, openssl, self_signed
from marmot import eventually
from members import FEW, MemberCase
from secret_files import put, secret

import pane

LOOK = 2.5  # seconds in which a running node has seen new files
OPENSSL_POLICY = "openssl_conf = a\n[a]\nssl_conf = b\n[b]\nsystem_default = c\n[c]\n"


class SecureCase(MemberCase):
    def prepare(self, n=3):
        """A cluster that has not been started, with the table `rows`."""
        cluster = self.cluster(n, start=False, flags=FEW)
        marmot.make_database(cluster[1].path(), ROWS)
        return cluster

    def secured(self, node):
        """How the links of this node are protected."""
        return {p["secured"] for p in pane.status(node)["peers"] if not p["self"]}

    def assertSecured(self, cluster, how):
        for node in cluster.nodes:
            self.assertTrue(
                eventually(lambda node=node: self.secured(node) == {how}),
                f"node {node.id}: {self.secured(node)}, not {how}",
            )


class Secret(SecureCase):
    def test_who_has_the_secret_is_a_peer_and_nobody_else(self):
        cluster = self.prepare()
        path = put(cluster.folder / "secret", secret())
        cluster.flags += ["-secret-file", path]
        cluster.start()
        self.assertSecured(cluster, "psk")
        self.writes(cluster.session(2), "INSERT INTO rows VALUES('a', 1)")
        node = self.join(cluster, 4).wait_ready()
        self.assertSees(node, [("a", 1)], "SELECT * FROM rows")
        self.assertSecured(cluster, "psk")

        other = put(cluster.folder / "other", secret())
        stranger = cluster.add(5, [cluster[1]])
        cluster.flags[-1] = other
        stranger.start()
        stranger.wait_log(r"joining .*another secret")
        cluster.flags[-2:] = []
        plain = cluster.add(6, [cluster[1]]).start()
        plain.wait_log(r"joining .*-secret-file")
        self.assertNotIn("ready", stranger.log() + plain.log())

    def test_the_hosts_openssl_settings_may_differ(self):
        cluster = self.prepare()
        cluster.flags += ["-secret-file", put(cluster.folder / "secret", secret())]
        policies = "Groups = secp384r1", "MaxProtocol = TLSv1.2", "Protocol = -TLSv1.3"
        for node, policy in zip(cluster.nodes, policies, strict=True):
            settings = node.folder / "openssl.cnf"
            settings.write_text(OPENSSL_POLICY + policy, "ascii")
            node.env = {"OPENSSL_CONF": settings}
        cluster.start()
        self.assertSecured(cluster, "psk")

    def test_garbage_gets_nothing(self):
        cluster = self.prepare(1)
        cluster.flags += ["-secret-file", put(cluster.folder / "secret", secret())]
        cluster.start()
        for sent in b"\0" * 100, b"GET / HTTP/1.0\r\n\r\n", b"\x16\x03\x01" * 50:
            with socket.create_connection(
                ("127.0.0.1", cluster[1].port), timeout=10
            ) as line:
                line.sendall(sent)
                line.shutdown(socket.SHUT_WR)
                answer = b""
                while got := line.recv(4096):
                    answer += got
            self.assertLess(len(answer), 10)
        self.writes(cluster.session(1), "INSERT INTO rows VALUES('a', 1)")

    def test_a_new_secret_under_load_without_a_stop(self):
        cluster = self.prepare()
        old, new = secret(), secret()
        paths = [put(cluster.folder / f"secret{n.id}", old) for n in cluster.nodes]
        for node, path in zip(cluster.nodes, paths):
            node.start("-secret-file", path)
        for node in cluster.nodes:
            node.wait_ready()
        writer = self.writer(cluster, cluster[2], "w", 4 * LOOK)
        for lines in (old, new), (new, old), (new,):
            for path in paths:
                put(path, *lines)
            time.sleep(LOOK)
        self.assertWrote(cluster, writer, longest=2)
        for node in cluster.nodes:
            self.assertNotIn("peer_down", node.log())
        cluster[3].kill()
        cluster[3].start("-secret-file", paths[2]).wait_ready()
        self.assertSecured(cluster, "psk")

    def test_a_node_with_an_optional_secret_joins_a_plain_cluster(self):
        cluster = self.prepare(1)
        cluster.start()
        path = put(cluster.folder / "secret", secret())
        cluster.flags += ["-secret-file", path, "-insecure"]
        self.join(cluster, 2).wait_ready()

    @marmot.expensive
    def test_from_plain_to_a_secret_while_it_runs(self):
        """Each node is restarted twice: with both, then with the secret."""
        cluster = self.prepare()
        cluster.start()
        path = put(cluster.folder / "secret", secret())
        writer = self.writer(cluster, cluster[1], "w", 1)
        self.assertSecured(cluster, "no")
        rows = self.end_writer(writer)
        for flags, how in (
            (["-secret-file", path, "-insecure"], None),
            (["-secret-file", path], "psk"),
        ):
            cluster.flags = [*FEW, *flags]
            for node in cluster.nodes:
                cluster.close_sessions()
                other = cluster[node.id % 3 + 1]
                writer = self.writer(cluster, other, f"{how}{node.id}", 3)
                self.assertEqual(node.stop(), 0)
                node.start().wait_ready()
                self.assertWrote(cluster, writer)
            if how is not None:
                self.assertSecured(cluster, how)
        self.assertSees(cluster[3], rows, "SELECT n FROM rows WHERE tag='w' ORDER BY n")


class Certificate(SecureCase):
    def authority(self, folder):
        folder.mkdir(exist_ok=True)
        self_signed("ca", folder / "ca.key", folder / "ca.crt", "-days", 100)
        return folder

    def certify(self, authority, folder):
        """node.crt, node.key and ca.crt, as an operator makes them."""
        folder.mkdir(exist_ok=True)
        openssl(
            "req",
            *NEW_KEY,
            "-subj",
            "/CN=node",
            "-keyout",
            folder / "node.key",
            "-out",
            folder / "csr",
        )
        openssl(
            "x509",
            "-req",
            "-in",
            folder / "csr",
            "-days",
            90,
            "-CA",
            authority / "ca.crt",
            "-CAkey",
            authority / "ca.key",
            "-CAcreateserial",
            "-out",
            folder / "node.crt",
        )
        (folder / "node.key").chmod(0o600)
        (folder / "ca.crt").write_bytes((authority / "ca.crt").read_bytes())
        return folder

    def test_certificates_of_one_authority(self):
        cluster = self.prepare()
        ca = self.authority(cluster.folder / "ca")
        for node in cluster.nodes:
            node.start("-tls-dir", self.certify(ca, node.folder / "tls"))
        for node in cluster.nodes:
            node.wait_ready()
        self.assertSecured(cluster, "certificate")
        self.writes(cluster.session(3), "INSERT INTO rows VALUES('a', 1)")

        foreign = self.authority(cluster.folder / "foreign")
        stranger = cluster.add(4, [cluster[1]])
        stranger.start("-tls-dir", self.certify(foreign, stranger.folder / "t"))
        stranger.wait_log(r"joining .*certificate")
        self.assertNotIn("ready", stranger.log())

    def intermediate(self, root, folder, days):
        folder.mkdir()
        openssl(
            *("req", "-x509", "-newkey", "ec", "-nodes"),
            *("-pkeyopt", "ec_paramgen_curve:P-256"),
            *("-days", days, "-subj", f"/CN={folder.name}"),
            *("-CA", root / "ca.crt", "-CAkey", root / "ca.key"),
            *("-addext", "basicConstraints=critical,CA:TRUE"),
            *("-keyout", folder / "ca.key", "-out", folder / "ca.crt"),
        )
        return folder

    def test_an_intermediate_ca_is_accepted_and_its_expiry_counts(self):
        """Its sibling under the same root is not trusted."""
        cluster = self.prepare(2)
        root = self.authority(cluster.folder / "root")
        ca = self.intermediate(root, cluster.folder / "ours", days=2)
        for node in cluster.nodes:
            node.start("-tls-dir", self.certify(ca, node.folder / "tls"))
        for node in cluster.nodes:
            node.wait_ready()
        self.assertSecured(cluster, "certificate")
        cluster[1].wait_log(r"certificate_ends .*days=[12] ")

        sibling = self.intermediate(root, cluster.folder / "theirs", days=90)
        stranger = cluster.add(4, [cluster[1]])
        stranger.start("-tls-dir", self.certify(sibling, stranger.folder / "t"))
        stranger.wait_log(r"joining .*certificate")
        self.assertNotIn("ready", stranger.log())


if __name__ == "__main__":
    unittest.main()
