"""Every action of the dashboard ends with its true result, and the page shows nothing that is no longer true."""

import contextlib
import signal
import socket
import threading
import time

import marmot
import tenants
from case import ROWS
from dashboard import DESKTOP, PHONE, DashboardCase
from singleton import role

import pane

IN_VIEW = """(selector => {
    const element = document.querySelector(selector), box = element.getBoundingClientRect();
    return element.contains(document.elementFromPoint(box.right - 8, box.top + box.height / 2));
})"""
# A switchover that meets a renewal of the role is answered with 202, but has no effect.
LOSE_FIRST_POST = """{
    const send = fetch;
    window.fetch = (url, options) => {
        if (options.method !== "POST") return send(url, options);
        window.fetch = send;
        return new Response("{}", {status: 202});
    };
}"""
ENABLED = "[...document.querySelectorAll('main button:enabled:not(.quiet)')].length"


class Cable:
    """Relays connections to a port. While `plugged` is clear, nothing passes and nothing is closed."""

    def __init__(self, to):
        self.to, self.plugged = to, threading.Event()
        self.plugged.set()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                ends = self.listener.accept()[0], socket.create_connection(("127.0.0.1", self.to))
                for pair in ends, ends[::-1]:
                    threading.Thread(target=self.relay, args=pair, daemon=True).start()

    def relay(self, source, target):
        with source, contextlib.suppress(OSError):
            while (data := source.recv(1 << 16)) and self.plugged.wait():
                target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)

    def close(self):
        self.plugged.set()
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


class Age(DashboardCase):
    def assertStale(self, page):
        self.assertShows(page, "live", "No connection")
        self.assertRegex(page.value("at('age').textContent"), r"is \d+ s old")
        self.assertRegex(page.value("at('health').textContent"), "^unknown")
        self.assertTrue(page.value(f"{IN_VIEW}('#live')"))
        self.assertEqual(page.value("getComputedStyle(at('main')).filter"), "grayscale(1)")
        self.assertEqual(page.value(ENABLED), 0)

    def test_a_frozen_node_is_noticed_within_seconds(self):
        node = self.rows_cluster(1)[1]
        page = self.open(node, size=DESKTOP)
        self.assertTrue(page.wait(f"heard > {page.value('heard')}"))
        node.process.send_signal(signal.SIGSTOP)
        self.addCleanup(node.process.send_signal, signal.SIGCONT)
        began = time.monotonic()
        self.assertStale(page)
        self.assertLess(time.monotonic() - began, 15)
        node.process.send_signal(signal.SIGCONT)
        self.assertLive(page)
        self.assertGreater(page.value(ENABLED), 0)

    def test_a_phone_shows_a_dead_node_at_the_end_of_the_page(self):
        node = self.rows_cluster(1)[1]
        page = self.open(node, size=PHONE)
        self.ask(page, "#shards")
        self.assertGreater(page.value("scrollY"), 200)
        node.kill()
        self.assertStale(page)
        self.assertFalse(page.value("at('dialog').open"))
        node.start().wait_ready()
        self.assertLive(page)

    def test_a_cut_network_ends_an_action_as_unknown(self):
        node = self.rows_cluster(1)[1]
        cable = Cable(node.pane)
        self.addCleanup(cable.close)
        page = self.open(node, pane.link(node).replace(f":{node.pane}/", f":{cable.port}/"))
        self.ask(page, "#shards")
        cable.plugged.clear()
        self.answer(page, "Add shards")
        self.assertStale(page)
        self.assertResult(page, "warn", "request to add shards, so the result is unknown")
        cable.plugged.set()
        self.assertLive(page)


