"""A base class for tests of the dashboard in a real browser."""

import json
import unittest

import browser
import marmot
from case import Case
from singleton import Supervisor, role

import pane

PHONE, DESKTOP = (390, 844), (1280, 900)


@unittest.skipUnless(browser.program(), "chromium is not installed")
class DashboardCase(Case):
    def open(self, node, url=None, **options):
        page = browser.Browser(**options)
        self.addCleanup(page.close)
        page.open(url or pane.link(node))
        self.assertLive(page)
        return page

    def assertLive(self, page):
        self.assertTrue(page.wait("document.getElementById('live')?.textContent === 'live'", 60), page.events)

    def assertShows(self, page, element, text):
        shown = f"at('{element}').innerText"
        self.assertTrue(page.wait(f"{shown}.includes({json.dumps(text)})", 60), page.value(shown))

    def assertResult(self, page, tone, pattern):
        """Waits until the last action has ended."""
        last = "at('results').lastChild"
        self.assertTrue(page.wait(f"{last}?.matches(':not(.soft)')", 90), page.value("at('results').innerText"))
        self.assertRegex(page.value(f"{last}.querySelector('span').textContent"), pattern)
        self.assertEqual(page.value(f"{last}.className"), f"result {tone}")
        self.assertRegex(page.value(f"{last}.querySelector('time').textContent"), r"\d:\d\d:\d\d")
        self.assertEqual(page.events, [])

    def ask(self, page, selector):
        """Clicks what opens the dialog, and again if a new row has moved the button away under the mouse."""
        self.assertTrue(page.wait(f"!!document.querySelector({json.dumps(selector)})"), selector)
        self.assertTrue(marmot.eventually(lambda: page.click(selector) or page.value("at('dialog').open")), selector)

    def answer(self, page, title, text=None):
        """Confirms the dialog whose title begins so, after typing `text`."""
        self.assertTrue(page.wait(f"at('dialog').open && at('title').textContent.startsWith({json.dumps(title)})"), title)
        if text is not None:
            page.value("at('choices').querySelector('input').select()")
            page.call("Input.insertText", text=str(text))
        page.value("window.answered = new Promise(r => at('dialog').addEventListener('close', r, {once: true})); 0")
        page.click("#choices [value=yes]")
        page.value("answered.then(() => 0)")

    def choose(self, page, database, action):
        """Clicks an entry in the menu of a database."""
        self.ask(page, f"[data-key='act-{database}']")
        page.value("window.answered = new Promise(r => at('dialog').addEventListener('close', r, {once: true})); 0")
        page.click(f"#choices [value^='{action}']")
        page.value("answered.then(() => 0)")

    def singleton_cluster(self):
        """Returns three nodes and their supervisors by id. The first has the role."""
        cluster, supervisors = self.rows_cluster(3), {}
        for node in cluster.nodes:
            supervisors[node.id] = Supervisor(node, "sleep", 600)
            self.addCleanup(supervisors[node.id].kill)
            self.assertBecomes(lambda: role(cluster[1]).get("running"), True)
        self.assertBecomes(lambda: role(cluster[1])["standbys"], 2)
        return cluster, supervisors

    def screenshot(self, page, name):
        marmot.BUILD.mkdir(exist_ok=True)
        page.screenshot(marmot.BUILD / f"dashboard-{name}.png")
