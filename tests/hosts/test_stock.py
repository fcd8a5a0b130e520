"""Applications as their own manuals install them, with only the commands that Marmot prints."""

import re

import route
import stock_programs
from application_route import PATIENCE, ApplicationRoute
from hosts import eventually
from hosts_case import say

UNIT = "[Service]\nUser=shop\nRestart=always\nWorkingDirectory={}\nExecStart={}\n"
CURL = "curl -fsS -m 100"
URL = "http://localhost:8000"
TOKEN = "0123456789abcdef" * 2
UPLOADS = 12


class Stock(ApplicationRoute):
    """A subclass has a `name`, a `user` and a `database`. Its first host runs `setup`."""

    user, setup, page = "shop", ":", "/"

    def await_page(self, host):
        command = f"{CURL} -o /dev/null {URL}{self.page} 2>/dev/null && echo up; :"
        self.assertTrue(eventually(lambda: host.type(command), 3 * PATIENCE, 1), host.type("journalctl -n 40"))

    def start(self, count):
        cluster = [self.boot(number + 1) for number in range(count)]
        cluster[0].type(f"{self.setup} && systemctl start --no-block {self.name}")
        self.await_page(cluster[0])
        return cluster

    def connect(self, host, flags=""):
        words = f"-singleton -timeout 240 -check {URL}{self.page} {self.name} {self.database}"
        return host.type(f"marmot connect {words} {flags}")


