# Generated from transport/python/stint/_closed_routes.py by `.ci/clients/python/generate`. Do not edit.
"""Remembers the routes whose rules have failure_mode: deny, so that middleware can deny them while no node responds."""

from __future__ import annotations

import contextlib
import re
import time
from collections import OrderedDict
from collections.abc import Mapping
from typing import Any

_MAX_ROUTES = 4096
_MAX_PATTERNS = 256  # each request is compared with all
_MAX_ROUTE_LENGTH = 512
_REOPEN_SECONDS = 60


class ClosedRoutes:
    """A route is a method and a path, which may be a pattern such as /reset/{token}.

    A rule may apply to only some callers of a route. So a route reopens only after a minute without such a rule.
    Threads can share it. Its methods take a request for /v1/begin.
    """

    def __init__(self) -> None:
        self._reported_at: OrderedDict[str, float] = OrderedDict()  # the oldest first
        self._patterns: dict[str, re.Pattern[str]] = {}  # the routes that have wildcards
        # The routes that match a pattern without its rule, as an exempt /health does /{slug}. The oldest is first.
        self._exceptions: OrderedDict[str, None] = OrderedDict()

    def learn(self, request: Mapping[str, Any], fails_closed: bool, pattern: str) -> None:
        if not fails_closed and not self._reported_at:
            return
        if "{" in pattern:
            route = _route_of({"method": request["method"], "path": pattern})
            if route not in self._patterns and len(self._patterns) < _MAX_PATTERNS:
                self._patterns[route] = re.compile("[^/]+".join(map(re.escape, re.split(r"\{[^}]*\}", route))))
        now = time.monotonic()
        if fails_closed:
            self._exceptions.pop(_route_of(request), None)
        routes = self._routes_of(request)
        if not fails_closed and len(routes) > 1:
            self._exceptions[routes[0]] = None
            if len(self._exceptions) > _MAX_ROUTES:
                self._exceptions.popitem(last=False)
        for route in routes:
            with contextlib.suppress(KeyError):  # another thread has removed it
                if fails_closed:
                    self._reported_at[route] = now
                    self._reported_at.move_to_end(route)
                    if len(self._reported_at) > _MAX_ROUTES:
                        self._patterns.pop(self._reported_at.popitem(last=False)[0], None)
                elif now - self._reported_at.get(route, now) >= _REOPEN_SECONDS:
                    del self._reported_at[route]
                    self._patterns.pop(route, None)

    def has(self, request: Mapping[str, Any]) -> bool:
        return any(route in self._reported_at for route in self._routes_of(request))

    def _routes_of(self, request: Mapping[str, Any]) -> list[str]:
        own = _route_of(request)
        if own in self._exceptions:
            return [own]
        return [own, *(route for route, expression in self._patterns.copy().items() if expression.fullmatch(own))]


def _route_of(request: Mapping[str, Any]) -> str:
    """Many routers take /Login/ for /login and HEAD for GET, so another spelling must not open a route."""
    segments = request["path"].partition("?")[0][:_MAX_ROUTE_LENGTH].lower().split("/")
    method = "GET" if request["method"] == "HEAD" else request["method"]
    return f"{method} {'/'.join(filter(None, segments))}"
