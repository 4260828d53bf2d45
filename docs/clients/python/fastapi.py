"""A FastAPI dependency, for applications that know their user only from other dependencies.

    app.add_middleware(ResponseMiddleware)
    limited = rate_limit(limiter, attributes=attributes)

    @app.get("/items", dependencies=[Depends(limited)])
    async def items(): ...
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any

from fastapi import Depends, HTTPException
from fastapi.requests import HTTPConnection

from stint import Decision
from stint._channel import Application, Channel, Send
from stint._fallback import Fallback
from stint._incoming import Receive
from stint._middleware import Supplied
from stint._scope import Scope, root_path_of
from stint.aio import Client

__all__ = ["ResponseMiddleware", "rate_limit"]

_CHANNEL = "stint.channel"
_CLIENT_LEFT = 499


class ResponseMiddleware:
    """Lets rate_limit see and change the response, which a dependency cannot do by itself. It limits nothing.

    Add it before all other middleware, so that it runs closest to the routes.
    """

    def __init__(self, app: Application) -> None:
        self.app = app
        self._own_root_path = root_path_of(app)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] not in ("http", "websocket"):
            await self.app(scope, receive, send)
            return
        async with Channel(receive, send, self._own_root_path) as channel:
            scope[_CHANNEL] = channel
            await self.app(scope, channel.receive, channel.send)


def rate_limit(
    client: Client,
    *,
    policy: str | None = None,
    attributes: Callable[..., Any] | None = None,
    fallback: str | Sequence[str] | None = None,
    fallback_by: str | None = None,
) -> Callable[..., Awaitable[Decision]]:
    """Returns a dependency that applies the nodes' policies to a request, and whose value is the decision.

    policy:      the name of the policy to apply; by default, all of them
    attributes:  a dependency that returns the attributes that the application supplies
    fallback:    the limits that apply while no node can decide; each of the client's instances enforces its share
    fallback_by: the attribute by which they count; by default, and for a request without it, the client's address
    """
    if not isinstance(client, Client):
        raise TypeError("the FastAPI dependency needs the asyncio client: pass a stint.aio.Client")
    supplied = Supplied()
    own_limits = Fallback(client._cluster, fallback, fallback_by, attributes is not None)

    async def dependency(
        connection: HTTPConnection, values: Mapping[str, object] | None = Depends(attributes or _no_attributes)
    ) -> Decision:
        scope = connection.scope
        channel: Channel | None = scope.get(_CHANNEL)
        if channel is None:
            raise RuntimeError("rate_limit cannot see the response: call app.add_middleware(stint.fastapi.ResponseMiddleware)")
        headers = scope["headers"]
        verdict = await channel.admit(client, scope, supplied.complete(values) if attributes else None, policy, own_limits)
        if not verdict:  # the channel has responded, and discards the response to this exception
            raise HTTPException(_CLIENT_LEFT if verdict is None else verdict.answer()[0])
        if isinstance(headers, list):  # connection.headers may already be a view of this list
            headers[:] = scope["headers"]
        return verdict

    # Python 3.9 cannot evaluate this annotation, and FastAPI does not need it.
    del dependency.__annotations__["values"]
    return dependency


async def _no_attributes() -> None:
    """FastAPI would run a function that is not async in a thread."""