class Results(DashboardCase):
    def test_a_switchover_s_result_ends_with_its_host_and_the_takeover_is_shown(self):
        cluster, supervisors = self.singleton_cluster()
        page = self.open(cluster[1], size=DESKTOP)
        page.value(LOSE_FIRST_POST)
        self.ask(page, "[data-key=switch-main-3]")
        self.answer(page, "Switch main over to node 3")
        self.assertResult(page, "good", r"^main runs on node 3\.$")
        self.assertShows(page, "moves", "switchover\tmain\tnode 1 \u2192 node 3\ton request")

        supervisors[3].kill()
        cluster[3].kill()
        self.assertBecomes(lambda: page.value("at('results').innerText"), "")
        self.assertShows(page, "events", "takeover")
        self.assertShows(page, "moves", f"takeover\tmain\tnode 3 \u2192 node {role(cluster[1])['node']}\tthe host stopped responding")
        self.assertTrue(page.wait(r"/^\d+\.\d s$/.test(at('moves').tBodies[0].rows[0].lastChild.textContent)"))

    def test_the_actions_on_databases_and_shards_have_results(self):
        cluster = self.rows_cluster(1)
        page, path = self.open(cluster[1]), cluster.folder / "notes.db"
        self.ask(page, "#attach")
        self.answer(page, "Attach", path)
        self.assertTrue(page.wait("at('dialog').open && at('title').textContent.startsWith('Create')"))
        page.click("#choices [type=button]")
        self.assertBecomes(lambda: page.value("at('results').innerText"), "")
        self.assertEqual([d["name"] for d in pane.status(cluster[1])["databases"]], ["main"])
        self.ask(page, "#attach")
        self.answer(page, "Attach", path)
        self.answer(page, "Create")
        self.assertResult(page, "good", r"^Attached notes\.$")

        self.choose(page, "notes", "Back up")
        self.assertResult(page, "bad", "^Cannot back up notes: .* is empty")
        self.choose(page, "main", "Rename")
        self.answer(page, "Rename", "app.db")
        self.assertResult(page, "good", r"^Renamed main to app\.db\.$")
        page.call("Page.setDownloadBehavior", behavior="allow", downloadPath=str(cluster.folder / "downloads"))
        self.choose(page, "app.db", "Back up")
        self.assertResult(page, "good", r"^Downloaded app\.db, ")
        self.assertBecomes((cluster.folder / "downloads/app.db").exists, True)
        self.choose(page, "notes", "Detach")
        self.answer(page, "Detach")
        self.assertResult(page, "good", "^Detached notes")
        self.ask(page, "#shards")
        self.answer(page, "Add shards", 17)
        self.assertResult(page, "good", r"^The cluster has 17 shards\.$")
        page.click("#results button")
        self.assertEqual(page.value("at('results').innerText"), "")

        page.click("#search")
        page.call("Input.insertText", text="nothing")
        self.assertShows(page, "databases", 'No database has "nothing" in its name')
        self.assertNotIn("Showing", page.value("at('totals').innerText"))

    def test_the_removal_of_a_healthy_voter_has_a_warning_and_a_result(self):
        cluster = self.rows_cluster(3, replicas=1)
        page = self.open(cluster[1])
        page.click("#shuffle")
        self.assertResult(page, "good", "^The leaders are balanced")
        cluster[4].kill()
        self.ask(page, "[data-key=remove-4]")
        self.assertNotIn("no failure", page.value("at('question').innerText"))
        self.answer(page, "Remove node 4")
        self.assertResult(page, "good", "^Removed node 4")
        self.ask(page, "[data-key=remove-3]")
        self.assertIn("With 2 voters left, no failure will be tolerated", page.value("at('question').innerText"))
        self.answer(page, "Remove node 3")
        self.assertResult(page, "good", "^Removed node 3")
        self.assertEqual(len(pane.status(cluster[1])["peers"]), 2)

    def test_without_a_majority_actions_fail_and_the_menu_stays_in_view(self):
        name = "srv-shop-customers-and-their-orders.db"
        cluster = self.rows_cluster(3, databases=("main", name))
        page = self.open(cluster[1], size=DESKTOP)
        cluster[3].kill()
        self.assertShows(page, "overview", "2 of 3 nodes connected")
        self.ask(page, "[data-key=remove-2]")
        self.assertIn("the cluster will refuse this removal", page.value("at('question').innerText"))
        self.answer(page, "Remove node 2")
        self.assertResult(page, "bad", "^Cannot remove node 2: .*no majority")
        cluster[2].kill()
        self.assertShows(page, "overview", "No majority")
        page.value("at('databases').scrollIntoView({block: 'center'})")
        self.assertTrue(page.value(f"{IN_VIEW}('[data-key=act-main]')"))
        self.assertTrue(page.value("at('databases').offsetWidth <= at('databases').parentNode.clientWidth"))
        page.click("#shuffle")
        self.assertResult(page, "bad", "^Cannot balance the leaders: .*majority")
        self.ask(page, "[data-key=remove-3]")
        self.answer(page, "Remove node 3")
        self.assertResult(page, "bad", "^Cannot remove node 3: (?!cannot)")
        self.choose(page, "main", "Back up")
        self.assertResult(page, "bad", "^Cannot back up main: this node's copy may be out of date")
        self.choose(page, "main", "Verify")
        self.assertResult(page, "warn", "^main: intact on node 1; no answer from node 2 and node 3")

    def test_a_file_in_the_directory_is_found_by_its_own_name_and_has_no_detach(self):
        node, name = tenants.use_folder(self.cluster(1, databases=(), start=False)[1]), '<b>Zo\u00eb "\u65e5\u672c"'
        for file in name, "plain":
            marmot.make_database(tenants.path(node, file), ROWS)
        page = self.open(node.start().wait_ready())
        self.assertShows(page, "databases", "plain.db")
        self.ask(page, "[data-key='act-plain.db']")
        self.assertNotIn("Detach", page.value("at('choices').innerText"))
        page.value("at('dialog').close(''); detach(databaseIn(status, 'plain.db')); 0")
        self.answer(page, "Detach")
        self.assertResult(page, "bad", r"^Cannot detach plain\.db: every database")
        page.click("#search")
        page.call("Input.insertText", text="Zo\u00eb")
        self.assertShows(page, "totals", "Showing 1 of 1 that match")
        self.assertShows(page, "databases", name + ".db")

    def test_verify_works_with_the_key_in_the_address(self):
        node = self.cluster(1, start=False)[1]
        marmot.make_database(node.path(), ROWS)
        node.env = {"AUTH_KEY": "joe:secret"}
        node.start().wait_ready()
        page = self.open(node, f"http://joe:secret@127.0.0.1:{node.pane}/")
        self.assertShows(page, "databases", "ready")
        self.choose(page, "main", "Verify")
        self.assertResult(page, "good", r"^main: intact on 127\.0\.0\.1\.$")


