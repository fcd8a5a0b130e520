"""The recipes of RECIPES.md in which the application runs on every host."""

import json
import re
import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import manual
import recipe_programs as programs
from hosts import ROOT, do, eventually
from hosts_case import say
from pocketbase import MAIL, PASSWORD
from recipe_programs import PROGRAMS
from recipe_route import COUNT, SITE, Client, Recipe, recipe

# Hashing a password with the default hasher takes longer than all the rest.
DJANGO_SETTINGS = f"""
DEBUG, SECRET_KEY, ALLOWED_HOSTS = False, "{PASSWORD}", ["localhost", "{SITE}"]
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
"""
NODE_SERVER = """
const Database = require("better-sqlite3");
{recipe}
db.exec("CREATE TABLE IF NOT EXISTS counter AS SELECT 0 AS n");
require("http").createServer((request, response) => response.end(String(
  request.method === "POST" ? increment() : db.prepare("SELECT n FROM counter").get().n
))).listen(3000);
"""
WIKI_SITE = """
server {
    listen 80;
    root /var/lib/mediawiki;
    location ~ \\.php$ {
        include snippets/fastcgi-php.conf;
        fastcgi_pass unix:/run/php/php8.4-fpm.sock;
    }
}
"""
WIKI_SETTINGS = "$wgPingback = false; $wgUseInstantCommons = false; $wgRateLimits = [];\n"


class AllHosts(Recipe):
    def in_parallel(self, work, count):
        """Calls work(number, host, next host) on all hosts at once."""

        def on_host(i):
            for number in range(i, count, 3):
                work(number, self.three[i], self.three[(i + 1) % 3])

        with ThreadPoolExecutor(3) as pool:
            list(pool.map(on_host, range(3)))

    def count_everywhere(self, steps):
        """Increments a counter on each host, and reads it on the next one at once."""

        def increment(_, host, next_host):
            written = int(self.browser.form(host, "/counter"))
            self.assertGreaterEqual(int(self.browser.text(next_host, "/counter")), written)

        self.start_on_first_host()
        self.browser.form(self.first, "/counter")
        self.connect(steps)
        self.in_parallel(increment, COUNT)
        for host in self.three:
            self.assertEqual(int(self.browser.text(host, "/counter")), COUNT + 1)
        say(f"{COUNT} read-then-write transactions, each read on another host")


class Django(AllHosts):
    layer = programs.from_pypi("django", "django==5.1.4 gunicorn")
    service, user, home = "gunicorn", "django", "/srv/django"
    port, health = 8000, "/admin/login/"

    def configure(self, host):
        do("chroot", host.root, "/opt/django/bin/django-admin", "startproject", "site1", self.home)
        settings = f"{self.home}/site1/settings.py"
        generated = host.path(settings).read_text("utf-8")
        host.write(settings, generated + DJANGO_SETTINGS + recipe("django", "python"))
        self.write_unit(host, "/opt/django/bin/gunicorn -w 2 -b 0.0.0.0:8000 site1.wsgi")

    def log_in(self):
        """Three requests: the form, the login, and the page that it redirects to."""
        client, path = Client(8080), "/admin/login/?next=/admin/"
        form = client.text(self.balancer, path)
        token = re.findall(r'csrfmiddlewaretoken" value="(\w+)"', form)[0]
        fields = {"csrfmiddlewaretoken": token, "username": "admin", "password": PASSWORD}
        self.assertIn("Site administration", client.form(self.balancer, path, **fields))

    def test_recipe_django(self):
        manage = f"env DJANGO_SUPERUSER_PASSWORD={PASSWORD} /opt/django/bin/python manage.py"
        self.without_marmot(f"{manage} migrate")
        self.without_marmot(f"{manage} createsuperuser --noinput --username=admin --email={MAIL}")
        self.start_on_first_host()
        self.connect(manual.steps("RECIPES.md#django"))
        self.balance(("http", 8080, 8000, 6011))
        logins, restarted = [], threading.Event()

        def keep_logging_in():
            while len(logins) < COUNT or not restarted.is_set():
                logins.append(self.log_in())

        with ThreadPoolExecutor(4) as pool:
            clients = [pool.submit(keep_logging_in) for _ in range(4)]
            try:
                for host in self.three:
                    due = len(logins) + COUNT // 4
                    eventually(lambda due=due: len(logins) >= due)
                    host.type("systemctl restart marmot")
                    self.assertHealthy([host])
                    time.sleep(1)  # HAProxy takes the host back.
            finally:
                restarted.set()
        for client in clients:
            client.result()
        say(f"{len(logins)} logins through HAProxy during a rolling restart")


