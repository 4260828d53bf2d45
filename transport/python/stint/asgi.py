"""ASGI middleware, for FastAPI, Starlette, Django and other frameworks that run on asyncio."""

from collections.abc import Callable, Sequence
from typing import Unpack

from stint._channel import Application, Channel, Send
from stint._incoming import Receive
from stint._names import Declaration, Place
from stint._options import MiddlewareOptions, Options
from stint._scope import PROXY_HINT, Scope, root_path_of, route_of
from stint._stack import MIDDLEWARE, link, place_in_stack
from stint.aio import Client

__all__ = ["RateLimitMiddleware"]


class RateLimitMiddleware:
    """Applies `limits`, such as "100/1m", to each request, or else the nodes' policies, as stint proxy does.

    MiddlewareOptions describes the other options. Their functions get the scope and may be async, and on_denied returns
    an ASGI application, such as a Response of Starlette.

    A WebSocket handshake counts as a GET request. The application finds the decision in scope["stint.decision"].
    """

    def __init__(
        self,
        app: Application,
        client: Client,
        *,
        limits: str | Sequence[str] | None = None,
        **given: Unpack[MiddlewareOptions[Callable[[Scope], object]]],
    ) -> None:
        if not isinstance(client, Client):
            raise TypeError("ASGI middleware needs the asyncio client: pass a stint.aio.Client")
        self.app = app
        self._client = client
        self._options = Options(client._cluster, PROXY_HINT, MIDDLEWARE, "scope", limits, **given)
        link(self, self._options.declaration, app)
        self._own_root_path = root_path_of(app)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] not in ("http", "websocket"):
            await self.app(scope, receive, send)
            return
        result = await self._options.await_result(scope)

        def locate(declaration: Declaration) -> Place:
            return place_in_stack(declaration, route_of(scope), scope.get("app"))

        async with Channel(receive, send, self._own_root_path) as channel:
            if await channel.admit(self._client, scope, scope, self._options, result, locate):
                await self.app(scope, channel.receive, channel.send)
