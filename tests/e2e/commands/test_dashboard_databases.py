"""The dashboard of a cluster with 200 databases, in a real browser.

The tests share one cluster. A test that stops a node starts it again."""

import json
import os
import signal

import marmot
import tenants
from dashboard import DESKTOP, PHONE, DashboardCase

import pane

ACME, CUSTOMERS = "acme corp/Orders 2026", "\u9867\u5ba2\u30c7\u30fc\u30bf"
LONG = "\u9867" * 43  # Its name is hashed.
TENANTS = [f"t{k}.db" for k in range(197)]
SORTED = [f"{ACME}.db", *TENANTS, f"{CUSTOMERS}.db", f"{LONG}.db"]
LABELS = "[...at('databases').querySelectorAll('b')].map(b => b.textContent)"
FILLED = "CREATE TABLE t(a); INSERT INTO t VALUES(randomblob(30000))"


def row(name):
    return f"at('databases').querySelector('tr[data-key=\"{name}\"]')"


class ManyDatabases(DashboardCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.hosts = tenants.cluster(3)
        cls.addClassCleanup(cls.hosts.close)
        tenants.make_files(cls.hosts[1], len(TENANTS))
        (tenants.folder(cls.hosts[1]) / ACME).parent.mkdir()
        for name in ACME, CUSTOMERS, LONG:
            marmot.make_database(tenants.path(cls.hosts[1], name), FILLED)
        cls.hosts.start(timeout=120)

    def setUp(self):
        def is_settled(node):
            status = pane.ask(node, "/status?limit=200").json()
            whole = [c["state"] == "ready" for d in status["databases"] for c in d["copies"]]
            return status["overview"]["verdict"]["text"] == "3 nodes, 200 databases" and whole == [True] * 600

        for node in self.hosts.nodes:
            if not node.running():
                node.start().wait_ready(120)
        for node in self.hosts.nodes:
            self.assertTrue(marmot.eventually(lambda n=node: is_settled(n), 120, 0.5), pane.status(node)["health"])
        self.node = self.hosts[1]

    def dashboard(self):
        return self.open(self.node, size=DESKTOP)

    def database(self, label):
        return next(d for d in pane.status(self.node)["databases"] if d["label"] == label)

    def marmot(self, *words):
        done = pane.command(*words, node=self.node)
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout

    def search(self, page, text, found):
        page.click("#search")
        page.value("at('search').select()")
        page.call("Input.insertText", text=text)
        self.assertBecomes(lambda: page.value(LABELS), found)

    def test_the_rows_are_sorted_and_paged(self):
        page = self.dashboard()
        for first in range(0, 200, 50):
            self.assertShows(page, "totals", f"Showing {first + 1}\u2013{first + 50} of 200")
            self.assertEqual(page.value(LABELS), SORTED[first:first + 50])
            page.click("#next")
        self.assertEqual(page.value("[at('next').ariaDisabled, document.activeElement.id]"), ["true", "next"])
        page.click("#previous")
        self.assertShows(page, "totals", "Showing 101\u2013150 of 200")
        self.search(page, "T19", ["t19.db", *TENANTS[190:]])
        self.assertTrue(page.value("at('pages').hidden"))
        for query, expected in (("limit=3&offset=7", SORTED[7:10]), ("offset=198", SORTED[198:]),
                                ("limit=2&offset=1&match=t19", TENANTS[190:192]), ("limit=5&offset=4294967295", [])):
            self.assertEqual([d["label"] for d in pane.ask(self.node, f"/status?{query}").json()["databases"]], expected)
        for query in "offset=-1", "match=" + "x" * 1024:
            self.assertEqual(pane.ask(self.node, f"/status?{query}").status, 400)

    def test_a_database_s_leader_is_moved_from_its_row(self):
        page, shard = self.dashboard(), self.database("t3.db")["shard"]
        to = pane.placed_leaders(self.node)[shard] % 3 + 1
        self.addCleanup(self.marmot, "shuffle")
        self.choose(page, "t3.db", "Move leader")
        self.assertShows(page, "question", f"It is in shard {shard} with ")
        page.click(f"#choices [value='{to}']")
        self.assertResult(page, "good", rf"^The leader of t3\.db is node {to}\.$")
        self.assertEqual(pane.leaders(self.node)[shard], to)
        self.assertTrue(page.wait(f"{row('t3.db')}.innerText.includes('node {to}\\t{shard}\\t')"))
        self.assertShows(page, "groups", "moved manually")
        self.assertRegex(self.marmot("list", "t3.db"), rf"SHARD +PATH\nt3\.db +ready .*B +{shard} +/")

    def test_a_database_with_blocked_writers_is_counted_and_listed_first(self):
        page = self.dashboard()
        holder = marmot.Session(tenants.path(self.hosts[2], CUSTOMERS))
        waiter = marmot.Session(tenants.path(self.node, CUSTOMERS), busy_ms=90000)
        for session in waiter, holder:
            self.addCleanup(session.kill)
        holder.sql("BEGIN IMMEDIATE")
        waiter.send("sql", sql="INSERT INTO t VALUES(1)", parameters=())

        def is_first():
            holder.sql("SELECT length(randomblob(1000000))")  # An idle transaction would lose the lock.
            return page.value(LABELS)[0] == f"{CUSTOMERS}.db"

        self.assertTrue(marmot.eventually(is_first, 60, 0.3))
        self.assertShows(page, "totals", "0 unhealthy, 1 degraded")
        self.assertEqual(page.value("at('databases').querySelector('.dot.warn').textContent"), "writers blocked")
        self.assertNotIn("copy-missing", page.value("status.health.conditions.map(c => c.name)"))
        self.assertShows(page, "findings", f"database {CUSTOMERS}.db")
        self.assertNotIn("-marmot", self.marmot("status"))
        self.screenshot(page, "blocked")
        holder.sql("ROLLBACK")
        waiter.receive()
        self.assertBecomes(lambda: page.value(LABELS), SORTED[:50])

    def test_a_database_that_another_host_cannot_host_is_a_problem(self):
        page, obstacle = self.dashboard(), tenants.folder(self.hosts[3]) / "zeta.db"
        (obstacle / "in the way").mkdir(parents=True)
        self.addCleanup(self.marmot, "drop", "-yes", "zeta.db")
        with marmot.Session(tenants.path(self.node, "zeta")) as session:
            self.writes(session, "CREATE TABLE t(a)")
        self.assertShows(page, "databases", "3: refused")
        self.assertShows(page, "health", "degraded: 1 database has a missing")
        self.assertEqual(page.value(LABELS)[0], "zeta.db")
        self.assertTrue(page.wait(f"[...{row('zeta.db')}.querySelectorAll('.warn')].some(e => e.textContent === '2 of 3')"))
        self.screenshot(page, "not-hosted")
        (obstacle / "in the way").rmdir()
        obstacle.rmdir()
        self.assertShows(page, "health", "healthy: 3 nodes, 201 databases")

    def test_the_list_stays_in_place_when_a_node_dies(self):
        page = self.dashboard()
        page.value("window.menu = document.querySelector('[data-key=\"act-t30.db\"]'); menu.focus()")
        top = page.value("menu.getBoundingClientRect().top")
        self.assertGreater(page.value("scrollY"), 0)
        self.hosts[3].kill()
        self.assertShows(page, "totals", "200 degraded")
        self.assertShows(page, "findings", "is not connected")
        self.assertEqual(page.value(LABELS), SORTED[:50])
        self.assertTrue(page.value("document.activeElement === menu"))
        self.assertAlmostEqual(page.value("menu.getBoundingClientRect().top"), top, delta=2)

    def test_leaders_that_were_balanced_without_a_host_are_not_moved_manually(self):
        page = self.dashboard()
        self.hosts[3].kill()
        self.assertBecomes(lambda: set(pane.leaders(self.node).values()), {1, 2})
        page.click("#shuffle")
        self.assertResult(page, "good", "^The leaders are balanced")
        self.assertTrue(page.wait("status.groups.every(g => g.preferred !== 3)"))
        self.assertNotIn("manually", page.value("at('groups').innerText") + self.marmot("status", "-all"))

    def test_a_selected_remedy_survives_the_running_times_beside_it(self):
        page, remedy = self.dashboard(), "Check the network first"
        for number in 2, 3:
            self.hosts[number].kill()
        self.assertShows(page, "findings", remedy)
        page.value(f"""window.text = at('findings').querySelector('span').firstChild;
            getSelection().setBaseAndExtent(text, text.data.indexOf('{remedy}'), text, text.length)""")
        selected = page.value("getSelection().toString()")
        self.assertTrue(selected.startswith(remedy), selected)
        for _ in range(2):
            self.assertTrue(page.wait(f"text.data !== {json.dumps(page.value('text.data'))}"))
        self.assertEqual(page.value("getSelection().toString()"), selected)

    def test_the_focus_returns_after_the_node_was_frozen(self):
        page = self.dashboard()
        page.value("at('attach').focus()")
        self.node.process.send_signal(signal.SIGSTOP)
        self.addCleanup(self.node.process.send_signal, signal.SIGCONT)
        self.assertShows(page, "live", "No connection")
        self.assertTrue(page.wait("document.activeElement === document.body"))
        self.node.process.send_signal(signal.SIGCONT)
        self.assertLive(page)
        self.assertEqual(page.value("document.activeElement.id"), "attach")

    def test_a_search_finds_any_part_of_a_path(self):
        page = self.dashboard()
        for text, label in ("acme corp", ACME), (LONG, LONG), ("corp/orders 2", ACME):
            self.search(page, text, [f"{label}.db"])
        self.assertIn(f"/{ACME}.db", self.marmot("list", "acme corp"))
        self.search(page, "\u5ba2" * 128, [])
        self.assertEqual(page.value("at('live').textContent"), "live")

    def test_the_page_shows_a_path_instead_of_an_escaped_name(self):
        page, downloads = self.dashboard(), self.hosts.folder / "downloads"
        page.call("Page.setDownloadBehavior", behavior="allow", downloadPath=str(downloads))
        for label, file in (f"{CUSTOMERS}.db", f"{CUSTOMERS}.db"), (f"{ACME}.db", "acme corp_Orders 2026.db"):
            name = self.database(label)["name"]
            self.assertRegex(name, "^[-.\\w]+-marmot$")
            self.search(page, label, [label])
            self.choose(page, name, "Back up")
            self.assertEqual(page.value("at('title').textContent"), label)
            self.assertResult(page, "good", f"^Downloaded {file}, ")
            self.assertBecomes((downloads / file).exists, True)
            self.choose(page, name, "Drop")
            self.assertShows(page, "title", f"Drop {label} on all nodes?")
            self.assertNotIn("-marmot", page.value("document.body.innerText"))
            page.click("#choices [type=button]")
        phone = self.open(self.node, size=PHONE)
        self.assertLessEqual(phone.value("document.documentElement.scrollWidth"), PHONE[0])
        self.screenshot(phone, "many-phone")

    def test_commands_print_and_accept_a_path_instead_of_an_escaped_name(self):
        for label in f"{ACME}.db", f"{CUSTOMERS}.db", f"{LONG}.db":
            for words in ("status", label), ("verify", label), ("backup", label, self.hosts.folder / label[:3]):
                said = self.marmot(*words)
                self.assertIn(label, said)
                self.assertNotIn("-marmot", said)
            self.assertEqual(json.loads(self.marmot("verify", "-json", label))["database"], self.database(label)["name"])
        head, first = self.marmot("verify", f"{CUSTOMERS}.db").splitlines()[:2]
        self.assertEqual(head.index("NODE"), 2 * len(CUSTOMERS) + len(".db  "), first)
        self.assertEqual(pane.command("verify", "no such.db", node=self.node).returncode, 2)

    def test_verify_has_a_result_with_seven_tabs_open(self):
        page = self.dashboard()
        for _ in range(6):
            page.call("Runtime.evaluate", userGesture=True,
                      expression=f"(window.tabs ??= []).push(open({json.dumps(pane.link(self.node))}))")
        self.assertTrue(page.wait("tabs.every(tab => tab.document.getElementById('live')?.textContent === 'live')", 60))
        page.call("Page.bringToFront")
        self.choose(page, "t1.db", "Verify")
        self.assertResult(page, "good", r"^t1\.db: intact on node 1, node 2 and node 3\.$")

    def test_verify_names_the_host_of_a_corrupt_copy(self):
        page, node = self.dashboard(), self.hosts[2]
        path = tenants.path(node, ACME)
        node.process.send_signal(signal.SIGSTOP)  # The node must not see a new modification time.
        before = os.stat(path)
        with open(path, "r+b") as file:
            file.seek(4 * 4096 + 2000)
            file.write(b"corrupt")
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
        node.process.send_signal(signal.SIGCONT)
        self.choose(page, self.database(f"{ACME}.db")["name"], "Verify")
        self.assertResult(page, "bad", rf"^{ACME}\.db: intact on node 1 and node 3; corrupt on node 2\.$")
        self.assertBecomes(lambda: pane.command("verify", f"{ACME}.db", node=self.node).returncode, 0)

    def test_a_page_without_the_key_says_so_before_any_confirmation(self):
        page = self.open(self.node, f"http://127.0.0.1:{self.node.pane}/", size=DESKTOP)
        self.assertShows(page, "summary", "actions need the node's key")
        self.choose(page, "t1.db", "Drop")
        self.assertResult(page, "bad", "^This needs the node's key.*marmot dashboard")
        self.assertFalse(page.value("at('dialog').open"))
        self.screenshot(page, "keyless")
        page.open(pane.link(self.node))
        self.assertTrue(page.wait("at('keyless').hidden"))
