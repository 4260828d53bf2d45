"""HTTP/1.1 connections for the asyncio client. The standard library has no asynchronous HTTP client."""

from __future__ import annotations

import asyncio
import contextlib
import re
import ssl
import time
from collections.abc import Awaitable
from typing import TypeVar

from stint._core.batch import _Batch
from stint._core.node import _Node
from stint._core.pool import _IDLE_SECONDS
from stint._core.response import _NothingSpent, _Response

_T = TypeVar("_T")


class Stopwatch:
    """Limits the time of an attempt. It counts only the time in which the event loop runs.

    After a stall, a plain timer would fire before the loop has read the response that arrived long ago.
    """

    _TICKS = 20  # each is a turn of the loop, and an exchange with TLS takes about half as many

    def __init__(self) -> None:
        self.seconds = 0.0

    async def limit(self, work: Awaitable[_T], seconds: float) -> _T:
        """Raises TimeoutError if the work takes too long. Unlike asyncio.wait_for, it never swallows a cancellation."""
        task, tick = asyncio.ensure_future(work), seconds / self._TICKS
        try:
            for _ in range(self._TICKS):
                began = time.monotonic()
                await asyncio.wait([task], timeout=tick)
                self.seconds += min(time.monotonic() - began, tick)
                if task.done():
                    return task.result()
            raise TimeoutError("timed out")
        finally:
            if not task.cancel() and not task.cancelled():
                task.exception()  # otherwise asyncio logs one that came together with a cancellation


class Pool:
    """The connections of the running event loop to one node. The client bounds how many are in use."""

    def __init__(self, node: _Node, tls: ssl.SSLContext | None) -> None:
        self._node = node
        self._tls = tls if node.https else None
        self._idle: list[_Connection] = []

    async def post(self, batch: _Batch, seconds: float, stopwatch: Stopwatch) -> _Response:
        """Sends the batch's pending items. Raises OSError if the node fails."""
        connection = self._reuse() or await self._connect(seconds, stopwatch)
        try:
            seconds = max(seconds - stopwatch.seconds, seconds / 2)
            body = batch.encode(seconds)
            response = await stopwatch.limit(connection.exchange(self._encode(batch, body)), seconds)
        except BaseException:  # including cancellation: the next caller must not read this response
            connection.close()
            raise
        self._idle.append(connection)
        return response

    def close(self) -> None:
        while self._idle:
            self._idle.pop().close()

    def _encode(self, batch: _Batch, body: bytes) -> bytes:
        host = f"[{self._node.host}]" if ":" in self._node.host else self._node.host
        headers = {"Host": f"{host}:{self._node.port}", "Content-Length": str(len(body)), **batch.headers}
        head = f"POST {batch.route.path} HTTP/1.1\r\n"
        for name, value in headers.items():
            if re.search(r"[\r\n]", value):
                raise ValueError(f"the header {name} contains a line break")
            head += f"{name}: {value}\r\n"
        return head.encode("latin-1") + b"\r\n" + body

    def _reuse(self) -> _Connection | None:
        while self._idle:
            connection = self._idle.pop()
            if connection.is_reusable():
                return connection
            connection.close()
        return None

    async def _connect(self, seconds: float, stopwatch: Stopwatch) -> _Connection:
        connecting = asyncio.ensure_future(asyncio.open_connection(self._node.host, self._node.port, ssl=self._tls))
        try:
            return _Connection(*await stopwatch.limit(connecting, seconds))
        except OSError as error:
            raise _NothingSpent(str(error)) from error
        except asyncio.CancelledError:
            if connecting.done() and not connecting.cancelled() and not connecting.exception():
                _Connection(*connecting.result()).close()
            raise


class _Connection:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer
        self._last_used = time.monotonic()

    def is_reusable(self) -> bool:
        closed = self._reader.at_eof() or self._writer.is_closing()
        return not closed and time.monotonic() - self._last_used < _IDLE_SECONDS

    def close(self) -> None:
        with contextlib.suppress(RuntimeError):  # its event loop is closed
            self._writer.transport.abort()

    async def exchange(self, request: bytes) -> _Response:
        self._writer.write(request)
        try:
            return await self._read_response()
        except asyncio.IncompleteReadError as error:
            raise OSError("the connection closed before the response was complete") from error
        except (ValueError, IndexError, asyncio.LimitOverrunError) as error:
            raise OSError(f"malformed response: {error}") from error

    async def _read_response(self) -> _Response:
        head = await self._reader.readuntil(b"\r\n\r\n")
        status_line, *lines = head.decode("latin-1").lower().split("\r\n")
        status = int(status_line.split()[1])
        headers = {name: value.strip() for name, _, value in (line.partition(":") for line in lines)}
        if "chunked" in headers.get("transfer-encoding", ""):  # a proxy in front of the node may send it
            body = await self._read_chunks()
        elif "content-length" in headers:
            body = await self._reader.readexactly(int(headers["content-length"]))
        else:
            body = await self._reader.read()
        closes = "close" in headers.get("connection", "") or status_line.startswith("http/1.0")
        if closes:
            self.close()
        self._last_used = time.monotonic()
        return _Response(status, headers.get("content-type", ""), body, closes)

    async def _read_chunks(self) -> bytes:
        body = b""
        while True:
            size_line = await self._reader.readuntil(b"\r\n")
            size = int(size_line.partition(b";")[0], 16)
            if size == 0:
                break
            body += (await self._reader.readexactly(size + 2))[:size]
        while await self._reader.readuntil(b"\r\n") != b"\r\n":  # trailers
            pass
        return body
