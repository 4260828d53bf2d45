"""Sends messages at once and closes, without reading. It prints how the WebSocket has ended."""
import asyncio
import json
import sys

import websockets


async def main():
    job = json.loads(sys.argv[1])
    async with websockets.connect(job["urls"][0], max_queue=None, ping_interval=1, ping_timeout=3) as socket:
        for _ in range(job["count"]):
            await socket.send("hello")
    print(json.dumps([{"code": socket.close_code, "reason": socket.close_reason}]))


asyncio.run(main())