class Updates(DashboardCase):
    def test_focus_keys_scrolling_and_the_selection_survive(self):
        cluster = self.rows_cluster(1)
        page, session = self.open(cluster[1], size=(1280, 400)), cluster.session(1)

        def update():
            session.sql("INSERT INTO rows VALUES('page', 1)")
            self.assertShows(page, "databases", session.value("PRAGMA marmot_position"))

        def key(kind, name, code):
            page.call("Input.dispatchKeyEvent", type=kind, key=name, windowsVirtualKeyCode=code, text=" " * (name == " " and kind == "keyDown"))

        page.value("window.menu = document.querySelector('[data-key=act-main]'); menu.focus()")
        page.value("getSelection().selectAllChildren(at('databases').querySelector('b'))")
        at_end = "scrollY + innerHeight >= document.documentElement.scrollHeight - 1"

        def press_end():
            """A new event can lengthen the page while it scrolls."""
            key("keyDown", "End", 35)
            return page.value(at_end)

        self.assertTrue(marmot.eventually(press_end, marmot.DEADLINE, 0.5))
        update()
        self.assertTrue(page.value("menu.getBoundingClientRect().bottom < 0 && document.activeElement === menu"))
        self.assertEqual(page.value("getSelection().toString()"), "main")
        key("keyDown", " ", 32)
        update()
        key("keyUp", " ", 32)
        self.assertTrue(page.wait("at('dialog').open"))
