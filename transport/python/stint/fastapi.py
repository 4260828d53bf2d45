"""A FastAPI dependency, for single routes and for applications that know their user only from other dependencies.

    app.add_middleware(ResponseMiddleware)

    @app.post("/login", dependencies=[Depends(rate_limit(limiter, limits="5/1m", name="login"))])
    async def login(): ...
"""

import functools
import inspect
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import Any, Unpack

from fastapi import Depends, HTTPException
from fastapi.requests import HTTPConnection

from stint import Decision
from stint._channel import Application, Channel, Send
from stint._incoming import Receive
from stint._limits import Terms, signature_of
from stint._names import Declaration, Place, limits_on, mark
from stint._options import SKIPPED, MiddlewareOptions, Options, result_of
from stint._scope import PROXY_HINT, Scope, included_route, root_path_of, route_of
from stint.aio import Client

__all__ = ["ResponseMiddleware", "rate_limit"]

_CHANNEL = "stint.channel"
_CLIENT_LEFT = 499
_NOT_GIVEN = object()
_CONNECTION = inspect.Parameter("connection", inspect.Parameter.POSITIONAL_OR_KEYWORD, annotation=HTTPConnection)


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
    client: Client, limits: str | Sequence[str] | None = None, **given: Unpack[MiddlewareOptions[Callable[..., Any]]]
) -> Callable[..., Awaitable[Decision]]:
    """Returns a dependency that applies `limits` to a request, or else the nodes' policies. Its value is the decision.

    MiddlewareOptions describes the other options. A function of the request can also be a dependency. Without a name, each
    route counts alone. Without on_denied, the application's exception handler for 429 answers a denial.
    """
    if not isinstance(client, Client):
        raise TypeError("the FastAPI dependency needs the asyncio client: pass a stint.aio.Client")
    options = Options(client._cluster, PROXY_HINT, "fastapi", None, limits, **given)

    async def admit(connection: HTTPConnection, result: Any) -> Decision:
        scope = connection.scope
        channel: Channel | None = scope.get(_CHANNEL)
        if channel is None:
            raise RuntimeError("rate_limit cannot see the response: call app.add_middleware(stint.fastapi.ResponseMiddleware)")
        headers = scope["headers"]
        verdict = await channel.admit(client, scope, connection, options, result, lambda _: _place_of(scope))
        if not verdict:  # the channel has responded, and discards the response to this exception
            raise HTTPException(_CLIENT_LEFT if verdict is None else verdict.answer()[0])
        if isinstance(headers, list):  # connection.headers may already be a view of this list
            headers[:] = scope["headers"]
        return verdict

    def warn_of_misuse() -> None:
        client._cluster.warn_once(
            f"{options.declaration or 'rate_limit'} limits nothing as a decorator or without Depends: "
            "give the route or the router dependencies=[Depends(rate_limit(...))]"
        )

    return mark(_Dependency(_dependency_of(options, admit), warn_of_misuse), options.declaration)


class _Dependency(functools.partial):  # type: ignore[type-arg]
    """An async function that notices if it is used as a decorator. A plain one would run no code at all."""

    _warn_of_misuse: Callable[[], None]

    def __new__(cls, function: Callable[..., Any], warn_of_misuse: Callable[[], None]) -> _Dependency:
        self = super().__new__(cls, function)
        vars(self).update(_warn_of_misuse=warn_of_misuse, __name__=function.__name__)
        vars(self)["__call__"] = function  # by which an older FastAPI knows that it is async
        return self

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        if args and callable(args[0]):
            self._warn_of_misuse()
        return self.func(*args, **kwargs)

    def __deepcopy__(self, memo: object) -> _Dependency:
        """FastAPI copies a parameter's default for each request, so this means that Depends is missing."""
        self._warn_of_misuse()
        return self


def _dependency_of(options: Options, admit: Callable[[HTTPConnection, Any], Awaitable[Decision]]) -> Callable[..., Any]:
    """Returns a dependency that passes the result of the application's functions to `admit`.

    FastAPI takes about as long for each further dependency as a node for a check. So plain functions are called directly.
    """
    async def with_dependencies(connection: HTTPConnection, result: Any = Depends(_functions_of(options))) -> Decision:
        return await admit(connection, await options.await_terms(result, connection))

    async def calling_functions(connection: HTTPConnection, result: Any = _NOT_GIVEN) -> Decision:
        if result is not _NOT_GIVEN:  # the application's own dependency calls this one
            return await with_dependencies(connection, result)
        return await admit(connection, await options.await_result(connection))

    async def with_dependent_terms(
        connection: HTTPConnection,
        result: Any = Depends(_functions_of(options)),
        limits: Any = Depends(_as_dependency(options.limits_for or _no_function)),
        cost: Any = Depends(_as_dependency(options.cost if callable(options.cost) else _no_function)),
    ) -> Decision:
        if result is SKIPPED:
            return await admit(connection, SKIPPED)
        return await admit(connection, Terms(connection, result, limits, cost if callable(options.cost) else options.cost))

    if not all(map(_is_plain, filter(callable, (options.limits_for, options.cost)))):
        return with_dependent_terms
    functions = filter(None, (options.function, options.skip))
    if all(options.declaration and _is_plain(function) for function in functions):
        vars(calling_functions)["__signature__"] = inspect.Signature([_CONNECTION])  # or `result` would come from the query
        return calling_functions
    return with_dependencies


def _functions_of(options: Options) -> Callable[..., Any]:
    """Returns a dependency with the result of `key` or `attributes`, unless `skip` exempts the request."""
    function = options.function or _no_function
    if options.declaration:
        function = _as_dependency(function)
    if not options.skip:
        return function

    async def unless_skipped(is_skipped: Any = Depends(_as_dependency(options.skip)), result: Any = Depends(function)) -> Any:
        return SKIPPED if options.exempts(is_skipped) else result

    return unless_skipped


def _place_of(scope: Scope) -> Place:
    dependant = getattr(included_route(scope), "dependant", None) or getattr(scope.get("route"), "dependant", None)
    return Place(route_of(scope), list(dict.fromkeys(_limits_below(dependant))))


def _limits_below(dependant: Any) -> Iterator[Declaration]:
    """Yields the limits among dependencies, in the order in which FastAPI calls them."""
    for inner in getattr(dependant, "dependencies", ()):
        yield from _limits_below(inner)
        yield from limits_on(inner.call)


def _is_plain(function: Callable[..., Any]) -> bool:
    """Recognizes a function such as `lambda request: ...`. FastAPI would read that parameter from the query."""
    parameters = signature_of(function).parameters.values()
    return [p.annotation is p.empty and p.default is p.empty for p in parameters] == [True]


def _as_dependency(function: Callable[..., Any]) -> Callable[..., Any]:
    async def with_request(connection: HTTPConnection) -> Any:
        return await result_of(function, connection)

    return with_request if _is_plain(function) else function


async def _no_function() -> None:
    """FastAPI would run a function that is not async in a thread."""
