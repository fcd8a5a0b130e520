"""Kanboard under PHP-FPM, whose upload directory exists only on the first host.

PHP-FPM starts as root and serves as www-data. Debian 13 lacks Kanboard, so the hosts
take that package from unstable."""

import base64
import json
import os

import route
from application_route import BALANCER, PATIENCE, ApplicationRoute, fetch
from hosts import do, eventually

HOME = "/var/lib/kanboard"
FILES = f"{HOME}/files"
PACKAGES = r"""
sed -n '1s/trixie/sid/p' /etc/apt/sources.list >/etc/apt/sources.list.d/sid.list
printf 'Package: *\nPin: release n=sid\nPin-Priority: 100\n' >/etc/apt/preferences.d/sid
apt-get update -q
apt-get install -q --no-install-recommends nginx php-fpm php-sqlite3 kanboard
"""
SITE = r"""
server {
    listen 8000;
    root /usr/share/kanboard;
    index index.php;
    location ~ \.php$ {
        include snippets/fastcgi-php.conf;
        fastcgi_pass unix:/run/php/php8.4-fpm.sock;
    }
}
"""
CONNECT = f"marmot connect -singleton -files {FILES} php8.4-fpm {HOME}/data/db.sqlite"
HEADERS = {
    "Authorization": "Basic " + base64.b64encode(b"admin:admin").decode(),
    "Content-Type": "application/json",
}


class Kanboard(ApplicationRoute):
    layer = route.Layer("kanboard", PACKAGES)

    def install_application(self, host):
        if host.address == BALANCER:
            return
        host.write("/etc/nginx/sites-available/default", SITE)
        do("chroot", host.root, "chown", "-R", "www-data:", HOME, "/var/cache/kanboard")
        if host.number != 1:
            host.path(FILES).rmdir()

    def call(self, host, method, *params):
        """Returns the result, or None after an error."""
        body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
        answer = fetch(host.address, 8000, "/jsonrpc.php", body, headers=HEADERS)
        return json.loads(answer).get("result") if answer else None

    def upload(self, host):
        content = base64.b64encode(os.urandom(30000)).decode()
        task = self.call(host, "createTask", "a task", self.project)
        number = self.call(host, "createTaskFile", self.project, task, "a.bin", content)
        self.assertTrue(number, "the upload has failed")
        self.uploads[number] = content

    def assertServesUploads(self, host):
        self.assertTrue(eventually(lambda: self.call(host, "getVersion"), PATIENCE, 1))
        for number, content in self.uploads.items():
            self.assertTrue(self.call(host, "downloadTaskFile", number) == content, number)

    def assertSameTree(self, hosts):
        def trees():
            command = f"find {FILES} -printf '%p %m %u %g\\n' | sort"
            return {host.type(command) for host in hosts}

        self.assertTrue(eventually(lambda: len(trees()) == 1, PATIENCE, 1), trees())

    def test_the_next_host_serves_old_uploads_and_accepts_new_ones(self):
        self.balance(("http", 8080, 8000, 6011))
        three = [self.boot(number) for number in (1, 2, 3)]
        three[0].type("systemctl start nginx php8.4-fpm")
        self.assertTrue(eventually(lambda: self.call(three[0], "getVersion"), PATIENCE, 1))
        self.project, self.uploads = self.call(three[0], "createProject", "a project"), {}
        self.upload(three[0])

        self.create_cluster(three, "-user www-data")
        for host in three:
            host.type(CONNECT)
        self.assertHealthy(three)
        first = self.active(three, "php8.4-fpm")
        self.assertServesUploads(first)
        self.upload(first)
        self.assertSameTree(three)

        self.lose(first)
        others = [host for host in three if host is not first]
        second = self.active(others, "php8.4-fpm")
        self.assertServesUploads(second)
        self.upload(second)
        self.assertServesUploads(second)
        self.assertSameTree(others)
