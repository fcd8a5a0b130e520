"""What somebody does with three hosts, and what may happen to them."""

import pathlib
import socket
import tempfile
import time

import hosts
import marmot
from hosts import SHOP, eventually
from hosts_case import READY, SAME, Case, DnsCase, say

CLAIM = f"{hosts.DATABASES}/.marmot-claim"


class Afternoon(Case):
    def test_three_hosts(self):
        """The same file on all: ready in 3 s, a write from each; then a cut link,
        a lost disk and a new secret while programs write."""
        nodes = self.three()
        for node in nodes:
            node.start()
        numbers = self.wait_ready(nodes)
        self.assertEqual(sorted(numbers), [1, 2, 3])
        say("ready after " + ", ".join(f"{n.took:.2f} s" for n in nodes))
        last = max(nodes, key=lambda node: node.took)
        self.assertLess(last.took, 3, last.log())
        notes = self.load(nodes)
        self.cut_a_link(nodes, notes)
        self.lose_a_disk(nodes, notes)
        self.change_the_secret(nodes, notes)
        self.assertNothingLost(nodes, notes)

    def cut_a_link(self, nodes, notes):
        there = [notes["db1"], notes["db2"]]
        before = sum(map(self.acknowledged, there))
        nodes[2].link("down")
        time.sleep(10)
        during = sum(map(self.acknowledged, there)) - before
        nodes[2].link("up")
        healed = time.monotonic()
        self.assertGreater(during, 20)
        self.assertGrowth(notes.values())
        say(
            f"link of db3 cut for 10 s: the others wrote {during} rows, it wrote "
            f"again {time.monotonic() - healed:.1f} s after"
        )

    def lose_a_disk(self, nodes, notes):
        node = nodes[2]
        node.end_writer("db3")
        node.kill()
        node.wipe()
        before = sum(map(self.acknowledged, notes.values()))
        node.start()
        self.wait_ready([node])
        node.wait_log(r"\bready db=shop\b")
        took = node.took
        notes["db3-again"] = node.write_rows("db3-again")
        self.assertGrowth([notes[n] for n in ("db1", "db2", "db3-again")])
        peers = node.status()["peers"]
        self.assertEqual([p["role"] for p in peers], ["voter"] * 3, peers)
        wrote = sum(map(self.acknowledged, notes.values())) - before
        say(
            f"db3 back without its disk after {took:.1f} s, as node "
            f"{next(p['id'] for p in peers if p['self'])}; {wrote} rows meanwhile"
        )

    def change_the_secret(self, nodes, notes):
        """A second line, made the first, and the old one removed."""
        before = nodes[0].path("/etc/marmot/secret").read_text("utf-8").strip()
        fresh = nodes[0].marmot("secret").strip()
        for lines in [before, fresh], [fresh, before], [fresh]:
            read = {node: node.log().count("secrets_read") for node in nodes}
            for node in nodes:
                node.write("/etc/marmot/secret", "\n".join(lines) + "\n")
            for node, count in read.items():
                self.assertTrue(
                    eventually(
                        lambda n=node, c=count: n.log().count("secrets_read") > c
                    ),
                    node.log()[-2000:],
                )
            self.assertGrowth([notes[n] for n in ("db1", "db2", "db3-again")])
        # A link that is made now is made with the new one.
        nodes[1].stop()
        nodes[1].start()
        self.wait_ready(nodes[1:2])
        self.assertGrowth([notes[n] for n in ("db1", "db2", "db3-again")])
        self.assertEqual(
            {p["secured"] for p in nodes[1].status()["peers"] if not p["self"]}, {"psk"}
        )
        say("the secret changed while all wrote")


class Package(Case):
    def test_it_claims_its_directory_and_finds_its_libraries(self):
        node = self.lan().add(hosts.package, "node-id 1\nadvertise db1:8610\n")
        self.assertTrue(node.path(CLAIM).exists())
        write = ["marmot", "run", "--", "sqlite3", SHOP]
        early = node.run(*write, "CREATE TABLE t(a)", user="app", check=False)
        self.assertIn("database is locked", early.stdout)
        self.wait_ready([node.start()])
        node.run(*write, ".timeout 20000", "CREATE TABLE t(a)", user="app")
        node.wait_log(r"\bready db=shop\b")
        node.run("sqlite3", "/tmp/copy.db", "CREATE TABLE restored(a)", user="app")
        node.run("marmot", "restore", "shop.db", "/tmp/copy.db", user="app")
        self.assertEqual(node.run(*write, ".tables").stdout.strip(), "restored")


class Upgrade(Case):
    def test_by_packages(self):
        """One host after the other, while programs write on all."""
        nodes = self.three(first=hosts.old)
        for node in nodes:
            node.start()
        self.wait_ready(nodes)
        notes = self.load(nodes)
        for node in nodes:
            node.install(hosts.package)  # which restarts what runs
            self.assertEqual(node.stop(), 0)
            node.start()
            self.wait_ready([node])
            took = node.took
            self.assertGrowth(notes.values())
            say(
                f"{node.name} runs {node.marmot('version').strip()}, ready after "
                f"{took:.1f} s"
            )
        self.assertTrue(
            eventually(
                lambda: len({p["version"] for p in nodes[0].status()["peers"]}) == 1
            )
        )
        self.assertNothingLost(nodes, notes)


