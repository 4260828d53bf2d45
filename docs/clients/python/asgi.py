"""ASGI middleware, for FastAPI, Starlette, Django and other frameworks that run on asyncio."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, MutableMapping
from typing import Any, Optional, Union

from stint import Decision
from stint._middleware import denial, request_target
from stint.aio import Client

__all__ = ["RateLimitMiddleware"]

_Scope = MutableMapping[str, Any]
_Message = MutableMapping[str, Any]
_Receive = Callable[[], Awaitable[_Message]]
_Send = Callable[[_Message], Awaitable[None]]
_Application = Callable[[_Scope, _Receive, _Send], Awaitable[None]]
_Values = Mapping[str, Optional[str]]
_Attributes = Callable[[_Scope], Union[_Values, Awaitable[_Values]]]

_MESSAGES_WITH_HEADERS = ("http.response.start", "websocket.accept", "websocket.http.response.start")


class RateLimitMiddleware:
    """Checks each request against the nodes' policy, and responds to a denied one as the policy says.

    policy:     the policy's name, if the nodes have several
    attributes: a function of the scope, which may be async. Its result adds to or replaces method, path, host and ip.

    A WebSocket handshake counts as a GET request. The application finds the decision in scope["stint.decision"].
    """

    def __init__(
        self, app: _Application, client: Client, *, policy: str | None = None, attributes: _Attributes | None = None
    ) -> None:
        if not isinstance(client, Client):
            raise TypeError("ASGI middleware needs the asyncio client: pass a stint.aio.Client")
        self.app = app
        self._client = client
        self._policy = policy
        self._attributes = attributes

    async def __call__(self, scope: _Scope, receive: _Receive, send: _Send) -> None:
        if scope["type"] not in ("http", "websocket"):
            await self.app(scope, receive, send)
            return
        decision = await self._client.check(await self._describe(scope), self._policy, render=True)
        scope["stint.decision"] = decision
        if not decision:
            await _deny(scope, receive, send, decision)
            return

        async def send_with_headers(message: _Message) -> None:
            if message["type"] in _MESSAGES_WITH_HEADERS:
                headers = list(message.get("headers") or ())
                present = {name.lower() for name, _ in headers}
                added = [header for header in _encode(decision["headers"]) if header[0] not in present]
                message = {**message, "headers": headers + added}
            await send(message)

        await self.app(scope, receive, send_with_headers)

    async def _describe(self, scope: _Scope) -> dict[str, str | None]:
        custom = self._attributes(scope) if self._attributes else {}
        return {
            "method": scope.get("method", "GET"),
            "path": request_target(scope["path"].encode(errors="replace"), scope.get("query_string", b"")),
            "host": _header(scope, b"host"),
            "ip": scope["client"][0] if scope.get("client") else None,
            "origin": _header(scope, b"origin"),  # for the CORS headers of a denial
            "content-type": _header(scope, b"content-type"),  # a gRPC call is denied in its own protocol
            **(await custom if isinstance(custom, Awaitable) else custom),
        }


async def _deny(scope: _Scope, receive: _Receive, send: _Send, decision: Decision) -> None:
    response = "http.response"
    if scope["type"] == "websocket":
        await receive()  # websocket.connect
        response = "websocket.http.response"
        if response not in (scope.get("extensions") or {}):
            await send({"type": "websocket.close"})  # the server responds with 403
            return
    status, headers, body = denial(decision, scope.get("method", "GET"))
    await send({"type": f"{response}.start", "status": status, "headers": _encode(headers)})
    await send({"type": f"{response}.body", "body": body})


def _header(scope: _Scope, wanted: bytes) -> str | None:
    return next((value.decode("latin-1") for name, value in scope["headers"] if name == wanted), None)


def _encode(headers: dict[str, str]) -> list[tuple[bytes, bytes]]:
    return [(name.lower().encode(), value.encode()) for name, value in headers.items()]
