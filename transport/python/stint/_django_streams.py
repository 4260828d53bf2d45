"""Reports the streaming responses of Django for requests that have a ticket."""

import asyncio
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Any

from django.core.signals import request_finished

from stint._blocking import Reporter
from stint._middleware import MAX_DRAIN_SECONDS, Ticket


def observe_stream(
    response: Any, ticket: Ticket, reporter: Reporter, look_for_client: Callable[[], bool], loop: asyncio.AbstractEventLoop | None
) -> None:
    """Reports the status if it is due, and makes the response report the rest. loop is the server's, if it is known."""
    if ticket.is_report_due():
        reporter.report(ticket)
    stream: _Stream | _AsyncStream
    if getattr(response, "is_async", False):
        stream = _AsyncStream(response.streaming_content, ticket, reporter, loop)
    else:
        stream = _Stream(response.streaming_content, ticket, reporter, look_for_client)
    response.streaming_content = stream
    # Django closes the view's own iterator first, and then nothing could be drained.
    response._resource_closers.insert(0, stream.stop)
    _open.streams.append(stream)


class _OpenStreams(threading.local):
    """The streams of the current request. Under ASGI too, its blocking code has a thread of its own."""

    def __init__(self) -> None:
        self.streams: list[_Stream | _AsyncStream] = []


_open = _OpenStreams()


def _stop_open_streams(**_: object) -> None:
    """Django never closes a response that other middleware has replaced, for example with a 304."""
    while _open.streams:
        _open.streams.pop().stop()


request_finished.connect(_stop_open_streams)


class _Stream:
    def __init__(self, parts: Iterator[bytes], ticket: Ticket, reporter: Reporter, look_for_client: Callable[[], bool]) -> None:
        self._parts = parts
        self._ticket = ticket
        self._reporter = reporter
        self._look_for_client = look_for_client

    def __iter__(self) -> _Stream:
        return self

    def __next__(self) -> bytes:
        try:
            part = next(self._parts, None)
        except BaseException:
            self._look_for_client()
            self._reporter.report(self._ticket, self._ticket.failure())
            raise
        self._look_for_client()
        ending = self._ticket.ending_after(part)
        if ending or self._ticket.is_report_due():
            self._reporter.report(self._ticket, ending)
        if part is None:
            raise StopIteration
        return part

    def stop(self) -> None:
        self._reporter.abandon(self._ticket, self)


class _AsyncStream:
    """Reads the view's iterator in a task of its own, which can outlast the request that Django cancels."""

    _running: set[asyncio.Task[None]] = set()  # the event loop holds only weak references

    def __init__(
        self, parts: AsyncIterator[bytes], ticket: Ticket, reporter: Reporter, loop: asyncio.AbstractEventLoop | None
    ) -> None:
        self._parts = parts
        self._ticket = ticket
        self._reporter = reporter
        self._loop = loop
        self._task: asyncio.Task[None] | None = None
        self._queue: asyncio.Queue[bytes | Exception | None] | None = None  # while the server reads
        self._is_stopped = False

    def __aiter__(self) -> _AsyncStream:
        return self

    async def __anext__(self) -> bytes:
        if self._queue is None:
            self._queue = asyncio.Queue(1)
            self._start()
        part = await self._queue.get()
        if isinstance(part, Exception):
            raise part
        if part is None:
            raise StopAsyncIteration
        return part

    def stop(self) -> None:
        """Ends the request if nobody has read the stream to its end. Any thread can call it."""
        if self._is_stopped:
            return
        self._is_stopped = True
        if self._loop and not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._leave)
        else:
            self._reporter.report(self._ticket, "abandoned")

    def _start(self) -> asyncio.Task[None]:
        self._loop = asyncio.get_running_loop()
        task = self._task = self._loop.create_task(self._read())
        self._running.add(task)
        task.add_done_callback(self._running.discard)
        return task

    def _leave(self) -> None:
        ticket = self._ticket
        ticket.has_client_left = not ticket.has_ended
        queue, self._queue = self._queue, None
        if queue and queue.full():
            queue.get_nowait()  # the task may be waiting for room
        task = self._task or self._start()
        seconds = MAX_DRAIN_SECONDS if ticket.drains else 0  # the token counts come last
        timer = asyncio.get_running_loop().call_later(seconds, task.cancel)
        task.add_done_callback(lambda _: timer.cancel())

    async def _read(self) -> None:
        try:
            async for part in self._parts:
                await self._pass_on(part)
            await self._pass_on(None)
        except asyncio.CancelledError:
            await self._report("abandoned")
            raise
        except Exception as error:
            await self._report(self._ticket.failure())
            if self._queue:
                await self._queue.put(error)

    async def _pass_on(self, part: bytes | None) -> None:
        ending = self._ticket.ending_after(part)
        if ending or self._ticket.is_report_due():
            await self._report(ending)
        if self._queue:
            await self._queue.put(part)
        else:
            await asyncio.sleep(0)  # an iterator that never waits must not block the event loop

    async def _report(self, ending: str | None) -> None:
        await asyncio.shield(asyncio.to_thread(self._reporter.report, self._ticket, ending))