class Dns(DnsCase):
    def records(self, nodes):
        return [
            word
            for n in nodes
            for word in (
                f"--host-record={n.name}.test,{n.address}",
                f"--host-record=db.test,{n.address}",
                f"--srv-host=_marmot._tcp.test,{n.name}.test,8610",
            )
        ]

    def start_by_dns(self, nodes, config):
        for node in nodes:
            node.write(
                "/etc/marmot/marmot.conf",
                hosts.CONFIG + config + f"advertise {node.address}:8610\n",
            )
            node.start()

    def found_while_records_appear(self, kind):
        """However little each is told at first: who is asked learns who asks."""
        nodes = self.three()
        for node in nodes:
            self.serve(node, [])
        self.start_by_dns(nodes, f"peers {kind}\n")
        time.sleep(3)
        self.assertNotRegex("".join(n.log() for n in nodes), READY)
        for seen in range(1, 4):
            for node in nodes:
                self.serve(node, self.records(nodes[:seen]))
            time.sleep(3)
        self.assertEqual(sorted(self.wait_ready(nodes)), [1, 2, 3])
        said = {node.status()["node"]["cluster"] for node in nodes}
        self.assertEqual(len(said), 1, said)
        say(f"{kind}: one cluster of three")

    def test_addresses_that_appear_one_by_one(self):
        self.found_while_records_appear("db.test")

    def test_services_that_appear_one_by_one(self):
        self.found_while_records_appear("_marmot._tcp.test")

    def test_a_wrong_expect(self):
        nodes = self.three()
        for node in nodes:
            self.serve(node, self.records(nodes))
        self.start_by_dns(nodes[:2], "peers db.test\nexpect 3\n")
        self.start_by_dns(nodes[2:], "peers db.test\nexpect 2\n")
        said = nodes[0].wait_log(r"waiting why=\"(.*-expect 2, here it is 3.*)\"")
        say(said[1])
        self.assertNotRegex("".join(n.log() for n in nodes), READY)

    def test_two_clusters_behind_one_name(self):
        lan = self.lan()
        nodes = [lan.add(hosts.package) for _ in range(3)]
        for node in nodes[:2]:
            self.serve(node, self.records([node]))
        self.start_by_dns(nodes[:2], "peers db.test\nexpect 1\n")
        self.wait_ready(nodes[:2])
        self.serve(nodes[2], self.records(nodes[:2]))
        self.start_by_dns(nodes[2:], "peers db.test\n")
        said = nodes[2].wait_log(r"waiting why=\"(two clusters answer at .*)\"")
        say(said[1])
        self.assertNotRegex(nodes[2].log(), READY)


class Wire(Case):
    def capture(self, nodes, text):
        """All that goes to and from the first host while programs write it."""
        line = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
        self.addCleanup(line.close)
        line.setsockopt(socket.SOL_SOCKET, 33, 1 << 26)  # SO_RCVBUFFORCE
        line.bind((nodes[0].port, 0))
        line.settimeout(1)
        for node in nodes:
            for n in range(20):
                node.run(
                    "sqlite3",
                    "-cmd",
                    ".timeout 20000",
                    SHOP,
                    "CREATE TABLE IF NOT EXISTS words(word);"
                    f"INSERT INTO words VALUES('{text}-{node.name}-{n}')",
                    user="app",
                    LD_PRELOAD="libmarmot-preload.so",
                )
        caught, end = [], time.monotonic() + 3  # nodes are never silent
        while time.monotonic() < end:
            caught.append(line.recv(1 << 17))
        return b"".join(caught)

    def test_no_row_can_be_read(self):
        """With the secret none of it; without one it is there, so that the test
        sees what it looks for."""
        text = "Xq7vK2pZw9Lr"
        for readable in False, True:
            nodes = self.three()
            for node in nodes:
                if readable:
                    plain = hosts.CONFIG.replace("secret-file", "#secret-file")
                    node.write("/etc/marmot/marmot.conf", f"{plain}{SAME}insecure\n")
                node.start()
            self.wait_ready(nodes)
            caught = self.capture(nodes, text)
            found = caught.count(text.encode())
            say(
                f"{len(caught)} bytes caught {'without' if readable else 'with'} "
                f"a secret: the text of a row {found} times"
            )
            self.assertGreater(len(caught), 100000)
            self.assertEqual(found > 0, readable)
            self.doCleanups()


class Cost(Case):
    """Three clusters in memory, one of them with a secret. They take turns at every
    commit, so that whatever else the machine does meets all."""

    def test_a_secret_costs_little(self):
        """At most a third of a serial commit that waits for no disk, with all nodes
        on one machine."""
        memory = pathlib.Path(tempfile.mkdtemp(prefix="marmot-hosts-"))
        hosts.do("mount", "-t", "tmpfs", "-o", "size=2g", "cost", memory)
        self.addCleanup(memory.rmdir)
        self.addCleanup(hosts.do, "umount", "-l", memory)
        self.addCleanup(setattr, marmot, "FAST_FOLDER", marmot.FAST_FOLDER)
        marmot.FAST_FOLDER = memory
        secret = memory / "secret"
        secret.touch(0o600)
        secret.write_text(marmot.run([marmot.MARMOT, "secret"]).stdout, "utf-8")
        clusters = [
            marmot.Cluster(3, flags=flags)
            for flags in ([], ["-secret-file", secret], [])
        ]
        for cluster in clusters:
            self.addCleanup(cluster.close)
            cluster.start()
        commits = [marmot.PYTHON, hosts.ROOT / "tests/hosts/commits.py", 3000]
        paths = [cluster[1].path() for cluster in clusters]
        done = marmot.run([*commits, *paths], preload=True, timeout=300)
        plain, secured, again = map(int, done.stdout.split())
        say(f"a commit takes {plain} and {again} us, with a secret {secured} us")
        self.assertLess(secured, 1.33 * max(plain, again))
