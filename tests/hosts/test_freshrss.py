"""FreshRSS under PHP-FPM, with its timer.

Debian has no package of FreshRSS. Unpack a release, and name its directory in the
variable FRESHRSS. Without it, run.py lists this test as not run."""

import http.server
import json
import os
import re
import shutil
import threading
import time
import urllib.parse

import route
from application_route import (
    BALANCER,
    PATIENCE,
    TESTER,
    ApplicationRoute,
    fetch,
    visits,
)
from hosts import do, eventually

HOME = "/usr/share/FreshRSS"
DATABASE = f"{HOME}/data/users/admin/db.sqlite"
PASSWORD = "a-long-password"
SITE = f"""\
server {{
    listen 8000;
    root {HOME}/p;
    index index.php;
    location ~ ^(.+?\\.php)(/.*)?$ {{
        include snippets/fastcgi-php.conf;
        fastcgi_pass unix:/run/php/php8.4-fpm.sock;
    }}
}}
"""
INSTALL = f"""\
cd {HOME}
echo "<?php return ['limits' => ['cache_duration' => 0]];" >data/config.custom.php
echo '<opml version="2.0"><head/><body/></opml>' >data/opml.xml  # no default feeds
php cli/prepare.php
php cli/do-install.php --default-user admin --api-enabled --db-type sqlite
php cli/create-user.php --user admin --api-password {PASSWORD} --feed-ttl-default 1
"""
FAST_TIMER = "[Timer]\nOnCalendar=*:*:0/5\nAccuracySec=1\n"
CONNECT = (
    f"marmot connect -singleton -files {HOME}/data -check http://localhost:8000/api/"
    f" php8.4-fpm freshrss.timer {HOME}/data/"
)


class Feed(http.server.BaseHTTPRequestHandler):
    """Each request gets a new article, which names the host that has asked."""

    def do_GET(self):
        now, host = time.monotonic(), "db" + self.client_address[0][-1]
        self.server.requests.append((now, host))
        item = f"<item><guid>{now}</guid><title>{host}</title></item>"
        self.send_response(200)
        self.send_header("Content-Type", "application/rss+xml")
        self.end_headers()
        self.wfile.write(f'<rss version="2.0"><channel>{item}</channel></rss>'.encode())

    def log_message(self, *_):
        pass


class FreshRss(ApplicationRoute):
    layer = route.Layer(
        "php",
        "apt-get install -q --no-install-recommends"
        " nginx php-fpm php-sqlite3 php-curl php-xml php-mbstring php-intl php-zip",
    )

    @classmethod
    def missing_input(cls):
        return None if "FRESHRSS" in os.environ else "set FRESHRSS to an unpacked release"

    def install_application(self, host):
        if host.address == BALANCER:
            return
        shutil.copytree(os.environ["FRESHRSS"], host.path(HOME))
        host.write("/etc/nginx/sites-available/default", SITE)
        page = host.path(f"{HOME}/docs/en/admins/08_FeedUpdates.md").read_text("utf-8")
        timer, service = re.findall(r"```ini\n(.*?)```", page, re.DOTALL)
        host.write("/etc/systemd/system/freshrss.timer", timer + FAST_TIMER)
        host.write("/etc/systemd/system/freshrss.service", service)
        install = INSTALL if host.number == 1 else f"cd {HOME}\n"
        do("chroot", host.root, "sh", "-ec", install + "sh cli/access-permissions.sh")

    def log_in(self, user, server=(BALANCER, 8080)):
        path = f"/api/greader.php/accounts/ClientLogin?Email={user}&Passwd={PASSWORD}"
        return re.search(r"Auth=(\S+)|$", (fetch(*server, path) or b"").decode())[1]

    def api(self, path, server=(BALANCER, 8080), **fields):
        headers = {
            "Authorization": f"GoogleLogin auth={self.login}",
            "Content-Type": "application/x-www-form-urlencoded",
        }
        body = urllib.parse.urlencode(fields) if fields else None
        return fetch(*server, f"/api/greader.php/reader/api/0/{path}", body, headers=headers)

    def add_label(self, name, server=(BALANCER, 8080)):
        """FreshRSS answers OK even after an error, so this reads the label back."""
        self.api("edit-tag", server, i=self.article, a=f"user/-/label/{name}", T="x")
        return f'/{name}"'.encode() in (self.api("tag/list?output=json", server) or b"")

    def run_alone(self, host):
        self.feed = http.server.ThreadingHTTPServer((TESTER, 9000), Feed)
        self.feed.requests = []
        threading.Thread(target=self.feed.serve_forever, daemon=True).start()
        self.addCleanup(self.feed.server_close)
        self.addCleanup(self.feed.shutdown)
        server = host.address, 8000
        host.type("systemctl start nginx php8.4-fpm freshrss.timer")
        self.login = self.log_in("admin", server)
        self.assertTrue(self.api("subscription/quickadd", server, quickadd=f"http://{TESTER}:9000/"))
        articles = self.api("stream/items/ids?s=user/-/state/com.google/reading-list", server)
        self.article = json.loads(articles)["itemRefs"][0]["id"]
        self.assertTrue(self.add_label("old", server))

    def assertTimerWorksOn(self, host):
        def articles():
            query = f"SELECT count(*) FROM entry WHERE title = '{host.name}'"
            return int(host.type(f'sqlite3 -readonly {DATABASE} "{query}"'))

        before = articles()
        self.assertTrue(eventually(lambda: articles() > before + 1, PATIENCE, 1))

    def test_it_survives_a_lost_host_and_a_reboot(self):
        self.balance(("http", 8080, 8000, 6011))
        three = [self.boot(number) for number in (1, 2, 3)]
        self.run_alone(three[0])
        self.create_cluster(three, "-user www-data")
        for host in three:
            host.type("systemctl -q enable php8.4-fpm freshrss.timer")
            host.type(CONNECT)
        self.assertHealthy(three)
        clients = {"labels": self.run_client(self.add_label)}
        self.assertProgress(clients, "the start")
        first = self.active(three, "php8.4-fpm")
        add_user = f"cli/create-user.php --user later --api-password {PASSWORD}"
        first.type(f"marmot exec freshrss.service -- php {HOME}/{add_user}")
        self.assertTimerWorksOn(first)

        self.lose(first)
        pauses = self.assertProgress(clients, "a lost host")
        self.assertLess(pauses["labels"], route.PAUSE_SECONDS_MAX)
        second = self.active([host for host in three if host is not first], "php8.4-fpm")
        self.assertTrue(self.log_in("later"))
        self.bring_back(first)
        self.assertHealthy(three)
        self.assertTimerWorksOn(second)
        self.assertEqual(visits(self.feed.requests), [first.name, second.name])

        self.reboot(three)
        self.feed.requests.clear()
        self.assertProgress(clients, "a reboot of all hosts")
        self.assertHealthy(three)
        third = self.active(three, "php8.4-fpm")
        self.assertTimerWorksOn(third)
        self.assertEqual(visits(self.feed.requests), [third.name])
        self.assertRows(three, clients["labels"], DATABASE, "SELECT name FROM tag")
