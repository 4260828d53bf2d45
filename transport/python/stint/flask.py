"""A decorator for the views of Flask. stint.wsgi has the middleware for a whole application.

    @app.post("/login")
    @rate_limit(limiter, limits="5/1m", name="login")
    def login(): ...
"""

import functools
import inspect
from collections.abc import Callable, Sequence
from typing import Any, Unpack

from flask import Blueprint, Flask, Request, Response, after_this_request, current_app, request, request_tearing_down
from flask.views import View

from stint import Client, Decision
from stint._blocking import correct, decide
from stint._caching import allowed_headers
from stint._environ import PROXY_HINT, describe_caller
from stint._flask_denial import handled_denial
from stint._flask_routes import place_in_group, place_of_view, watch_for_misplacement
from stint._middleware import denial, denial_headers, denial_status
from stint._names import Declaration, Place, mark
from stint._options import LimitOptions, Options

__all__ = ["rate_limit"]

_CACHED_FUNCTIONS = 4096


def rate_limit[V: Callable[..., Any] | Blueprint](
    client: Client, limits: str | Sequence[str], **given: Unpack[LimitOptions[Callable[[Request], object]]]
) -> Callable[[V], V]:
    """Returns a decorator that limits a view to one or more rates, such as "5/1m". Put it below the decorator of the route.

    Given a blueprint or an application, the decorator limits each of its routes. Without a name, each route counts alone.
    LimitOptions describes the other options. Without on_denied, the application's error handler for 429 answers a denial.

    The view finds the decision in request.environ["stint.decision"].
    """
    if not isinstance(client, Client):
        raise TypeError("rate_limit needs the blocking client: pass a stint.Client")
    options = Options(client._cluster, PROXY_HINT, "flask", "request", limits or (), **given)

    def decorate(view: Any) -> Any:
        if isinstance(view, (Blueprint, Flask)):
            return _limit_group(client, options, view)

        @functools.wraps(view)
        def limited(*args: Any, **kwargs: Any) -> Any:
            refusal = _admit(client, options, functools.partial(place_of_view, view))
            return _as_blocking(view)(*args, **kwargs) if refusal is None else refusal

        if options.declaration:
            watch_for_misplacement(view, options.declaration)
            if isinstance(view, type) and issubclass(view, View):
                options.declaration.warn(f"does not apply to the class {view.__name__}: list rate_limit in its `decorators`")
        return mark(limited, options.declaration)

    return decorate


def _limit_group(client: Client, options: Options, group: Blueprint | Flask) -> Blueprint | Flask:
    label = group.name if isinstance(group, Blueprint) else "application"
    is_too_late = getattr(group, "_got_registered_once", False) or getattr(group, "_got_first_request", False)
    if is_too_late and options.declaration:  # Flask would raise
        options.declaration.warn(
            f"does not apply to {group.name}: limit a blueprint before you register it, and an application before it serves"
        )
        return group

    def before_request() -> Response | None:
        if request.method == "OPTIONS" and getattr(request.url_rule, "provide_automatic_options", False):
            return None  # it reaches no view, so a view's limit does not count it either
        return _admit(client, options, lambda _: place_in_group(group, label))

    group.before_request(mark(before_request, options.declaration))
    return group


def _admit(client: Client, options: Options, locate: Callable[[Declaration], Place]) -> Response | None:
    """Returns the response for a request that the view does not get."""
    own_request = request._get_current_object()  # type: ignore[attr-defined]  # each use of the proxy is a lookup
    environ = own_request.environ
    admission = options.begin(describe_caller(environ), options.result_for(own_request, _as_blocking), environ, locate)
    verdict = environ["stint.decision"] = decide(client, admission, read_body=lambda _: None, has_client_left=lambda: False)

    if verdict and options.reads_status:
        environ.setdefault("stint.on_error", []).append(functools.partial(correct, client, admission))

    @after_this_request  # which also covers abort()
    def finish(response: Response) -> Response:
        if verdict:
            correct(client, admission, response.status_code)
        present = {header.lower() for header, _ in response.headers}  # setdefault raises and catches an error for each
        for header, text in allowed_headers(verdict, response.headers).items() if verdict else denial_headers(verdict):
            if header.lower() not in present:
                response.headers.add(header, text)
        return response

    return None if verdict else _response_to(verdict, options)


@request_tearing_down.connect
def _note_error(app: Flask, exc: BaseException | None = None, **_: object) -> None:
    """With PROPAGATE_EXCEPTIONS, an error leaves Flask, and no function of Flask sees its response."""
    if isinstance(exc, Exception):
        for note in request.environ.pop("stint.on_error", ()):
            note(exc)


def _as_blocking(function: Callable[..., Any]) -> Callable[..., Any]:
    """Is the application's ensure_sync, which would inspect a plain function again for each request."""
    return function if inspect.isfunction(function) and not _is_async(function) else current_app.ensure_sync(function)


_is_async = functools.lru_cache(maxsize=_CACHED_FUNCTIONS)(inspect.iscoroutinefunction)


def _response_to(verdict: Decision, options: Options) -> Response:
    own = _as_blocking(options.on_denied)(request, verdict) if options.on_denied else None
    response = handled_denial(verdict, options) if own is None else current_app.make_response(own)
    if response is None:
        status, headers, body = denial(verdict, request.method)
        return Response(body, status, headers)
    response.status_code = denial_status(response.status_code, verdict)
    return response
