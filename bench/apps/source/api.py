"""What the Python applications share. Package apps describes the API."""

import asyncio
import os
import time
import zlib
from collections.abc import AsyncIterator, Iterator
from typing import Any
from urllib.parse import parse_qs

NODES = [node for node in os.environ["NODES"].split(",") if node]
TIMEOUT = float(os.environ["TIMEOUT"])


class Plan:
    """The response that a request asks for."""

    def __init__(self, query: str, headers: Any, body: bytes) -> None:
        fields = parse_qs(query)
        if "mark" in fields:
            open(fields["mark"][0], "w").close()
        self.fails = "fail" in fields
        self.drops = "drop" in fields
        self.status = int(fields.get("status", ["200"])[0])
        self.parts = fields.get("part", ["hello"])
        self.parts[0] *= int(fields.get("repeat", ["1"])[0])
        self.until = fields.get("until", [""])[0]
        self.is_slow = "slow" in fields
        self.headers = {
            "Content-Type": "application/json",
            "X-Received": str(zlib.crc32(body)),
            "X-Seen": f"{headers.get('Accept-Encoding', '-')} {headers.get('Stint-Would-Deny', '-')}",
            **({"X-Cost": fields["cost"][0]} if "cost" in fields else {}),
            **({"Location": f"{fields['to'][0]}?{query}#{query}"} if "to" in fields else {}),
        }

    def must_wait(self) -> bool:
        return bool(self.until) and not os.path.exists(self.until)

    def think(self) -> None:
        while self.is_slow and self.must_wait():
            time.sleep(0.01)
        if self.fails:
            raise RuntimeError("the request asked for a failure")

    def last_part(self) -> str:
        if self.drops:
            raise RuntimeError("the request asked for a broken stream")
        return self.parts[-1]

    def stream(self) -> Iterator[str]:
        yield from self.parts[:-1]
        while self.must_wait():
            time.sleep(0.01)
            yield " "  # a server notices only in a write that its client has left
        yield self.last_part()

    async def async_stream(self) -> AsyncIterator[str]:
        for part in self.parts[:-1]:
            yield part
        while self.must_wait():
            await asyncio.sleep(0.01)
            yield " "
        yield self.last_part()
