"""Keeps a WebSocket open for each URL, and sends on it until the server says "stop". After a close, it tries the next URL."""
import asyncio
import itertools
import json
import sys

import websockets


async def send(socket, result):
    try:
        while True:
            await socket.send("hello")
            result["sent"] += 1
            await asyncio.sleep(0.02)
    except websockets.ConnectionClosed:
        pass


async def stay(urls, first):
    result = {"sent": 0, "closes": []}
    for turn in itertools.count(first):
        try:
            socket = await websockets.connect(urls[turn % len(urls)])
        except (OSError, websockets.InvalidHandshake):
            await asyncio.sleep(0.02)
            continue
        sending = asyncio.create_task(send(socket, result))
        try:
            while await socket.recv() != "stop":
                pass
            await socket.close()
            return result
        except websockets.ConnectionClosed as closed:
            result["closes"].append(socket.close_code if closed.rcvd and closed.sent else -socket.close_code)
        finally:
            await sending


async def main():
    urls = json.loads(sys.argv[1])["urls"]
    print(json.dumps(await asyncio.gather(*(stay(urls, i) for i in range(len(urls))))))


asyncio.run(main())
