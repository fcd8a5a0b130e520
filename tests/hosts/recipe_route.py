"""What the tests of RECIPES.md share: three booted hosts, and an HTTP client.

Each test starts its application on db1 without Marmot, and gives it some data. It then
types the recipe's `marmot connect` on every host."""

import contextlib
import http.client
import http.cookiejar
import json
import os
import urllib.error
import urllib.parse
import urllib.request

import manual
from application_route import ApplicationRoute
from hosts import do, eventually
from recipe_programs import PATH, PROGRAMS, WORK

COUNT = int(os.environ.get("MARMOT_RECIPE_COUNT", "0"))
SITE = "app.example"
START_SECONDS = 300
UNIT = """\
[Service]
User={user}
WorkingDirectory={home}
Environment=PATH={path} {variables}
ExecStart={command}
Restart=on-failure
[Install]
WantedBy=multi-user.target
"""


def recipe(section, language):
    """Returns a block of RECIPES.md."""
    (block,) = manual.blocks(language)[f"RECIPES.md#{section}"]
    return block


class ToServer(urllib.request.HTTPHandler):
    """Sends each request to one server, whichever name its URL has."""

    def __init__(self, address, port):
        super().__init__()
        self.server = address, port

    def http_open(self, req):
        def connect(_, **options):
            return http.client.HTTPConnection(*self.server, **options)

        return self.do_open(connect, req)


class Client:
    """Keeps cookies and follows redirects, as a browser does. All hosts are one site."""

    def __init__(self, port):
        self.port, self.cookies, self.headers = port, http.cookiejar.CookieJar(), {}

    def text(self, host, path, body=None, **headers):
        opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}),
            urllib.request.HTTPCookieProcessor(self.cookies),
            ToServer(host.address, self.port),
        )
        request = urllib.request.Request(f"http://{SITE}{path}", body, self.headers | headers)
        try:
            with opener.open(request, timeout=START_SECONDS) as answer:
                return answer.read().decode(errors="replace")
        except urllib.error.HTTPError as error:
            raise AssertionError(f"{path}: {error} {error.read()[:300]!r}") from None

    def form(self, host, path, /, **fields):
        return self.text(host, path, urllib.parse.urlencode(fields).encode())

    def json(self, host, path, /, **fields):
        body = json.dumps(fields).encode() if fields else None
        text = self.text(host, path, body, **{"Content-Type": "application/json"})
        return json.loads(text or "null")

    def upload(self, host, path, file, **fields):
        """Posts a form with a text file, given as its field, name and content."""
        field, name, content = file
        parts = [f'"{key}"\r\n\r\n{value}' for key, value in fields.items()]
        parts.append(
            f'"{field}"; filename="{name}.txt"\r\nContent-Type: text/plain\r\n\r\n{content}'
        )
        start = "--part\r\nContent-Disposition: form-data; name="
        body = "".join(f"{start}{part}\r\n" for part in parts) + "--part--\r\n"
        headers = {"Content-Type": "multipart/form-data; boundary=part"}
        return json.loads(self.text(host, path, body.encode(), **headers))


class Recipe(ApplicationRoute):
    """A subclass sets these attributes, and defines configure(host)."""

    service = None  # It also names the user, unless `user` does.
    user = None
    home = None
    port = None
    health = "/"  # This path answers once the application has started.

    @classmethod
    def missing_input(cls):
        return None if COUNT else "make recipes runs it"

    def setUp(self):
        super().setUp()
        self.user = self.user or self.service
        self.browser = Client(self.port)
        self.three = [self.boot(number) for number in (1, 2, 3)]
        self.first = self.three[0]
        self.create_cluster(self.three, f"-user {self.user}")

    def install_application(self, host):
        WORK.mkdir(parents=True, exist_ok=True)
        do("mount", "--mkdir", "--bind", "-o", "ro", WORK, host.path(PROGRAMS))
        if self.home is not None:
            do("chroot", host.root, "useradd", "-rm", "-k", "/dev/null", "-d", self.home, self.user)
        self.configure(host)

    def write_unit(self, host, command, **variables):
        words = " ".join(f"{name}={value}" for name, value in variables.items())
        unit = UNIT.format(
            user=self.user, home=self.home, path=PATH, variables=words, command=command
        )
        host.write(f"/etc/systemd/system/{self.service}.service", unit)

    def without_marmot(self, command):
        """Runs a command as the application's user on db1, before it is connected."""
        return self.first.type(f"(cd {self.home or '/'} && runuser -u {self.user} -- {command})")

    def await_answer(self, host):
        def answers():
            with contextlib.suppress(AssertionError, OSError):
                Client(self.port).text(host, self.health)
                return True
            return False

        if not eventually(answers, START_SECONDS, 0.5):
            self.fail(host.type(f"marmot status; journalctl -n 40 -u {self.service}"))

    def start_on_first_host(self):
        self.first.type(f"systemctl start {self.service}")
        self.await_answer(self.first)

    def connect(self, steps):
        """Returns what the command has printed on all hosts."""
        (step,), printed = steps, ""
        for host in self.three:
            host.type(f"systemctl -q enable {self.service}")
            printed += step.on(host)
        self.assertHealthy(self.three)
        return printed