class Uploads:
    """upload(host, name) returns the arguments with which curl downloads the file."""

    # A package creates a database on each host, and connect then names this flag.
    standby_flags = "-keep cluster"
    # Source files are uploads like any other.
    suffixes = "txt", "py"

    def store(self, host, stored):
        for _ in range(UPLOADS // 2):
            name = f"upload{len(stored)}.{self.suffixes[len(stored) % 2]}"
            host.write(f"/root/{name}", f"This is {name}\n")
            stored[name] = self.upload(host, name)

    def advice(self, host):
        def command():
            return re.search(r"marmot connect -add .*?\.service \S+", host.type("marmot status -all; :"))

        self.assertTrue(eventually(command, PATIENCE, 1), host.type("marmot status -all; :"))
        return command()[0]

    def check_update(self, three):
        """A subclass may change the program on all hosts."""

    def test_all_rows_and_uploads_survive_a_lost_host(self):
        first, *others = three = self.start(3)
        marmot = "tar xf marmot-*.tar.gz && marmot-*/bin/marmot"
        token = route.TOKEN.search(first.type(f"{marmot} init -user {self.user} db1 db2 db3"))[0]
        for host in others:
            host.type(f"echo {token} >token && {marmot} join <token")
        self.assertNotIn("-files", self.connect(first))
        for host in others:
            self.connect(host, self.standby_flags)
        self.assertHealthy(three)
        stored = {}
        self.store(first, stored)
        command = self.advice(others[0])
        say(command)
        self.assertEqual(re.findall(r"-files (\S+)", command), [self.uploads])
        self.assertEqual({self.verdict(host) for host in three}, {"degraded"})
        self.assertEqual(re.findall(r"-files (\S+?)\.?\s", self.connect(first, "-dry-run")), [self.uploads])
        for host in three:
            host.type(command)
        self.assertHealthy(three)
        self.check_update(three)
        active = self.active(three, self.name)
        self.await_page(active)
        self.store(active, stored)

        self.lose(active)
        three.remove(active)
        successor = self.active(three, self.name)
        self.await_page(successor)
        for name, words in stored.items():
            self.assertEqual(successor.type(f"{CURL} {words}"), f"This is {name}\n")
        say(f"{len(stored)} of {len(stored)} uploads and their rows are on {successor.name}")


class Redmine(Uploads, Stock):
    layer, name, user, page = stock_programs.REDMINE, "redmine", "www-data", "/robots.txt"
    database = "/var/lib/dbconfig-common/sqlite3/redmine/instances/default/redmine_default"
    uploads = "/var/lib/redmine/default/files"
    setup = f"""runuser -u www-data sqlite3 {database} "UPDATE users SET must_change_passwd = 0;
        INSERT INTO settings(name, value) VALUES('rest_api_enabled', '1')" """

    def install_application(self, host):
        """The package's example listens on a socket, and expects an idle machine."""
        unit = host.path("/usr/share/doc/redmine/examples/redmine-puma-default.service").read_text()
        unit = re.sub("unix:.*", "tcp://0.0.0.0:8000", unit).replace("WatchdogSec=10", "TimeoutStartSec=240")
        host.write("/etc/systemd/system/redmine.service", unit)

    def upload(self, host, name):
        words = f"-u admin:admin -H 'Content-Type: application/octet-stream' --data-binary @/root/{name}"
        number = re.search(r'"id":(\d+)', host.type(f"{CURL} {words} {URL}/uploads.json?filename={name}"))[1]
        return f"-u admin:admin {URL}/attachments/download/{number}.json"


class Trac(Uploads, Stock):
    layer, name = stock_programs.PYTHON, "trac"
    database, uploads = "/srv/trac/db/trac.db", "/srv/trac/files"
    setup = "runuser -u shop trac-admin /srv/trac permission add anonymous TRAC_ADMIN"

    def install_application(self, host):
        host.write("/etc/systemd/system/trac.service", UNIT.format("/", "tracd -s -p 8000 /srv/trac"))

    def boot(self, number):
        host = super().boot(number)
        host.type("install -d -o shop /srv/trac && runuser -u shop trac-admin /srv/trac initenv Shop sqlite:db/trac.db")
        return host

    def upload(self, host, name):
        form = f"-b trac_form_token={TOKEN} -F __FORM_TOKEN={TOKEN} -F action=new -F attachment=@/root/{name}"
        host.type(f"{CURL} {form} {URL}/attachment/wiki/WikiStart/")
        return f"{URL}/raw-attachment/wiki/WikiStart/{name}"


class Wagtail(Uploads, Stock):
    layer, name, page = stock_programs.PYTHON, "wagtail", "/admin/login/"
    database, uploads = "/srv/site/db.sqlite3", "/srv/site/media"
    suffixes = "txt", "csv"  # Wagtail refuses source files.
    manage = "runuser -u shop -- /opt/stock/bin/python /srv/site/manage.py"
    setup = f"""{manage} migrate &&
        DJANGO_SUPERUSER_PASSWORD=admin {manage} createsuperuser --no-input --username admin --email a@example.com"""

    def install_application(self, host):
        program = "/opt/stock/bin/gunicorn -t 200 -b :8000 mysite.wsgi"
        host.write("/etc/systemd/system/wagtail.service", UNIT.format("/srv/site", program))

    def boot(self, number):
        host = super().boot(number)
        host.type("install -d -o shop /srv/site && runuser -u shop /opt/stock/bin/wagtail start mysite /srv/site")
        return host

    def upload(self, host, name):
        form = f"-b csrftoken={TOKEN} -H 'X-CSRFToken: {TOKEN}'"
        if not host.path("/root/session").exists():
            said = host.type(f"{CURL} -i {form} -d username=admin -d password=admin {URL}{self.page}")
            host.write("/root/session", re.search(r"sessionid=\w+", said)[0])
        form = f"""-b "csrftoken={TOKEN}; $(cat /root/session)" -H 'X-CSRFToken: {TOKEN}'"""
        said = host.type(f"{CURL} {form} -F 'files[]=@/root/{name}' {URL}/admin/documents/multiple/add/")
        self.assertIn('"doc_id"', said)
        number = re.search(r'"doc_id": (\d+)', said)[1]
        return f"{URL}/documents/{number}/{name}"

    def check_update(self, three):
        three[0].type("marmot stop wagtail")
        for host in three:
            host.type("runuser -u shop -- sh -c 'echo Release 2 >/srv/site/home/templates/home/home_page.html'")
        three[0].type("marmot resume -timeout 240 wagtail")
        self.assertEqual(self.active(three, self.name).type(f"{CURL} {URL}/"), "Release 2\n")


class NoFiles:
    def test_nothing_needs_a_mirror(self):
        (host,) = self.start(1)
        host.type("tar xf marmot-*.tar.gz && marmot-*/bin/marmot init -user shop db1")
        said = self.connect(host, "-dry-run") + self.connect(host)
        host.type(f"{CURL} {self.request}")
        said += host.type(f"marmot drill {self.name} && marmot status -all")
        self.assertNotRegex(said, "-files|do not get")


class Isso(NoFiles, Stock):
    layer, name, page, database = stock_programs.PYTHON, "isso", "/info", "/srv/isso/comments.db"
    setup = "chown -R shop: /srv/isso"
    request = f"""--json '{{"text": "Hello there", "title": "Page"}}' {URL}/new?uri=/page"""

    def install_application(self, host):
        host.path("/srv/isso").mkdir()
        settings = f"[general]\ndbpath = {self.database}\nhost = {URL}/\n[server]\nlisten = {URL}/\n"
        host.write("/srv/isso/isso.cfg", settings)
        host.write("/etc/systemd/system/isso.service", UNIT.format("/srv/isso", "/opt/stock/bin/isso -c isso.cfg run"))


class Datasette(NoFiles, Stock):
    """It runs in a home directory."""

    layer, name, database = stock_programs.PYTHON, "datasette", "/home/shop/data.db"
    setup = f"""cp -rT /etc/skel /home/shop && echo 'title: Shop' >/home/shop/metadata.yaml &&
        sqlite3 {database} 'CREATE TABLE t(a)' && chown -R shop: /home/shop"""
    request = f"{URL}/data/t.json"

    def install_application(self, host):
        program = "/opt/stock/bin/datasette -p 8000 -m metadata.yaml data.db"
        host.write("/etc/systemd/system/datasette.service", UNIT.format("/home/shop", program))
