"""Stands between an ASGI server and its application for one request: asks for a verdict, and obeys it."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable
from typing import Any

from stint import Decision
from stint._caching import allowed_headers
from stint._core.item import _Item
from stint._core.job import _SETTLE_SECONDS
from stint._core.node import _Node
from stint._core.routes import _CHECK, _END
from stint._incoming import Incoming, Message, Receive
from stint._middleware import (
    MAX_DRAIN_SECONDS, Admission, Call, Headers, Ticket, cancellation, denial, denial_headers, denial_status, must_repeat,
    policy_headers,
)
from stint._names import Declaration, Place
from stint._options import Options
from stint._own_denial import own_response
from stint._scope import Scope, decode_headers, describe_caller, describe_scope
from stint.aio import Client, _start

Send = Callable[[Message], Awaitable[None]]
Application = Callable[[Scope, Receive, Send], Awaitable[None]]

_MESSAGES_WITH_HEADERS = ("http.response.start", "websocket.accept", "websocket.http.response.start")
_MESSAGES_WITH_BODY = ("http.response.body", "websocket.http.response.body")
_MAX_REPEATS = 1000  # ends that are repeated at once
_POLICY_VIOLATION = 1008  # the close code of a WebSocket


class Channel:
    """Has the `receive` and `send` for the application. A request can be admitted before or while that runs.

    Each admission puts itself in front of the earlier ones. Leaving the `async with` block ends them all.
    """

    def __init__(self, receive: Receive, send: Send, own_root_path: str) -> None:
        self._incoming = Incoming(receive)
        self._receive: Receive = self._incoming.receive
        self._send = send
        self._own_root_path = own_root_path
        self._exchanges: list[_Exchange] = []
        self._counted: list[tuple[Client, Admission]] = []  # the limits that read the response's status
        self._has_responded = False
        self._is_refused = False  # the application's response goes nowhere

    async def __aenter__(self) -> Channel:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None, _: object) -> None:
        try:
            # A client that has caused an error by leaving gets no refund.
            if isinstance(error, Exception) and not self._incoming.has_client_left:
                for client, admission in self._counted:
                    await _correct(client, admission, error)
        finally:
            await self._close(kind)

    async def _close(self, kind: type[BaseException] | None) -> None:
        try:
            if self._exchanges:
                await _finish_all(self._exchanges, kind)
        finally:
            self._incoming.close()

    async def receive(self) -> Message:
        return await self._receive()

    async def send(self, message: Message) -> None:
        self._has_responded = True
        self._incoming.stop_recording()
        if not self._is_refused:
            await self._send(message)

    async def admit(
        self, client: Client, scope: Scope, own_request: Any, options: Options, result: object,
        locate: Callable[[Declaration], Place],
    ) -> Decision | None:
        """Returns the verdict, and responds if it is a denial. Returns None if the client leaves first.

        `own_request` is what the application's functions get, and `result` what they have returned.
        """
        request = describe_caller(scope) if options.declaration else describe_scope(scope, self._own_root_path)
        admission = options.begin(request, result, scope, locate)
        verdict = await self._decide(client, admission, scope, request)
        self._incoming.stop_recording()
        if verdict is None:
            self._is_refused = True
            return None
        scope["stint.decision"] = verdict
        if not verdict:
            may_respond = options.declaration and scope["type"] == "http"
            has_responded = may_respond and await self._let_deny(scope, own_request, options, verdict)
            self._is_refused = True
            if not has_responded:
                await self._deny(scope, verdict)
            return verdict
        if "request_headers" in verdict:
            for name, value in _encode(policy_headers(verdict["request_headers"])):
                scope["headers"] = [h for h in scope["headers"] if h[0].lower() != name] + ([(name, value)] if value else [])
        if "ticket" in verdict:
            self._observe(client, verdict, scope, request)
        else:
            self._send = _adding_headers(self._send, verdict)
        if options.reads_status:
            self._counted.append((client, admission))
            self._send = _correcting(client, admission, self._send)
        return verdict

    async def _let_deny(self, scope: Scope, own_request: Any, options: Options, verdict: Decision) -> bool:
        """Returns whether the application has responded. If it raises an error instead, that response gets the headers."""
        self._send = _as_denial(self._send, verdict)
        response = await own_response(options, own_request, scope, verdict)
        if response is not None:
            await response(scope, self.receive, self.send)
        return response is not None

    async def _decide(self, client: Client, admission: Admission, scope: Scope, request: dict[str, Any]) -> Decision | None:
        while admission.wanted_bytes or admission.call:
            if not (call := admission.call):
                admission.attach(await self._incoming.read_ahead(admission.wanted_bytes))
            elif call.route is _CHECK:
                admission.record(call, await client._sender.check(call.item, call.trace))
            else:
                admission.record(call, await _verdict_of(client, call))
            if admission.verdict.get("queued"):
                self._watch(scope, request)
            if self._incoming.has_client_left:
                _give_back(client, admission.verdict)
                return None
        return admission.conclude()

    def _observe(self, client: Client, verdict: Decision, scope: Scope, request: dict[str, Any]) -> None:
        if "extensions" in scope:  # these would send a body that the middleware does not see
            hidden = ("http.response.pathsend", "http.response.zerocopysend")
            scope["extensions"] = {name: value for name, value in (scope["extensions"] or {}).items() if name not in hidden}
        ticket = Ticket(verdict, request["method"])
        ticket.size = max(request["size"], 0)
        self._watch(scope, request)
        exchange = _Exchange(client, ticket, self._incoming, self._receive, self._send, is_websocket=scope["type"] == "websocket")
        self._exchanges.append(exchange)
        self._receive, self._send = exchange.receive, exchange.send

    def _watch(self, scope: Scope, request: dict[str, Any]) -> None:
        if scope["type"] == "http":
            self._incoming.watch(at_once="expect" not in request["headers"])  # a read would ask the client for its body

    async def _deny(self, scope: Scope, decision: Decision) -> None:
        response = "http.response"
        if scope["type"] == "websocket":
            if self._has_responded:  # an earlier dependency has accepted it
                await self._send({"type": "websocket.close", "code": _POLICY_VIOLATION})
                return
            await self._receive()  # websocket.connect
            response = "websocket.http.response"
            if response not in (scope.get("extensions") or {}):
                await self._send({"type": "websocket.close"})  # the server responds with 403
                return
        status, headers, body = denial(decision, scope.get("method", "GET"))
        await self._send({"type": f"{response}.start", "status": status, "headers": _encode(headers)})
        await self._send({"type": f"{response}.body", "body": body})


class _Exchange:
    """Passes on the response to a request that has a ticket.

    The node learns the status before the client does, and the end before the client has the last byte. So a client's
    next request never runs into the reservation of its previous one.
    """

    def __init__(
        self, client: Client, ticket: Ticket, incoming: Incoming, receive: Receive, send: Send, is_websocket: bool
    ) -> None:
        self._client = client
        self._ticket = ticket
        self._incoming = incoming
        self._server_receive = receive
        self._server_send = send
        self._is_websocket = is_websocket
        self._head: Message | None = None  # until the server has it
        self._ended = asyncio.get_running_loop().create_future()
        self._renewal = asyncio.get_running_loop().call_later(ticket.renew_seconds, self._start_renewal)

    async def finish(self, error: type[BaseException] | None) -> None:
        """Ends the request when the application has returned, or has raised an error of this type."""
        if error and issubclass(error, asyncio.CancelledError):
            await self._end("abandoned")
            return
        if self._is_websocket and not error:
            await self._end("answered")
        else:
            self._look_for_client()
            has_given_up = self._ticket.has_client_left and (self._is_websocket or not error)
            await self._end("abandoned" if has_given_up else self._ticket.failure())
        await self._send_head()

    async def receive(self) -> Message:
        message = await self._server_receive()
        if message["type"] == "http.disconnect" and not self._ticket.has_ended:
            self._ticket.has_client_left = True
            if self._ticket.drains and self._incoming.is_body_complete:  # the token counts come last
                await asyncio.wait([self._ended], timeout=MAX_DRAIN_SECONDS)
        return message

    async def send(self, message: Message) -> None:
        ticket, kind = self._ticket, message["type"]
        if kind.startswith("http."):
            self._look_for_client()
        if kind in _MESSAGES_WITH_HEADERS:
            self._head = message = {**message, "headers": list(message.get("headers") or ())}
            ticket.start(message.get("status", 101) if kind != "websocket.accept" else 101, decode_headers(message["headers"]))
            if ticket.length is None:  # otherwise the body follows at once, and one report does for both
                await self._report_if_due()
                await self._send_head()
            return
        if kind in _MESSAGES_WITH_BODY:
            ticket.write(message.get("body", b""))
            if ticket.is_complete() or not message.get("more_body"):
                await self._end("answered")
            await self._report_if_due()
        elif kind == "websocket.close" and not ticket.status:
            ticket.start(403, [])  # as the server responds
            await self._end("answered")
        await self._send_head()
        await self._pass_on(message)

    def _look_for_client(self) -> None:
        if self._incoming.has_client_left:
            self._ticket.has_client_left = True
            self._ticket.has_body_failed = not self._incoming.is_body_complete

    async def _send_head(self) -> None:
        head, self._head = self._head, None
        if head:
            await self._pass_on(_with_headers(head, self._ticket.verdict))

    async def _pass_on(self, message: Message) -> None:
        try:
            await self._server_send(message)
        except OSError:  # some servers say in this way that the client has left
            self._ticket.has_client_left = True
            if not self._ticket.drains:
                raise

    async def _report_if_due(self) -> None:
        if self._ticket.is_report_due():
            await self._send_reports(self._ticket.reports())

    async def _end(self, ending: str) -> None:
        if self._ended.done():
            return
        self._ended.set_result(None)
        self._renewal.cancel()
        self._ticket.received = self._incoming.size
        self._ticket.has_body_failed = self._incoming.has_client_left and not self._incoming.is_body_complete
        reports = list(self._ticket.reports(ending))
        # A task of its own, so that canceling the request does not leak its slots.
        await asyncio.shield(_start(self._client._settlements, self._send_reports(reports)))

    async def _send_reports(self, reports: Iterable[_Item]) -> Decision:
        for item in reports:
            result = await _report(self._client, item, self._ticket.verdict._node)
            self._ticket.record(self._client._cluster, result)
        return result

    def _start_renewal(self) -> None:
        _start(self._client._renewals, self._renew())

    async def _renew(self) -> None:
        seconds = self._ticket.renew_seconds
        if must_repeat(await self._send_reports([self._ticket.renewal()])):
            seconds = min(seconds, 1)
        if not self._ended.done():
            self._renewal = asyncio.get_running_loop().call_later(seconds, self._start_renewal)


async def _verdict_of(client: Client, call: Call) -> Decision:
    """If the request is canceled meanwhile, its ticket is given back."""
    answer = client._sender.submit(call.route, call.item, call.first, call.trace)
    try:
        return await asyncio.shield(answer)
    except asyncio.CancelledError:
        answer.add_done_callback(lambda done: _give_back(client, done.result()) if _has_result(done) else None)
        raise


async def _finish_all(exchanges: list[_Exchange], error: type[BaseException] | None) -> None:
    """Finishes the innermost exchange first, and the others even if that raises."""
    if exchanges:
        try:
            await exchanges[-1].finish(error)
        finally:
            await _finish_all(exchanges[:-1], error)


async def _report(client: Client, item: _Item, node: _Node | None) -> Decision:
    """Sends a report. An end that fails is repeated in the background."""
    result = await client._sender.submit(_END, item, node)
    if "ending" in item.fields and must_repeat(result) and len(client._retries) < _MAX_REPEATS:
        _start(client._retries, _repeat(client, item, node))
    return result


async def _repeat(client: Client, item: _Item, node: _Node | None) -> None:
    deadline = time.monotonic() + _SETTLE_SECONDS
    while time.monotonic() < deadline:
        await asyncio.sleep(1)
        if not must_repeat(await client._sender.submit(_END, item, node)):
            return


def _give_back(client: Client, verdict: Decision) -> None:
    if "ticket" in verdict:
        _start(client._settlements, _report(client, cancellation(verdict), verdict._node))


def _has_result(future: asyncio.Future[Decision]) -> bool:
    return not future.cancelled() and future.exception() is None


def _with_headers(message: Message, verdict: Decision) -> Message:
    """Adds the policy's headers to a response, except those that the application has set."""
    headers = [(bytes(name).lower(), bytes(value)) for name, value in message.get("headers") or ()]
    present = dict(headers)
    for name, value in allowed_headers(verdict, decode_headers(headers)).items():
        encoded = name.lower().encode("latin-1")
        if encoded not in present:
            headers.append((encoded, value.encode()))
    return {**message, "headers": headers}