class Rails(AllHosts):
    layer = programs.from_debian("rails", "ruby-rails puma ruby-sqlite3")
    service, user, home = "puma", "rails", "/srv/rails"
    port, health = 3000, "/up"

    def configure(self, host):
        shutil.copytree(ROOT / "tests/hosts/rails", host.path(self.home), dirs_exist_ok=True)
        for name in "config", "storage":
            host.path(f"{self.home}/{name}").mkdir()
        host.write(f"{self.home}/config/database.yml", recipe("rails", "yaml"))
        do("chroot", host.root, "chown", "-R", "rails:", self.home)
        command = "/usr/bin/puma -w 2 -t 1:1 -b tcp://0.0.0.0:3000"
        self.write_unit(host, command, RAILS_ENV="production", SECRET_KEY_BASE=PASSWORD)

    def test_recipe_rails(self):
        self.without_marmot(f"env RAILS_ENV=production SECRET_KEY_BASE={PASSWORD} ruby schema.rb")
        self.count_everywhere(manual.steps("RECIPES.md#rails"))


class NodeJs(AllHosts):
    service, home, port = "counter", "/srv/counter", 3000

    @classmethod
    def prepare(cls):
        programs.from_npm("better-sqlite3", "better-sqlite3@12", "better-sqlite3")

    def configure(self, host):
        script = NODE_SERVER.format(recipe=recipe("nodejs", "javascript"))
        host.write(f"{self.home}/server.js", script)
        modules = f"{PROGRAMS}/better-sqlite3/node_modules"
        self.write_unit(host, f"{PROGRAMS}/nodejs/bin/node server.js", NODE_PATH=modules)

    def test_recipe_node(self):
        self.count_everywhere(manual.steps("RECIPES.md#nodejs"))


class MediaWiki(AllHosts):
    layer = programs.from_debian("mediawiki", "mediawiki nginx php-fpm php-sqlite3")
    service, user = "php8.4-fpm", "www-data"
    port, health = 80, "/api.php"
    data = "/var/lib/mediawiki/data"

    def configure(self, host):
        host.write("/etc/nginx/sites-available/default", WIKI_SITE)
        do("chroot", host.root, "install", "-d", "-o", self.user, self.data)

    def create_wiki(self):
        self.without_marmot(
            "php /var/lib/mediawiki/maintenance/run.php install --confpath /tmp --scriptpath=/"
            f" --server http://{SITE} --dbtype sqlite --dbpath {self.data} --dbname wiki"
            f" --pass {PASSWORD} Wiki Admin"
        )
        generated = self.first.type("cat /tmp/LocalSettings.php")
        settings = generated + recipe("mediawiki", "php") + WIKI_SETTINGS
        for host in self.three:
            host.write("/etc/mediawiki/LocalSettings.php", settings)

    def api(self, host, **fields):
        answer = json.loads(self.browser.form(host, "/api.php", format="json", **fields))
        self.assertNotIn("error", answer)
        return answer

    def token_of(self, host, kind):
        answer = self.api(host, action="query", meta="tokens", type=kind)
        return answer["query"]["tokens"][f"{kind}token"]

    def test_recipe_mediawiki(self):
        self.create_wiki()
        self.start_on_first_host()
        self.connect(manual.steps("RECIPES.md#mediawiki"))
        db1, db2, db3 = self.three
        secret = {"lgpassword": PASSWORD, "lgtoken": self.token_of(db1, "login")}
        login = self.api(db2, action="login", lgname="Admin", **secret)
        self.assertEqual(login["login"]["result"], "Success")
        as_user = {"token": self.token_of(db3, "csrf"), "assert": "user"}

        def edit(number, host, next_host):
            title, text = f"Page {number}", f"Text {number}"
            self.api(host, action="edit", title=title, text=text, **as_user)
            page = self.api(next_host, action="parse", page=title, prop="wikitext")
            self.assertEqual(page["parse"]["wikitext"]["*"], text)

        self.in_parallel(edit, COUNT // 4)
        for host in self.three:
            self.assertEqual(host.type(f"stat -c %a {self.data}/wiki.sqlite"), "600\n")
        self.assertHealthy(self.three)
        say(f"one session on all hosts, and {COUNT // 4} edits, each read on another host")
