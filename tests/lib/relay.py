"""Slow and broken links between nodes on loopback.

Each node advertises the port of a relay in this process. The relay learns the
dialling node from the address in its hello, so the nodes must not use TLS.
"""

import asyncio
import threading
import time

import marmot


class Relay:
    """Call this before the nodes of `cluster` start."""

    def __init__(self, cluster):
        self.delay = {}  # The one-way delay of each node's links, in seconds.
        self.rate = {}  # The bytes per second of each node's links.
        self.cut = set()  # Nothing passes to or from these nodes.
        self.front = {node.id: marmot.free_port() for node in cluster.nodes}
        self.loop = asyncio.new_event_loop()
        self.servers = [self.loop.run_until_complete(self.listen(node))
                        for node in cluster.nodes]
        for node in cluster.nodes:
            node.advertise = f"127.0.0.1:{self.front[node.id]}"
        self.thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self.thread.start()

    def close(self):
        async def end():
            for server in self.servers:
                server.close()
            tasks = asyncio.all_tasks() - {asyncio.current_task()}
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

        asyncio.run_coroutine_threadsafe(end(), self.loop).result(10)
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()
        self.loop.close()

    async def listen(self, node):
        async def accept(reader, writer):
            far = None
            try:
                hello = await reader.read(1 << 16)
                ends = {node.id} | {i for i, port in self.front.items()
                                    if f"127.0.0.1:{port}".encode() in hello}
                back, far = await asyncio.open_connection("127.0.0.1", node.port)
                await asyncio.gather(self.carry(reader, far, ends, hello),
                                     self.carry(back, writer, ends, b""))
            except (OSError, asyncio.CancelledError):
                pass
            finally:
                writer.close()
                if far is not None:
                    far.close()

        return await asyncio.start_server(accept, "127.0.0.1", self.front[node.id])

    async def carry(self, reader, writer, ends, data):
        queue = asyncio.Queue()
        delivery = asyncio.ensure_future(self.deliver(queue, writer, ends))
        try:
            while True:
                rate = min(self.rate.get(i, float("inf")) for i in ends)
                data = data or await reader.read(1 << (12 if rate < 1e9 else 16))
                if rate < 1e9:
                    await asyncio.sleep(len(data) / rate)
                delay = max(self.delay.get(i, 0) for i in ends)
                queue.put_nowait((time.monotonic() + delay, data))
                if not data:
                    return await delivery
                data = b""
        finally:
            delivery.cancel()

    async def deliver(self, queue, writer, ends):
        while True:
            due, data = await queue.get()
            if due > time.monotonic():
                await asyncio.sleep(due - time.monotonic())
            while ends & self.cut:
                await asyncio.sleep(0.01)
            if not data or writer.is_closing():
                return writer.close()
            writer.write(data)
