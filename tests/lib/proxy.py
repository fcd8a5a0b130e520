"""A TCP proxy that makes the links between nodes slow or faulty, without root.

Each node advertises a port of the proxy. The proxy recognizes the dialing node by
the address in its hello, so the nodes must not use TLS. It runs as a process of its
own, so that a busy test cannot delay the traffic.

A rule applies to the bytes that one node sends to another, on any connection:

    drop     If true, nothing arrives until the rule ends.
    lose     Like drop, but the connections are cut when the rule ends.
    latency  Every byte arrives this many seconds later.
    rate     At most this many bytes pass per second.
    delay    Each chunk occupies the link for about this many seconds.
    stall    With this probability, a chunk is 0.2 to 1 s late.
    garble   With this probability, one bit of a chunk changes.
    cut      With this probability, a chunk cuts the connection.
"""

import asyncio
import contextlib
import functools
import json
import random
import subprocess
import sys
import time

import marmot

HOST = "127.0.0.1"
CHUNK, CHUNK_WITH_RATE = 1 << 16, 1 << 12
BURST = 0.1  # A link with a rate makes up for this many seconds that the proxy overslept.


class Network:
    """Controls the proxy. Create it before the nodes start."""

    def __init__(self, nodes):
        self.ids, self.faults = [node.id for node in nodes], {}
        self.process = marmot.spawn(
            [marmot.PYTHON, __file__], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        for node in nodes:
            port = marmot.free_port()
            node.advertise = f"{HOST}:{port}"
            self._call("listen", node.id, port, node.port)

    def _call(self, *command):
        self.process.stdin.write(json.dumps(command).encode() + b"\n")
        self.process.stdin.flush()
        if not self.process.stdout.readline():
            raise RuntimeError("the proxy has died")

    def links(self, node_id):
        """Returns the pairs for all traffic to and from a node."""
        return [pair for i in self.ids for pair in ((node_id, i), (i, node_id))]

    def set(self, name, pairs, **rule):
        """Applies a rule to (from, to) pairs of ids. Rules with other names remain."""
        self.faults[name] = list(pairs), rule
        self._call("set_rules", *self.faults.values())

    def clear(self, name):
        self.faults.pop(name, None)
        self._call("set_rules", *self.faults.values())

    def reset(self):
        """Cuts all connections once."""
        self._call("reset")

    def close(self):
        self.process.kill()
        self.process.communicate()


class Proxy:
    def __init__(self):
        self.rules, self.changed = {}, asyncio.Event()
        self.free = {}  # This maps a pair to the time when its rate allows more.
        self.ids = {}  # This maps an advertised address to its node.
        self.connections = {}  # This maps a connection's task to its two pairs.

    async def listen(self, node_id, port, node_port):
        self.ids[f"{HOST}:{port}".encode()] = node_id
        accept = functools.partial(self.accept, node_id, node_port)
        await asyncio.start_server(accept, HOST, port)

    async def set_rules(self, *faults):
        lost = [pair for pair, rule in self.rules.items() if rule.get("lose")]
        self.rules = {}
        for pairs, rule in faults:
            for pair in pairs:
                self.rules.setdefault(tuple(pair), {}).update(rule)
        for task, pairs in self.connections.items():
            if any(pair in lost and not self.blocked(pair) for pair in pairs):
                task.cancel()
        self.changed.set()
        self.changed = asyncio.Event()

    async def reset(self):
        for task in self.connections:
            task.cancel()

    def rule(self, pair, name):
        return self.rules.get(pair, {}).get(name, 0)

    def blocked(self, pair):
        return self.rule(pair, "drop") or self.rule(pair, "lose")

    async def passable(self, *pairs):
        while any(map(self.blocked, pairs)):
            await self.changed.wait()

    async def identify(self, reader):
        """Returns the id of the dialing node, and the bytes that were read."""
        hello = b""
        while data := await reader.read(CHUNK):
            hello += data
            for address, node_id in self.ids.items():
                if address in hello:
                    return node_id, hello
        raise ConnectionResetError

    async def accept(self, target, port, reader, writer):
        writers, tasks = [writer], []
        with contextlib.suppress(OSError, asyncio.CancelledError):
            source, hello = await self.identify(reader)
            out, back = (source, target), (target, source)
            self.connections[asyncio.current_task()] = out, back
            await self.passable(out, back)
            far_reader, far_writer = await asyncio.open_connection(HOST, port)
            writers.append(far_writer)
            tasks += self.forward(out, reader, far_writer, hello)
            tasks += self.forward(back, far_reader, writer, b"")
            await asyncio.gather(*tasks)
        self.connections.pop(asyncio.current_task(), None)
        for task in tasks:
            task.cancel()
        for end in writers:
            end.transport.abort()

    def forward(self, pair, reader, writer, first):
        """Starts the tasks of one direction. At its end, one of them raises OSError."""
        in_flight = asyncio.Queue(64)

        async def receive(data):
            with contextlib.suppress(OSError):
                while data := data or await reader.read(self.chunk_size(pair)):
                    data = await self.impair(pair, data)
                    due = time.monotonic() + self.rule(pair, "latency")
                    await in_flight.put((due, data))
                    data = b""
            await in_flight.put((0, b""))

        async def deliver():
            while True:
                due, data = await in_flight.get()
                if due > time.monotonic():
                    await asyncio.sleep(due - time.monotonic())
                await self.passable(pair)  # A partition also hides a closed connection.
                if not data:
                    raise ConnectionResetError
                writer.write(data)
                await writer.drain()

        return map(asyncio.create_task, (receive(first), deliver()))

    def chunk_size(self, pair):
        return CHUNK_WITH_RATE if self.rule(pair, "rate") else CHUNK

    async def impair(self, pair, data):
        if rate := self.rule(pair, "rate"):
            now = time.monotonic()
            self.free[pair] = max(self.free.get(pair, 0), now - BURST) + len(data) / rate
            if self.free[pair] > now:
                await asyncio.sleep(self.free[pair] - now)
        if delay := self.rule(pair, "delay"):
            await asyncio.sleep(delay * random.uniform(0.5, 1.5))
        if random.random() < self.rule(pair, "stall"):
            await asyncio.sleep(random.uniform(0.2, 1))
        if random.random() < self.rule(pair, "garble"):
            data = bytearray(data)
            data[random.randrange(len(data))] ^= 1 << random.randrange(8)
        if random.random() < self.rule(pair, "cut"):
            raise ConnectionResetError
        return data


async def main():
    proxy = Proxy()
    while line := await asyncio.to_thread(sys.stdin.readline):
        method, *arguments = json.loads(line)
        await getattr(proxy, method)(*arguments)
        print(flush=True)


if __name__ == "__main__":
    asyncio.run(main())
