# Generated from transport/python/stint/flask.py by `.ci/clients/python/generate`. Do not edit.
"""A decorator for the views of Flask. stint.wsgi has the middleware for a whole application.

    @app.post("/login")
    @rate_limit(limiter, limits="5/1m")
    def login(): ...
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Sequence
from typing import Any, TypeVar, cast

from flask import Request, Response, after_this_request, current_app, request

from stint import Client
from stint._blocking import decide
from stint._environ import PROXY_HINT, describe_environ
from stint._limits import methods_of_view, require_one_parameter, route_name
from stint._middleware import denial
from stint._options import Options

__all__ = ["rate_limit"]

_View = TypeVar("_View", bound=Callable[..., Any])


def rate_limit(
    client: Client, limits: str | Sequence[str], *, key: Callable[[Request], object] | None = None, name: str | None = None
) -> Callable[[_View], _View]:
    """Returns a decorator that limits a view. Put it below the decorator of the route.

    limits: one or more rates, such as "5/1m"
    key:    a function of the request, which returns who is counted; by default, and for None, the client's address
    name:   routes with the same name count together; by default, each route counts alone

    The view finds the decision in request.environ["stint.decision"].
    """
    if not isinstance(client, Client):
        raise TypeError("rate_limit needs the blocking client: pass a stint.Client")
    require_one_parameter(key, "request")
    options = Options(client._cluster, PROXY_HINT, limits=limits or (), key=key, name=name)

    def decorate(view: _View) -> _View:
        @functools.wraps(view)
        def limited(*args: Any, **kwargs: Any) -> Any:
            refusal = _admit(client, options, view)
            return current_app.ensure_sync(view)(*args, **kwargs) if refusal is None else refusal

        return cast(_View, limited)

    return decorate


def _admit(client: Client, options: Options, view: Callable[..., Any]) -> Response | None:
    """Returns the response for a request that the view does not get."""
    environ = request.environ
    value = current_app.ensure_sync(options.function)(request) if options.function else None
    admission = options.begin(describe_environ(environ), value, environ, lambda: _route_of(view))
    verdict = environ["stint.decision"] = decide(client, admission, read_body=lambda _: None, has_client_left=lambda: False)
    if not verdict:
        status, headers, body = denial(verdict, request.method)
        return Response(body, status, headers)

    @after_this_request  # which also covers abort()
    def add_headers(response: Response) -> Response:
        for header, text in verdict["headers"].items():
            response.headers.setdefault(header, text)
        return response

    return None


def _route_of(view: Callable[..., Any]) -> str:
    rule = request.url_rule
    if rule is None:  # as in the handler of a 404
        return view.__name__
    return route_name(methods_of_view(view) or rule.methods or (), (rule.host or rule.subdomain or "") + rule.rule)
