"""ASGI middleware, for FastAPI, Starlette, Django and other frameworks that run on asyncio."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Optional, Union

from stint._channel import Application, Channel, Send
from stint._fallback import Fallback
from stint._incoming import Receive
from stint._middleware import Supplied
from stint._scope import Scope, root_path_of
from stint.aio import Client

__all__ = ["RateLimitMiddleware"]

_Values = Optional[Mapping[str, object]]
_Attributes = Callable[[Scope], Union[_Values, Awaitable[_Values]]]


class RateLimitMiddleware:
    """Applies the nodes' policies to each request, as stint proxy does.

    policy:      the name of the policy to apply; by default, all of them
    attributes:  a function of the scope, which returns the attributes that the application supplies. It may be async.
    fallback:    the limits that apply while no node can decide; each of the client's instances enforces its share
    fallback_by: the attribute by which they count; by default, and for a request without it, the client's address

    A WebSocket handshake counts as a GET request. The application finds the decision in scope["stint.decision"].
    """

    def __init__(
        self,
        app: Application,
        client: Client,
        *,
        policy: str | None = None,
        attributes: _Attributes | None = None,
        fallback: str | Sequence[str] | None = None,
        fallback_by: str | None = None,
    ) -> None:
        if not isinstance(client, Client):
            raise TypeError("ASGI middleware needs the asyncio client: pass a stint.aio.Client")
        self.app = app
        self._client = client
        self._policy = policy
        self._attributes = attributes
        self._fallback = Fallback(client._cluster, fallback, fallback_by, attributes is not None)
        self._supplied = Supplied()
        self._own_root_path = root_path_of(app)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] not in ("http", "websocket"):
            await self.app(scope, receive, send)
            return
        attributes = await self._attributes_of(scope)
        async with Channel(receive, send, self._own_root_path) as channel:
            if await channel.admit(self._client, scope, attributes, self._policy, self._fallback):
                await self.app(scope, channel.receive, channel.send)

    async def _attributes_of(self, scope: Scope) -> dict[str, str] | None:
        if not self._attributes:
            return None
        values = self._attributes(scope)
        return self._supplied.complete(await values if isinstance(values, Awaitable) else values)
