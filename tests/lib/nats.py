"""A real nats-server with JetStream on loopback, and as much of its protocol as
a reader needs."""

import base64
import json
import shutil
import signal
import socket
import subprocess

import marmot

SERVER = shutil.which("nats-server") or shutil.which(
    "nats-server", path="/usr/sbin:/sbin"
)
PROGRAM = marmot.MARMOT.parent / "marmot-nats"


def missing():
    """Why there are no tests with it here, or None."""
    if SERVER is None:
        return "nats-server is not installed"
    return None if PROGRAM.exists() else "marmot-nats is not built (libnats-dev)"


class Server:
    """It keeps its port and its streams over a restart."""

    def __init__(self, folder, *flags):
        self.folder, self.flags = folder / "nats", flags
        self.port = marmot.free_port()
        self.process = None
        self.start()

    def start(self):
        command = [SERVER, "-a", "127.0.0.1", "-p", self.port, "-js"]
        with open(f"{self.folder}.log", "a") as log:
            self.process = marmot.spawn(
                [*command, "-sd", self.folder, *self.flags],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

        def answers():
            try:
                Client(self.port).close()
                return True
            except OSError:
                return False

        assert marmot.eventually(answers), "nats-server does not answer"

    def kill(self):
        self.process.send_signal(signal.SIGKILL)
        self.process.wait()

    def url(self, rest=""):
        return f"nats://127.0.0.1:{self.port}{rest}"

    def client(self):
        return Client(self.port)


class Client:
    """One connection. Messages are (subject, {header: value}, text)."""

    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=10)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.lines = self.socket.makefile("rb")
        self.lines.readline()  # INFO
        self.number, self.inbox = 0, None
        self.send("CONNECT", '{"verbose":false,"headers":true}')
        self.send("PING")
        while self.lines.readline() not in (b"PONG\r\n", b""):
            pass

    def send(self, *words, body=None):
        text = " ".join(map(str, words)).encode() + b"\r\n"
        self.socket.sendall(text if body is None else text + body + b"\r\n")

    def subscribe(self, subject):
        self.number += 1
        self.send("SUB", subject, self.number)
        self.send("PING")
        while self.lines.readline() != b"PONG\r\n":
            pass

    def next(self):
        """The next message; waits for it."""
        while True:
            line = self.lines.readline()
            words = line.split()
            if not line:
                raise EOFError
            if words[0] == b"PING":
                self.send("PONG")
            elif words[0] in (b"MSG", b"HMSG"):
                body = self.lines.read(int(words[-1]) + 2)[:-2]
                cut = int(words[-2]) if words[0] == b"HMSG" else 0
                return words[1].decode(), headers(body[:cut]), body[cut:].decode()

    def request(self, subject, body=None):
        """The answer of the JetStream API."""
        if self.inbox is None:
            self.inbox = "_INBOX.tests"
            self.subscribe(self.inbox)
        data = b"" if body is None else json.dumps(body).encode()
        self.send("PUB", subject, self.inbox, len(data), body=data)
        return json.loads(self.next()[2])

    def stream(self, name, last_only=False):
        """All messages that it has, in order."""
        state = self.request(f"$JS.API.STREAM.INFO.{name}")
        if "state" not in state:
            return []
        found, last = [], state["state"]["last_seq"]
        for number in range(last if last_only else 1, last + 1):
            answer = self.request(f"$JS.API.STREAM.MSG.GET.{name}", {"seq": number})
            message = answer.get("message")
            if message:
                found.append(
                    (
                        message["subject"],
                        headers(base64.b64decode(message["hdrs"])),
                        base64.b64decode(message["data"]).decode(),
                    )
                )
        return found

    def close(self):
        self.lines.close()
        self.socket.close()


def headers(text):
    lines = text.decode().split("\r\n")[1:]
    return dict(line.split(": ", 1) for line in lines if ": " in line)
