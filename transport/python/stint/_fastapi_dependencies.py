"""Finds the limits and the credentials in a tree of FastAPI dependencies."""

import contextlib
import functools
import inspect
from collections.abc import Callable, Iterator
from typing import Any

from fastapi.concurrency import run_in_threadpool
from fastapi.dependencies.utils import get_dependant, solve_dependencies
from fastapi.requests import HTTPConnection
from fastapi.security.base import SecurityBase

from stint._credentials import QUERY, concealing_declared, concealing_repeated
from stint._names import Declaration, limits_on


class KeyDependency:
    """A key function that FastAPI calls. Its first call cannot be watched, because FastAPI may have cached the result."""

    def __init__(self, function: Callable[..., Any]) -> None:
        @functools.cache  # at first, the types in the function's signature may not be defined yet
        def analyze(path: str) -> tuple[set[tuple[str, str]], list[Any]]:
            dependant = get_dependant(path=path, call=function)
            return set(_parts_read_by(dependant)), list(_takers_of_request(dependant))

        self._analyze = analyze

    async def conceal(self, connection: HTTPConnection, result: Any) -> Any:
        """Returns the function's result, as a Secret if it has a credential."""
        declared, takers = self._analyze("".join(f"/{{{name}}}" for name in connection.path_params))
        repeats = (functools.partial(_repeat, taker, connection) for taker in takers)
        return await concealing_repeated(repeats, connection, concealing_declared(declared, connection, result))


def limits_below(dependant: Any) -> Iterator[Declaration]:
    """Yields the limits among dependencies, in the order in which FastAPI calls them."""
    for inner in getattr(dependant, "dependencies", ()):
        yield from limits_below(inner)
        yield from limits_on(inner.call)


def _parts_read_by(dependant: Any) -> Iterator[tuple[str, str]]:
    """Yields the headers, cookies and query parameters that FastAPI passes to a function, as in `concealing_declared`."""
    parts = [("header", field.alias) for field in dependant.header_params]
    parts += [("cookie", field.alias) for field in dependant.cookie_params]
    parts += [("query", field.alias) for field in dependant.query_params]
    if isinstance(dependant.call, SecurityBase):
        model: Any = dependant.call.model
        parts.append((model.in_.value, model.name) if hasattr(model, "in_") else ("header", "authorization"))
    for kind, name in parts:
        yield (name.lower(), name.lower()) if kind == "header" else (QUERY if kind == "query" else kind, name)
    for inner in dependant.dependencies:
        yield from _parts_read_by(inner)


def _takers_of_request(dependant: Any) -> Iterator[Any]:
    """Yields the application's functions that take the whole request. The innermost come first, as they cost least to repeat."""
    if isinstance(dependant.call, SecurityBase) and type(dependant.call).__call__.__module__.startswith("fastapi."):
        return
    for inner in dependant.dependencies:
        if not limits_on(inner.call):
            yield from _takers_of_request(inner)
    if dependant.request_param_name or dependant.http_connection_param_name or dependant.websocket_param_name:
        yield dependant


async def _repeat(dependant: Any, connection: Any, watched: Any) -> bool:
    """Calls a dependency with `watched` as its request. Returns False if its other arguments are not available."""
    if dependant.body_params or any(limits_below(dependant)):  # a limit would count the request twice
        return False
    async with contextlib.AsyncExitStack() as stack:
        try:
            solved = await solve_dependencies(
                request=connection, dependant=dependant, dependency_overrides_provider=connection.app,
                async_exit_stack=stack, embed_body_fields=False,
            )
        except Exception:
            return False
        if solved.errors:
            return False
        arguments = {name: watched if value is connection else value for name, value in solved.values.items()}
        call = functools.partial(dependant.call, **arguments)
        result = call() if inspect.iscoroutinefunction(call) else await run_in_threadpool(call)
        if inspect.isawaitable(result):
            await result
        elif inspect.isgenerator(result):
            await run_in_threadpool(list, result)
        elif inspect.isasyncgen(result):
            async for _ in result:
                pass
    return True