def _adding_headers(send: Send, verdict: Decision) -> Send:
    async def send_with_headers(message: Message) -> None:  # asgiref warns of a send that is no coroutine function
        await send(_with_headers(message, verdict) if message["type"] in _MESSAGES_WITH_HEADERS else message)

    return send_with_headers


def _as_denial(send: Send, verdict: Decision) -> Send:
    head = Decision(headers=dict(denial_headers(verdict)))

    async def send_denial(message: Message) -> None:
        if message["type"] in _MESSAGES_WITH_HEADERS:
            message = _with_headers({**message, "status": denial_status(message["status"], verdict)}, head)
        await send(message)

    return send_denial


def _correcting(client: Client, admission: Admission, send: Send) -> Send:
    """Applies count_if and reset_if before the client gets the response, whose next request then finds it done."""
    async def send_corrected(message: Message) -> None:
        if message["type"] in _MESSAGES_WITH_HEADERS:
            await _correct(client, admission, message.get("status", 101))
        await send(message)

    return send_corrected


async def _correct(client: Client, admission: Admission, outcome: int | Exception) -> None:
    if items := admission.corrections(outcome):
        await asyncio.shield(asyncio.gather(*(client._sender.submit(_CHECK, item) for item in items)))


def _encode(headers: Headers) -> list[tuple[bytes, bytes]]:
    return [(name.lower().encode("latin-1"), value.encode("latin-1")) for name, value in headers]
