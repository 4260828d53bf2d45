"""Reads a request from an ASGI scope."""

from __future__ import annotations

import sys
from collections.abc import Iterable, MutableMapping
from typing import Any
from urllib.parse import quote, unquote

from stint._middleware import Headers, describe, target_of

Scope = MutableMapping[str, Any]

_MAX_WRAPPERS = 32  # of middleware around an application
_UVICORN_PROTOCOLS = ("uvicorn.protocols.http.h11_impl", "uvicorn.protocols.http.httptools_impl")


def describe_scope(scope: Scope, own_root_path: str) -> dict[str, Any]:
    method = scope.get("method", "GET")
    peer = scope["client"][0] if scope.get("client") else None
    return describe(method, target_in(scope, own_root_path), decode_headers(scope["headers"]), peer, may_stream(scope))


def may_stream(scope: Scope) -> bool:
    """Reports whether a request can have a body without a header that says so."""
    return scope["type"] == "http" and not scope.get("http_version", "1.1").startswith("1")  # it has no chunks


def decode_headers(headers: Iterable[tuple[bytes, bytes]]) -> Headers:
    return [(name.decode("latin-1"), value.decode("latin-1")) for name, value in headers]


def root_path_of(app: object) -> str:
    """Returns the root_path that a FastAPI application will set in the scope. Other middleware may wrap it."""
    for _ in range(_MAX_WRAPPERS):
        root_path = getattr(app, "root_path", None)
        if isinstance(root_path, str) and hasattr(app, "routes"):
            return root_path
        app = getattr(app, "app", None)
    return ""


def target_in(scope: Scope, own_root_path: str) -> str:
    """Returns the path and the query. One route has one path, which has the prefixes of mounts.

    A router removes the root path if a request has it, so a client reaches a route with it and without it. The path
    therefore never has such a prefix. Only Uvicorn's --root-path stays, because Uvicorn adds it to every request.
    """
    path, raw_path = scope["path"], scope.get("raw_path")
    root = scope.get("root_path", "")
    top = scope.get("app_root_path", root)  # the root path outside all mounts
    if root != top and raw_path:  # Starlette before 0.33 has removed the mounts from the path
        mounted = root[len(top):] + path
        if unquote(raw_path.decode("latin-1")).endswith(mounted):
            path = mounted
    prefix = own_root_path or _optional_root_path(scope, top)
    if prefix and (path + "/").startswith(prefix + "/"):
        path = path[len(prefix):]
        raw_path = raw_path and raw_path.removeprefix(quote(prefix).encode())
    return target_of(path.encode(errors="replace"), raw_path, scope.get("query_string", b""))


def _optional_root_path(scope: Scope, root_path: str) -> str:
    if not root_path:
        return ""
    outermost = getattr(scope.get("router"), "dependency_overrides_provider", scope.get("app"))  # in a mount, "app" is the inner
    is_own = root_path_of(outermost) == root_path
    is_uvicorn = any(name in sys.modules for name in _UVICORN_PROTOCOLS)
    return root_path if is_own or not is_uvicorn else ""
