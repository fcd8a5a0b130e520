"""The recipes of EDGE.md, with nginx, Django and Node.js, and a distant follower."""

import contextlib
import http
import http.cookiejar
import json
import pathlib
import queue
import socket
import subprocess
import threading
import time
import urllib.error
import urllib.request

import manual
import marmot
import packages
from followers import FollowerCase, Recorder, create_token

DELAY_SECONDS = 0.15
ROUNDS = 10
DATABASE = "/srv/shop/shop.db"
NGINX = """daemon off; master_process off; user nobody nogroup; pid nginx.pid;
error_log stderr; events {}
http {
    access_log off; client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t;
    uwsgi_temp_path t; scgi_temp_path t; include shop.conf;
}"""
DJANGO_PAGES = """
from django.db import connection
from django.http import JsonResponse
from django.shortcuts import redirect
from django.urls import path
from django.views.decorators.csrf import csrf_exempt

@csrf_exempt
def notes(request):
    with connection.cursor() as cursor:
        if request.method == "POST":
            cursor.execute("INSERT INTO notes(text) VALUES(%s)", [request.body.decode()])
            return redirect("/")
        rows = cursor.execute("SELECT text FROM notes").fetchall()
    return JsonResponse([{"text": text} for (text,) in rows], safe=False)

urlpatterns = [path("", notes)]
"""


class DistantLink(Recorder):
    """The source's bytes arrive late. None arrive while the test holds `gate`."""

    def copy(self, source, sink, record):
        chunks = queue.SimpleQueue()
        delay = DELAY_SECONDS if record is self.received else 0

        def deliver():
            with contextlib.suppress(OSError):
                for due, data in iter(chunks.get, None):
                    time.sleep(max(0, due - time.monotonic()))
                    with self.gate:
                        sink.sendall(data)
                sink.shutdown(socket.SHUT_RDWR)

        threading.Thread(target=deliver, daemon=True).start()
        with contextlib.suppress(OSError), source:
            while data := source.recv(1 << 16):
                chunks.put((time.monotonic() + delay, data))
        chunks.put(None)


class Visitor:
    """Follows redirects like a browser. Without cookies, it gets no help from the recipe."""

    def __init__(self, port, has_cookies):
        self.url, self.cookies = f"http://127.0.0.1:{port}/", http.cookiejar.CookieJar()
        handlers = [urllib.request.HTTPCookieProcessor(self.cookies)] if has_cookies else []
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), *handlers)

    def notes(self, new=None):
        """Posts the new note, if any. Returns the notes on the page, or a failure's status."""
        try:
            with self.opener.open(self.url, new and new.encode(), marmot.DEADLINE) as page:
                return [row["text"] for row in json.load(page)]
        except urllib.error.HTTPError as error:
            with error:
                return error.code


def localize(text, replacements):
    for shown, actual in replacements.items():
        if shown not in text:
            raise AssertionError(f"the recipe no longer has {shown}")
        text = text.replace(shown, str(actual))
    return text


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Recipes(FollowerCase):
    slow = True

    @classmethod
    def setUpClass(cls):
        cls.tools = pathlib.Path(packages.need(marmot.ROOT / "scripts/get/edge-tools").strip())

    def setUp(self):
        super().setUp()
        cluster = self.sources(script="CREATE TABLE notes(text)")
        self.member, self.top = cluster[1], cluster.folder
        self.link = DistantLink(self.member.follow)
        self.addCleanup(self.link.close)
        self.edge = self.follower(cluster, create_token(cluster, "edge"), "-from", self.link.address)
        self.edge.start().wait_following()

    def directory(self, name):
        (self.top / name).mkdir()
        return self.top / name

    def start_server(self, directory, port, command, **variables):
        log = directory / "log"
        with log.open("w") as output:
            server = marmot.spawn(command, cwd=directory, stdin=subprocess.DEVNULL, stdout=output,
                                  stderr=output, env=marmot.environment(False, **variables))
        self.addCleanup(server.wait)
        self.addCleanup(server.terminate)
        marmot.eventually(lambda: is_listening(port) or server.poll() is not None)
        self.assertTrue(is_listening(port), log.read_text())
        return port

    def start_nginx(self, member_port, edge_port):
        directory, port = self.directory("nginx"), marmot.free_port()
        (site,) = manual.blocks("nginx")["EDGE.md#route-the-writes"]
        (directory / "nginx.conf").write_text(NGINX)
        (directory / "shop.conf").write_text(localize(site, {
            "127.0.0.1:8000": f"127.0.0.1:{edge_port}",
            "shop.internal:8080": f"127.0.0.1:{member_port}",
            "listen 80;": f"listen 127.0.0.1:{port};",
        }))
        command = [self.tools / "sbin/nginx", "-e", "stderr", "-p", directory, "-c", "nginx.conf"]
        return self.start_server(directory, port, command)

    def start_django(self, name, database):
        directory, port = self.directory(name), marmot.free_port()
        python = self.tools / "bin/python"
        middleware, settings = manual.blocks("python")["EDGE.md#django"]
        packages.need(python, "-m", "django", "startproject", "shop", directory)
        (directory / "shop/edge.py").write_text(middleware)
        (directory / "shop/urls.py").write_text(DJANGO_PAGES)
        with (directory / "shop/settings.py").open("a") as file:
            file.write(localize(settings, {DATABASE: database}))
        return self.start_server(directory, port, [
            marmot.MARMOT, "run", "--", python, "manage.py", "runserver", "--noreload",
            f"127.0.0.1:{port}"])

    def start_node(self, name, database, *prefix, **variables):
        directory, port = self.directory(name), marmot.free_port()
        (server,) = manual.blocks("js")["EDGE.md#nodejs"]
        (directory / "server.mjs").write_text(localize(
            server, {DATABASE: database, "listen(8000)": f'listen({port}, "127.0.0.1")'}))
        command = [*prefix, packages.node_tools() / "bin/node", "server.mjs"]
        return self.start_server(directory, port, command, **variables)

    def check(self, member_port, edge_port):
        port = self.start_nginx(member_port, edge_port)
        writer, control = Visitor(port, has_cookies=True), Visitor(port, has_cookies=False)
        notes = [f"note {i}" for i in range(ROUNDS)]
        for count, note in enumerate(notes, 1):
            page = writer.notes(note)
            if page == http.HTTPStatus.SERVICE_UNAVAILABLE:  # A busy machine can exceed the wait.
                page = writer.notes()
            self.assertEqual(page, notes[:count])
        (cookie,) = writer.cookies
        self.assertLessEqual(cookie.expires, time.time() + 10)

        # The delay alone makes a page stale, unless the machine is as slow as the link.
        def is_stale(note):
            notes.append(note)
            return note not in control.notes(note)

        self.assertTrue(any(is_stale(f"control {i}") for i in range(ROUNDS)))
        self.assertBecomes(control.notes, notes)

        with self.link.gate:
            self.assertEqual(writer.notes("during an outage"), http.HTTPStatus.SERVICE_UNAVAILABLE)
            self.assertEqual(control.notes(), notes)
        self.assertBecomes(writer.notes, [*notes, "during an outage"])

    def test_django(self):
        self.check(self.start_django("on-member", self.member.path()),
                   self.start_django("on-edge", self.edge.path))

    def test_node(self):
        self.check(self.start_node("on-member", self.member.path(), marmot.MARMOT, "run", "--"),
                   self.start_node("on-edge", self.edge.path, FOLLOWER=f"127.0.0.1:{self.edge.port}"))
