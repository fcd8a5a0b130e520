"""Cuts a node off from its peers, without privileges.

Each node advertises the port of a relay in this process. While a node is cut
off, the relays stop forwarding its connections, as a silent network would."""

import contextlib
import os
import pathlib
import select
import socket
import threading
import time

import marmot


def has_port(node, port):
    """Returns True if the node's process has a TCP socket with this local port."""
    rows = [
        row.split() for row in pathlib.Path("/proc/net/tcp").read_text().splitlines()
    ]
    sockets = {f"socket:[{r[9]}]" for r in rows if r[1].endswith(f":{port:04X}")}
    for fd in pathlib.Path(f"/proc/{node.process.pid}/fd").glob("*"):
        with contextlib.suppress(OSError):
            if os.readlink(fd) in sockets:
                return True
    return False


class Network:
    """Create it before the nodes start, and start them with flags(node)."""

    def __init__(self, cluster):
        self.cluster, self.cut_off, self.ports = cluster, set(), {}
        self.listeners = []
        for node in cluster.nodes:
            listener = socket.create_server(("127.0.0.1", node.port))
            self.ports[node] = marmot.free_port()
            self.listeners.append(listener)
            self._thread(self._accept, listener, node)

    def flags(self, node):
        return "-bind", f"127.0.0.1:{self.ports[node]}", "-advertise", node.address()

    def close(self):
        self.cut_off.clear()
        for listener in self.listeners:
            listener.shutdown(socket.SHUT_RDWR)
            listener.close()

    @staticmethod
    def _thread(target, *args):
        threading.Thread(target=target, args=args, daemon=True).start()

    def _accept(self, listener, node):
        with contextlib.suppress(OSError):
            while True:
                client, (_, port) = listener.accept()
                self._thread(self._relay, client, port, node)

    def _relay(self, client, port, node):
        with contextlib.suppress(OSError), client, socket.socket() as server:
            running = [n for n in self.cluster.nodes if n.process is not None]
            ends = {node, *(n for n in running if has_port(n, port))}
            server.connect(("127.0.0.1", self.ports[node]))
            for end in client, server:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while True:
                source = select.select([client, server], [], [])[0][0]
                while ends & self.cut_off:
                    time.sleep(0.05)
                if not (data := source.recv(1 << 16)):
                    return
                (server if source is client else client).sendall(data)
