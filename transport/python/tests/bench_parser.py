"""Compares the package's HTTP with the standard library's: python3 bench_parser.py HOST:PORT of a node.

It prints this process's CPU time for one exchange. Each way has 15 turns, and its median counts.
"""

import asyncio
import http.client
import io
import statistics
import sys
import time
from collections.abc import Awaitable, Callable

from stint._aiopool import Pool, Stopwatch
from stint._core.node import _Node
from stint._core.pool import _Pool
from stint._core.request import _Request, _RequestWriter
from stint._core.routes import _CHECK

EXCHANGES = 300  # in a turn
TIMEOUT = 10


class Peek(_Request):
    route = _CHECK
    headers = {"Content-Type": "application/json"}

    def encode(self, seconds: float) -> bytes:
        return b'{"checks":[{"key":"bench","limits":["1/1s"],"hits":0}]}'


async def compare(node: _Node) -> None:
    peek, blocking_pool, pool, writer = Peek(), _Pool(node, None), Pool(node, None), _RequestWriter(node)
    connection = http.client.HTTPConnection(node.host, node.port, timeout=TIMEOUT)
    incoming, outgoing = await asyncio.open_connection(node.host, node.port)

    async def own_blocking() -> bytes:
        return blocking_pool.post(peek, TIMEOUT).body

    async def http_client() -> bytes:
        connection.request("POST", peek.route.path, peek.encode(TIMEOUT), peek.headers)
        return connection.getresponse().read()

    async def own_asyncio() -> bytes:
        return (await pool.post(peek, TIMEOUT, Stopwatch())).body

    async def streams() -> bytes:
        outgoing.write(writer.encode(peek, TIMEOUT))
        async with asyncio.timeout(TIMEOUT):
            await incoming.readline()
            headers = http.client.parse_headers(io.BytesIO(await incoming.readuntil(b"\r\n\r\n")))
            return await incoming.readexactly(int(headers["Content-Length"]))

    turns: dict[Callable[[], Awaitable[bytes]], list[float]] = {own_blocking: [], http_client: [], own_asyncio: [], streams: []}
    for _ in range(15):
        for exchange, seconds in turns.items():
            began = time.process_time()
            for _ in range(EXCHANGES):
                assert b'"allowed"' in await exchange()
            seconds.append((time.process_time() - began) / EXCHANGES)
    for exchange, seconds in turns.items():
        print(f"{exchange.__name__:13} {statistics.median(seconds) * 1e6:4.0f} µs")
    outgoing.close()


if __name__ == "__main__":
    asyncio.run(compare(_Node(sys.argv[1])))
