"""Clients that write rows through a Service, and read each one back through it."""

import collections
import concurrent.futures
import http.client
import itertools
import json
import threading
import time
import urllib.parse
import urllib.request

INTERVAL_S = 0.2
TIMEOUT_S = 15
ERRORS = OSError, http.client.HTTPException

Attempt = collections.namedtuple("Attempt", "began seconds error")


class Client:
    """Each request has its own connection, and a slow one delays no other."""

    def __init__(self, address):
        self.address, self.headers = address, {"Content-Type": "application/json"}
        self.acknowledged, self.numbers = set(), itertools.count(1)

    def ask(self, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        return self.send(path, data, self.headers)

    def send(self, path, data, headers):
        request = urllib.request.Request(f"http://{self.address}{path}", data, headers)
        with urllib.request.urlopen(request, timeout=TIMEOUT_S) as answer:
            return json.load(answer)

    def attempt(self):
        number, began, error = next(self.numbers), time.monotonic(), None
        try:
            self.write(number)
            self.acknowledged.add(number)
            self.read(number)
        except ERRORS as failure:
            verb = "read" if number in self.acknowledged else "write"
            error = f"{time.strftime('%T')} {verb}: {failure}"
        return Attempt(began, time.monotonic() - began, error)


class Django(Client):
    def write(self, number):
        self.ask(f"/rows/{number}", {})

    def read(self, number):
        self.ask(f"/rows/{number}")

    def rows(self):
        return set(self.ask("/rows")["rows"])


class PocketBase(Client):
    RECORDS = "/api/collections/rows/records"

    def create_collections(self, mail, password):
        login = {"identity": mail, "password": password}
        answer = self.ask("/api/collections/_superusers/auth-with-password", login)
        self.headers["Authorization"] = answer["token"]
        self.ask("/api/collections", {"name": "rows", "type": "base"})
        fields = [{"name": "file", "type": "file"}]
        self.ask(
            "/api/collections", {"name": "uploads", "createRule": "", "fields": fields}
        )

    def upload(self, value):
        """Stores `value` as a JSON file, and returns the path for ask()."""
        body = (
            '--part\r\nContent-Disposition: form-data; name="file"; filename="a.json"'
            f"\r\n\r\n{json.dumps(value)}\r\n--part--\r\n"
        )
        headers = {"Content-Type": "multipart/form-data; boundary=part"}
        record = self.send("/api/collections/uploads/records", body.encode(), headers)
        return f"/api/files/uploads/{record['id']}/{record['file']}"

    def write(self, number):
        self.ask(self.RECORDS, {"id": f"{number:015}"})

    def read(self, number):
        self.ask(f"{self.RECORDS}/{number:015}")

    def rows(self):
        found = set()
        for page in itertools.count(1):
            items = self.ask(f"{self.RECORDS}?perPage=1000&page={page}")["items"]
            if not items:
                break
            found.update(int(item["id"]) for item in items)
        return found


class Ntfy(Client):
    """A row is a message in the topic `rows`."""

    def messages(self, query=""):
        url = f"http://{self.address}/rows/json?poll=1{query}"
        with urllib.request.urlopen(url, timeout=TIMEOUT_S) as answer:
            return [json.loads(line) for line in answer]

    def upload(self, value):
        """Stores `value` as an attachment, and returns the path for ask()."""
        message = self.send("/uploads", json.dumps(value).encode(), {"Filename": "a.json"})
        return urllib.parse.urlsplit(message["attachment"]["url"]).path

    def write(self, number):
        self.send("/rows", str(number).encode(), {})

    def read(self, number):
        if not self.messages(f"&message={number}"):
            raise OSError(f"message {number} is missing")

    def rows(self):
        return {int(message["message"]) for message in self.messages()}


class Load:
    """A context in which a client makes attempts at a fixed rate."""

    def __init__(self, client):
        self.client, self.futures, self.began = client, [], time.monotonic()
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.run)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stopped.set()
        self.thread.join()

    def run(self):
        with concurrent.futures.ThreadPoolExecutor(200) as pool:
            while not self.stopped.wait(INTERVAL_S):
                self.futures.append(pool.submit(self.client.attempt))

    def is_steady(self, since):
        """Returns True if 25 recent attempts, all after `since`, have succeeded."""
        recent = [f.result() for f in self.futures[-30:-5] if f.done()]
        return sum(a.began > since and not a.error for a in recent) == 25

    def failures(self):
        return [f.result() for f in self.futures if f.result().error]

    def last_failure_s(self):
        return max((a.began - self.began for a in self.failures()), default=0)

    def longest_s(self):
        attempts = (future.result() for future in self.futures)
        return max(a.seconds for a in attempts if not a.error)
