"""The dashboard in a real browser.

The screenshots are kept: build/dashboard-*.png."""

import json

import manual
import marmot
import pane
import tenants
from dashboard import DESKTOP, PHONE, DashboardCase
from small_disk import SmallDisk

ROWS = "CREATE TABLE rows(tag, n)"


class Page(DashboardCase):
    def shown_leader(self, page, shard):
        return page.value(
            f"document.querySelector('[data-key^=\"move-{shard}-\"].leads')"
            "?.textContent")

    def test_the_page_lives_and_moves_a_leader(self):
        """It loads; a transaction appears; a click moves a leader; after the
        death of a leader the new one appears, without a reload."""
        cluster = self.rows_cluster(3)
        session = cluster.session(1)
        session.sql("INSERT INTO rows VALUES('page', 1)")
        page = self.open(cluster[1])
        for part in ("node 1", "Leader", "main", "ready", "connected",
                     f"127.0.0.1:{cluster[2].port}"):
            self.assertTrue(
                page.wait(f"document.body.innerText.includes('{part}')"), part)
        # Only the group of `main` has to be looked at.
        rows = "document.querySelectorAll('#groups tbody tr').length"
        self.assertBecomes(lambda: page.value(rows), 1)
        page.click("#idle")
        self.assertEqual(page.value(rows), 16)

        session.sql("INSERT INTO rows VALUES('page', 2)")
        position = session.value("PRAGMA marmot_position")
        self.assertTrue(page.wait(
            f"document.body.innerText.includes('{position}')"), position)

        home = pane.placed_leaders(cluster[1])[0]
        to = home % 3 + 1
        page.click(f"[data-key='move-0-{to}']")
        self.assertTrue(marmot.eventually(
            lambda: pane.leaders(cluster[1])[0] == to))
        self.assertTrue(page.wait(
            f"document.querySelector('[data-key=\"move-0-{to}\"]')"
            ".classList.contains('leads')"))
        self.screenshot(page, "light")

        dead = next(n for n in (2, 3)
                    if n in pane.leaders(cluster[1]).values())
        group = next(shard for shard, leader
                     in pane.leaders(cluster[1]).items() if leader == dead)
        cluster[dead].kill()
        self.assertTrue(page.wait(
            "document.getElementById('hosts').innerText"
            ".includes('down for')"))
        self.assertTrue(page.wait(
            f"![undefined, '{dead}'].includes(document.querySelector("
            f"'[data-key^=\"move-{group}-\"].leads')?.textContent)"))
        self.assertNotEqual(self.shown_leader(page, group), str(dead))
        self.assertEqual(page.events, [])

    def test_it_shows_the_programs_of_a_database(self):
        cluster = self.rows_cluster(1)
        page = self.open(cluster[1])
        cluster.session(1, preload=False).sql("SELECT * FROM rows")
        for _ in range(2):
            self.writes(cluster.session(1), "INSERT INTO rows VALUES('page', 1)")
        self.assertShows(page, "databases", "2 \u00d7 python3 (vfs)")
        self.assertShows(page, "databases", "python3 (without Marmot)")
        self.screenshot(page, "programs")

    def test_only_shards_with_databases_make_a_node_a_leader(self):
        cluster = self.rows_cluster(3)
        leader = pane.placed_leaders(cluster[1])[pane.status(cluster[1])["databases"][0]["shard"]]
        page = self.open(cluster[leader])
        self.assertShows(page, "about", "leader of 1 shard")
        page.open(pane.link(cluster[leader % 3 + 1]))
        self.assertTrue(page.wait(f"document.getElementById('who')?.textContent === 'node {leader % 3 + 1}'"))
        self.assertShows(page, "databases", f"ready\tnode {leader}\t")
        self.assertNotIn("leader", page.value("at('about').innerText"))

    def test_what_is_wrong_is_told_to_a_stranger(self):
        """In words, on top and at the database: one that cannot be written, a
        single copy, a node that is gone."""
        cluster = self.rows_cluster(3)
        page = self.open(cluster[1])
        self.assertShows(page, "health", "healthy: 3 nodes, 1 database")
        self.assertShows(page, "databases", "3 of 3")
        self.assertEqual(page.value(
            "document.getElementById('findings').innerText"), "")
        marmot.make_database(cluster[1].path("brought"), ROWS)
        pane.command("attach", f"brought={cluster[1].path('brought')}",
                     node=cluster[1])
        self.assertShows(page, "findings", "database brought has one copy only")
        self.assertShows(page, "health", "a database cannot be written")
        self.assertShows(page, "findings",
                         "database brought: 1 of 3 voters hold the content")
        self.assertShows(page, "databases", "locked")
        cluster[3].kill()
        self.assertShows(page, "findings", "node 3 (127.0.0.1) is not connected")
        self.assertShows(page, "databases", "3: down")
        self.screenshot(page, "troubled")
        self.assertEqual(page.events, [])

    def both(self, node):
        """At desktop and phone width."""
        return [(size[0], self.open(node, size=size))
                for size in (DESKTOP, PHONE)]

    def shots(self, pages, name, *texts):
        """Both say these texts."""
        for width, page in pages:
            for text in texts:
                self.assertTrue(page.wait("document.body.innerText.includes("
                                          f"{json.dumps(text)})"),
                                f"{text}\n" + page.value(
                                    "document.body.innerText"))
            self.assertLessEqual(page.value(
                "document.documentElement.scrollWidth"), width)
            self.screenshot(page, f"{name}-{width}")
            self.assertEqual(page.events, [])

    def good_cells(self, page):
        return page.value("[...document.querySelectorAll('#databases .dot.good')]"
                          ".map(e => e.textContent)")

    def test_lagging_dead_and_without_a_majority(self):
        """What an operator asks first stands on top, and nothing is green that
        is not well."""
        cluster = self.rows_cluster(3)
        small = SmallDisk(cluster[3].folder / "small", "3m")
        self.addCleanup(small.close)
        pane.command("attach", f"shop={cluster[1].path('shop')}",
                     node=cluster[1])
        pane.command("attach", f"shop={cluster[2].path('shop')}",
                     node=cluster[2])
        pane.command("attach", f"shop={small.folder}/shop.db", node=cluster[3])
        session = cluster.session(1, "shop", busy_ms=20000)
        session.sql("CREATE TABLE t(a)")
        for n in range(300):
            session.sql("INSERT INTO t VALUES(?)", n)
        pages = self.both(cluster[1])
        self.shots(pages, "healthy", "1 node", "Commits per second",
                   "Free disk", "on all nodes")
        small.fill()
        for _ in range(4):
            session.sql("INSERT INTO t VALUES(randomblob(1000000))")
        self.assertTrue(marmot.eventually(lambda: any(
            (c["lag_seconds"] or 0) >= 3 for d in pane.status(cluster[1])
            ["databases"] if d["name"] == "shop" for c in d["copies"])))
        self.shots(pages, "lagging", "3: ", "behind")
        self.shots(self.both(cluster[3]), "lagging-itself",
                   "a disk of this node is full", "do not see newer commits")
        cluster[3].kill()
        self.shots(pages, "degraded", "degraded: node 3 (127.0.0.1) is not",
                   "3: down", "not connected")
        self.assertNotIn("differ", pages[0][1].value("document.body.innerText"))
        cluster[2].kill()
        self.shots(pages, "no-majority", "No majority",
                   "read only: no majority", "marmot recover")
        self.assertEqual(self.good_cells(pages[0][1]), [])

    @marmot.expensive
    def test_a_dead_host_stands_above_500_saved_copies(self):
        cluster = tenants.cluster(3)
        self.addCleanup(cluster.close)
        node = cluster[1]
        tenants.make_files(node, 500)

        def wait_healthy():
            self.assertTrue(marmot.eventually(
                lambda: pane.status(node)["overview"]["verdict"]["text"]
                == "3 nodes, 500 databases", 300, every=1))

        cluster.start(timeout=300)
        wait_healthy()
        node.stop()
        for number in range(500):
            marmot.make_database(tenants.path(node, f"t{number}"),
                                 "INSERT INTO t VALUES('without Marmot')")
        node.start().wait_ready(300)
        wait_healthy()
        cluster[3].kill()
        pages = self.both(node)
        dead = "degraded: node 3 (127.0.0.1) is not connected"
        for _, page in pages:
            self.assertTrue(page.wait("at('findings').children.length === 3"))
            first, second, _ = page.value(
                "[...at('findings').children].map(line => line.innerText)")
            self.assertEqual(page.value("at('health').textContent"), dead)
            self.assertIn(dead, first)
            self.assertRegex(second, r"the saved copy .* \(and 499 more\)")
            self.assertTrue(page.value(
                "at('findings').children[1].getBoundingClientRect().bottom < innerHeight"))
        self.shots(pages, "saved-copies", dead)

    def test_who_gets_the_rows_that_change(self):
        """And who does not."""
        cluster = self.cluster(1, start=False)
        node = cluster[1]
        node.start("-changes", node.folder / "changes", "-publish",
                   r"""exec:sed -u 's/.*"txid":\([0-9]*\).*/\1/'""",
                   "-publish", "http://127.0.0.1:1/hook").wait_ready()
        cluster.session(1).sql("CREATE TABLE t(a)")
        pages = self.both(node)
        self.shots(pages, "sinks", "Change events", "files on this node",
                   "exec:sed", "up to date", "http://127.0.0.1:1/...",
                   "retrying", "connect to server")

    def test_the_event_source_of_the_manual(self):
        (snippet,) = manual.blocks("js")["CHANGE-EVENTS.md#reading-events"]
        cluster = self.cluster(1, databases=("shop",), start=False)
        node = cluster[1]
        node.start("-changes", node.folder / "changes").wait_ready()
        session = cluster.session(1, "shop")
        self.writes(session, "CREATE TABLE orders(item)")
        page = self.open(node)
        page.value("window.logged = []; console.log = e => logged.push(e)")
        page.call("Network.enable")  # It adds the key, as the manual's proxy does.
        page.call("Network.setExtraHTTPHeaders", headers=pane.key(node))
        page.value(snippet)

        def first_event():
            """The stream has only the commits that follow its request."""
            session.sql("INSERT INTO orders VALUES('tea')")
            return page.value("logged[0]")

        event = marmot.eventually(first_event)
        self.assertIsNotNone(event, page.events)
        self.assertEqual((event["op"], event["after"]), ("c", {"item": "tea"}))

    def test_many_databases_are_summarized_and_can_be_searched(self):
        names = [f"tenant{n}" for n in range(52)]
        page = self.open(self.cluster(1, databases=names)[1])
        self.assertShows(page, "totals", "Showing 1\u201350 of 52, problems first")
        page.click("#search")
        page.call("Input.insertText", text="NT51")
        self.assertShows(page, "totals", "Showing 1 of 1 that match")
        self.assertShows(page, "databases", "tenant51")
        self.assertEqual(page.events, [])

    def test_a_click_counts_if_an_update_arrives_while_the_button_is_down(self):
        cluster = self.rows_cluster(1)
        page, session = self.open(cluster[1]), cluster.session(1)
        page.press("[data-key='act-main']")
        session.sql("INSERT INTO rows VALUES('pressed', 1)")
        position = session.value("PRAGMA marmot_position")
        self.assertTrue(page.wait(f"status.databases[0].position === '{position}'"))
        page.release()
        self.assertTrue(page.value("document.getElementById('dialog').open"))
        self.assertShows(page, "databases", position)

    def test_what_cannot_be_undone_is_asked_first(self):
        """Of a database and of a node; Cancel leaves all as it is."""
        cluster = self.rows_cluster(3)
        page = self.open(cluster[1])
        dropped = "Drop main on all nodes?"
        for answer, gone in (".choices button", False), ("button.bad", True):
            self.choose(page, "main", "Drop")
            self.assertEqual(page.value(
                "document.getElementById('title').textContent"), dropped)
            page.click(f"#choices {answer}")
            self.assertTrue(page.wait("!document.getElementById('dialog').open"))
            if gone:
                cluster[2].wait_log(r"\bdropped db=main\b")
            else:
                self.assertIn("main", [d["name"] for d in
                                       pane.status(cluster[1])["databases"]])
        self.ask(page, "[data-key='remove-3']")
        page.click("#choices button.bad")
        self.assertTrue(marmot.eventually(
            lambda: len(pane.status(cluster[1])["peers"]) == 2),
            page.value("document.getElementById('results').innerText"))
        self.assertEqual(page.events, [])

    @marmot.expensive
    def test_a_removed_node_says_nothing_about_the_members(self):
        cluster = self.rows_cluster(3)
        page = self.open(cluster[3])
        pane.command("remove", "-yes", 3, node=cluster[1])
        self.assertShows(page, "health", "this node was removed")
        self.assertNotRegex(page.value("document.body.innerText"), "connected|voter")

    def test_it_fits_a_phone_and_the_dark(self):
        """Nothing is wider than a narrow window; colours follow the system."""
        cluster = self.rows_cluster(3)
        light = self.open(cluster[1], size=(360, 740))
        dark = self.open(cluster[2], size=(360, 740), dark=True)
        for page in light, dark:
            self.assertLessEqual(page.value(
                "document.documentElement.scrollWidth"), 360)
        colours = [page.value("getComputedStyle(document.body).backgroundColor")
                   for page in (light, dark)]
        self.assertNotEqual(colours[0], colours[1])
        self.screenshot(light, "phone")
        self.screenshot(dark, "phone-dark")

    def test_actions_and_downloads_need_the_link_with_the_key(self):
        cluster = self.rows_cluster(1)
        node, downloads = cluster[1], cluster.folder / "downloads"
        cluster.session(1).sql("INSERT INTO rows VALUES('private', 1)")
        page = self.open(node, f"http://127.0.0.1:{node.pane}/")
        page.call("Page.setDownloadBehavior", behavior="allow", downloadPath=str(downloads))
        page.click("#shuffle")
        self.assertShows(page, "results", "marmot dashboard")
        self.ask(page, "[data-key='act-main']")
        page.click("#choices button")
        self.assertShows(page, "results", "Cannot back up main")
        self.assertNotIn("shuffle", node.log())

        page.open(pane.link(node))  # This only changes the fragment.
        self.assertTrue(page.wait("!!sessionStorage.key && location.hash === ''"))
        page.value("window.old = true; location.reload()")
        self.assertTrue(page.wait("!window.old && document.readyState === 'complete'"
                                  " && at('live').textContent === 'live'"))
        page.click("#shuffle")
        node.wait_log("shuffle moving=0")
        self.ask(page, "[data-key='act-main']")
        page.click("#choices button")
        self.assertBecomes(
            lambda: marmot.read_plain(downloads / "main.db", "SELECT tag FROM rows"), [("private",)])
        self.assertEqual(page.value("document.cookie"), "")

    def test_a_browser_brings_the_key_with_everything(self):
        """The page, the events and a change, after one question for name and
        password."""
        node = self.cluster(1, start=False)[1]
        node.env = {"AUTH_KEY": "joe:secret"}
        node.start().wait_ready()
        page = self.open(node, user=("joe", "secret"))
        page.click("#shuffle")
        self.assertTrue(marmot.eventually(
            lambda: page.value("true") and "shuffle moving=0" in node.log()))
