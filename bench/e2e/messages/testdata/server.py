"""A WebSocket server that acknowledges each message, with "stop" after GET /stop.

GET /count/USER says how many messages it has received, and GET /open/USER how many WebSockets are open.
"""
import asyncio
import collections
import contextlib
import http
import sys
import urllib.parse

import websockets

received = collections.Counter()
opened = collections.Counter()
reply = "ok"


async def acknowledge(socket):
    user = urllib.parse.parse_qs(urllib.parse.urlsplit(socket.path).query)["user"][0]
    opened[user] += 1
    with contextlib.suppress(websockets.ConnectionClosed):
        async for _ in socket:
            received[user] += 1
            with contextlib.suppress(websockets.ConnectionClosed):  # further messages may be in its queue
                await socket.send(reply)
    opened[user] -= 1


async def report(path, _headers):
    global reply
    if path == "/stop":
        reply = "stop"
        return http.HTTPStatus.OK, [], b""
    for prefix, counter in (("/count/", received), ("/open/", opened)):
        if path.startswith(prefix):
            return http.HTTPStatus.OK, [], str(counter[path.removeprefix(prefix)]).encode()
    return None


async def main():
    async with websockets.serve(acknowledge, "127.0.0.1", int(sys.argv[1]), process_request=report, max_size=None):
        await asyncio.Future()


asyncio.run(main())
