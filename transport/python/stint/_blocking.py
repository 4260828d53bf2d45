"""Makes the middleware's calls over the blocking client."""

import contextlib
import os
import threading
import time
import weakref
from collections import deque
from collections.abc import Callable, Iterator

from stint import Client, Decision
from stint._core.batch import _Batch
from stint._core.item import _Item
from stint._core.job import _SETTLE_SECONDS
from stint._core.node import _Node
from stint._core.routes import _CHECK, _END
from stint._middleware import MAX_DRAIN_SECONDS, Admission, Ticket, cancellation, must_repeat

_INCOMPLETE = Decision(allowed=False, status=400, headers={"Content-Type": "text/plain"}, body="the request is incomplete\n")


def decide(
    client: Client, admission: Admission, read_body: Callable[[int], bytes | None], has_client_left: Callable[[], bool]
) -> Decision:
    """Returns the verdict of a request. read_body raises OSError if the body is incomplete."""
    while admission.wanted_bytes or admission.call:
        if call := admission.call:
            admission.record(call, client._call(_Batch(client._cluster, call.route, [call.item], call.first, call.trace)))
        else:
            try:
                admission.attach(read_body(admission.wanted_bytes))
            except OSError:
                return Decision(_INCOMPLETE)
        if admission.verdict.get("queued") and has_client_left():
            cancel(client, admission.verdict)
            return Decision(_INCOMPLETE)
    return admission.conclude()


def correct(client: Client, admission: Admission, outcome: int | Exception) -> None:
    """Applies count_if and reset_if. Call it before the client gets the response, whose next request then finds it done."""
    if items := admission.corrections(outcome):
        client._call(_Batch(client._cluster, _CHECK, items))


def cancel(client: Client, verdict: Decision) -> None:
    """Ends a request with a ticket that the application will never get."""
    client._call(_Batch(client._cluster, _END, [cancellation(verdict)], verdict._node))


class Reporter:
    """Sends reports. One background thread renews the open tickets, and repeats the ends that have failed."""

    _TICK_SECONDS = 0.05
    _MAX_FAILED = 256

    def __init__(self, client: Client) -> None:
        self._client = client
        self._renewals: weakref.WeakKeyDictionary[Ticket, float] = weakref.WeakKeyDictionary()  # with the time of the next
        self._failed: deque[tuple[_Item, _Node | None, float]] = deque(maxlen=self._MAX_FAILED)  # with the time to give up
        self._has_work = threading.Event()
        self._running_in: dict[int, object] = {}  # has the ID of the process once its thread has started

    def keep(self, ticket: Ticket) -> None:
        """Renews a ticket until it ends, or until the server drops its response without closing it."""
        self._renewals[ticket] = time.monotonic() + ticket.renew_seconds
        self._wake()

    def report(self, ticket: Ticket, ending: str | None = None) -> None:
        if ticket.has_ended:
            return
        for item in ticket.reports(ending):
            result = self._send(item, ticket.verdict._node)
            ticket.record(self._client._cluster, result)
            if "ending" in item.fields and must_repeat(result):
                self._failed.append((item, ticket.verdict._node, time.monotonic() + _SETTLE_SECONDS))
                self._wake()
        if ending:
            self._renewals.pop(ticket, None)

    def abandon(self, ticket: Ticket, parts: Iterator[bytes], close: Callable[[], object] = lambda: None) -> None:
        """Ends a request if nobody has read its response to the end. `parts` reports what it yields."""
        ticket.has_client_left = not ticket.has_ended
        deadline = time.monotonic() + MAX_DRAIN_SECONDS
        with contextlib.ExitStack() as afterward:
            afterward.callback(self.report, ticket, "abandoned")
            afterward.callback(close)  # it runs first, because the application's work ends there
            while ticket.drains and not ticket.has_ended and time.monotonic() < deadline:  # the token counts come last
                next(parts, None)

    def _send(self, item: _Item, first: _Node | None) -> Decision:
        return self._client._call(_Batch(self._client._cluster, _END, [item], first))

    def _wake(self) -> None:
        claim = object()
        if self._running_in.setdefault(os.getpid(), claim) is claim:  # no thread survives a fork
            with contextlib.suppress(RuntimeError):  # the interpreter is shutting down
                threading.Thread(target=self._run, name="stint-tickets", daemon=True).start()
        if not self._has_work.is_set():
            self._has_work.set()

    def _run(self) -> None:
        has_work, repeated = self._has_work, 0.0
        while has_work.wait():
            time.sleep(self._TICK_SECONDS)
            has_work.clear()
            self._renew()
            if time.monotonic() - repeated >= 1:
                self._repeat()
                repeated = time.monotonic()
            if self._renewals or self._failed:
                has_work.set()

    def _renew(self) -> None:
        for reference in self._renewals.keyrefs():
            ticket, now = reference(), time.monotonic()
            if ticket and not ticket.has_ended and self._renewals.get(ticket, now + 1) <= now:
                result = self._send(ticket.renewal(), ticket.verdict._node)
                ticket.record(self._client._cluster, result)
                self._renewals[ticket] = now + min(ticket.renew_seconds, 1 if must_repeat(result) else ticket.renew_seconds)

    def _repeat(self) -> None:
        for _ in range(len(self._failed)):
            item, node, until = self._failed.popleft()
            if time.monotonic() < until and must_repeat(self._send(item, node)):
                self._failed.append((item, node, until))
                return  # the renewals must not wait for the others
