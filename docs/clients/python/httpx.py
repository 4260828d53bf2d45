"""Transports for httpx and httpx2, with which all workers that call an API share its limits and its pauses.

    api = httpx.Client(transport=stint.httpx.Transport(limiter, "github", "5000/1h"))

This module imports neither library. A transport uses the one whose client calls it.
"""

from __future__ import annotations

import asyncio
import importlib
import random
import threading
import time
from typing import Any

from stint import Client, Denied, aio
from stint._retry_after import retry_after

__all__ = ["AsyncTransport", "Transport"]

_IDEMPOTENT = ("GET", "HEAD", "OPTIONS", "TRACE", "PUT", "DELETE")
_MAX_BACKOFF_SECONDS = 30

_AnyTransport: Any = object  # so that type checkers accept the transports for the clients of both libraries


class _Pacing:
    """What the two transports share. It does no I/O."""

    def __init__(self, wait: float, attempts: int, transport: Any, default: str) -> None:
        self.wait = wait
        self.transport = transport  # None until the first request shows which library is in use
        self._attempts = attempts
        self._default = default
        self._paused_until = 0.0  # by a pause that the nodes have not taken
        self._lock = threading.Lock()

    def transport_for(self, request: Any) -> Any:
        with self._lock:
            if self.transport is None:
                library = importlib.import_module(type(request).__module__.partition(".")[0])
                self.transport = getattr(library, self._default)()
        return self.transport

    def pause_alone(self, seconds: float) -> None:
        self._paused_until = max(self._paused_until, time.monotonic() + min(seconds, self.wait))

    def pause_left(self) -> float:
        return max(self._paused_until - time.monotonic(), 0.0)

    def may_retry(self, request: Any, response: Any, attempt: int, delay: float) -> bool:
        is_safe = response.status_code != 503 or request.method in _IDEMPOTENT or "idempotency-key" in request.headers
        return is_safe and _is_replayable(request) and attempt < self._attempts and delay <= self.wait


class Transport(_AnyTransport):  # type: ignore[misc]
    """Makes each request wait for its turn under the limits of a key, and raises stint.Denied if that comes too late.

    If the API throttles a request, the transport pauses the key for all workers, and retries.

    wait:      the longest wait for a turn or for the API's Retry-After, in seconds
    attempts:  the most attempts of a request, including the first
    transport: sends the requests; by default, the library's HTTPTransport

    Other keyword arguments, such as hits or tenant, are sent as fields of the check.
    """

    def __init__(
        self, client: Client, key: object, *limits: str, wait: float = 300.0, attempts: int = 4, transport: Any = None,
        **more: Any,
    ) -> None:
        if not isinstance(client, Client):
            raise TypeError("Transport needs the blocking client: pass a stint.Client, or use AsyncTransport")
        self._client, self._key, self._limits, self._more = client, key, limits, more
        self._pacing = _Pacing(wait, attempts, transport, "HTTPTransport")

    def handle_request(self, request: Any) -> Any:
        transport, attempt = self._pacing.transport_for(request), 1
        while True:
            self._take_turn()
            response = transport.handle_request(request)
            delay = _throttle_delay(response, attempt)
            if not delay:
                return response
            if not self._client.pause(self._key, delay):
                self._pacing.pause_alone(delay)
            if not self._pacing.may_retry(request, response, attempt, delay):
                return response
            response.close()
            time.sleep(delay)
            attempt += 1

    def _take_turn(self) -> None:
        self._await_own_pause()
        decision = self._client.allow(self._key, *self._limits, wait=self._pacing.wait, **self._more)
        if not decision:
            raise Denied(decision)
        self._await_own_pause()  # one may have begun meanwhile

    def _await_own_pause(self) -> None:
        while left := self._pacing.pause_left():
            time.sleep(left)

    def close(self) -> None:
        if self._pacing.transport is not None:
            self._pacing.transport.close()

    def __enter__(self) -> Transport:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class AsyncTransport(_AnyTransport):  # type: ignore[misc]
    """Is like Transport, for an AsyncClient. It needs a stint.aio.Client."""

    def __init__(
        self, client: aio.Client, key: object, *limits: str, wait: float = 300.0, attempts: int = 4, transport: Any = None,
        **more: Any,
    ) -> None:
        if not isinstance(client, aio.Client):
            raise TypeError("AsyncTransport needs the asyncio client: pass a stint.aio.Client")
        self._client, self._key, self._limits, self._more = client, key, limits, more
        self._pacing = _Pacing(wait, attempts, transport, "AsyncHTTPTransport")

    async def handle_async_request(self, request: Any) -> Any:
        transport, attempt = self._pacing.transport_for(request), 1
        while True:
            await self._take_turn()
            response = await transport.handle_async_request(request)
            delay = _throttle_delay(response, attempt)
            if not delay:
                return response
            try:
                # The other workers must learn of the pause, even if this task is canceled.
                if not await asyncio.shield(self._client.pause(self._key, delay)):
                    self._pacing.pause_alone(delay)
            except asyncio.CancelledError:
                await response.aclose()
                raise
            if not self._pacing.may_retry(request, response, attempt, delay):
                return response
            await response.aclose()
            await asyncio.sleep(delay)
            attempt += 1

    async def _take_turn(self) -> None:
        await self._await_own_pause()
        decision = await self._client.allow(self._key, *self._limits, wait=self._pacing.wait, **self._more)
        if not decision:
            raise Denied(decision)
        await self._await_own_pause()  # one may have begun meanwhile

    async def _await_own_pause(self) -> None:
        while left := self._pacing.pause_left():
            await asyncio.sleep(left)

    async def aclose(self) -> None:
        if self._pacing.transport is not None:
            await self._pacing.transport.aclose()

    async def __aenter__(self) -> AsyncTransport:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()


def _throttle_delay(response: Any, attempt: int) -> float:
    """Returns for how many seconds a response throttles its caller, or 0 if it does not."""
    if response.status_code not in (403, 429, 503):
        return 0.0
    delay = retry_after(response.headers.get_list("retry-after"), response.headers.get("date", ""))
    if delay or response.status_code != 429:
        return delay
    return random.uniform(0.5, 1) * min(2.0 ** min(attempt - 1, 10), _MAX_BACKOFF_SECONDS)


def _is_replayable(request: Any) -> bool:
    """Reports whether a request still has its body after an attempt."""
    try:
        request.content
    except RuntimeError:  # a stream; only that of a multipart form starts anew, and rewinds its files
        fields = getattr(request.stream, "fields", None)
        return isinstance(fields, list) and all(_can_rewind(getattr(field, "file", b"")) for field in fields)
    return True


def _can_rewind(file: Any) -> bool:
    return isinstance(file, (str, bytes)) or (hasattr(file, "seekable") and bool(file.seekable()))
