"""Django middleware, for WSGI and ASGI. It runs after the authentication that precedes it in MIDDLEWARE.

    MIDDLEWARE = [..., "django.contrib.auth.middleware.AuthenticationMiddleware", "stint.django.RateLimitMiddleware"]
    STINT = {"CLIENT": stint.Client([...]), "ATTRIBUTES": lambda request: {"user": request.user.pk}}

The decorator rate_limit limits one view, and needs neither setting.
"""

import asyncio
import functools
import inspect
import sys
import traceback
from collections.abc import Callable, Sequence
from typing import Any, Unpack, cast

from asgiref.sync import async_to_sync, sync_to_async
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.handlers.wsgi import LimitedStream
from django.http import HttpRequest, HttpResponse
from django.http.response import HttpResponseBase
from django.utils.module_loading import import_string
from django.views import View

from stint import Client, Decision, _environ, _scope
from stint._blocking import Reporter, cancel, correct, decide
from stint._caching import allowed_headers
from stint._django_errors import is_failed_authentication, observe_rest_framework, on_crash, status_in_django
from stint._django_routes import place_of
from stint._django_streams import observe_stream
from stint._middleware import (
    MAX_DRAIN_SECONDS, Admission, Ticket, content_length, denial, denial_headers, denial_status, describe, policy_headers,
)
from stint._names import Declaration, Place, mark, wrappers_of
from stint._options import OPTION_NAMES, LimitOptions, Options
from stint._stack import MIDDLEWARE, link, place_in_stack

__all__ = ["RateLimitMiddleware", "rate_limit"]

_SETTINGS = ("CLIENT", *(name.upper() for name in OPTION_NAMES))
_FUNCTIONS = ("KEY", "SKIP", "LIMITS_FOR", "COST", "COUNT_IF", "RESET_IF", "ON_DENIED", "ATTRIBUTES")
_PROXY_HINT = "return the address that your proxy sets from `key`, or correct REMOTE_ADDR in earlier middleware"


def rate_limit[V: Callable[..., Any]](
    client: Client, limits: str | Sequence[str], **given: Unpack[LimitOptions[Callable[[Any], object]]]
) -> Callable[[V], V]:
    """Returns a decorator that limits a view to one or more rates, such as "5/1m". The view may be async.

    LimitOptions describes the other options. Without a name, each route counts alone. The view finds the decision in
    request.stint.
    """
    if not isinstance(client, Client):
        raise TypeError("rate_limit needs the blocking client: pass a stint.Client")
    options = Options(client._cluster, _PROXY_HINT, "django", "request", limits or (), **given)
    reporter = Reporter(client)

    # A view's exception must pass: ATOMIC_REQUESTS rolls back on it, and middleware may handle it.
    def decorate(view: V) -> V:
        def limited(request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponseBase:
            exchange = _Exchange(client, reporter, request)
            if refusal := exchange.admit(options, functools.partial(place_of, request, view)):
                return refusal
            try:
                response = view(request, *args, **kwargs)
            except Exception as error:
                exchange.note_error(error, options)
                raise
            return exchange.respond(response)

        async def limited_async(request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponseBase:
            exchange = _Exchange(client, reporter, request)
            if refusal := await sync_to_async(exchange.admit)(options, functools.partial(place_of, request, view)):
                return refusal
            try:
                response = await view(request, *args, **kwargs)
            except Exception as error:
                await sync_to_async(exchange.note_error)(error, options)
                raise
            return await exchange.respond_async(response)

        wrapper: Callable[..., Any] = limited_async if _is_async(view) else limited
        if options.declaration and (misuse := _misuse_of(view)):
            options.declaration.warn(f"does not apply to {misuse}")
        return cast(V, _for_ninja(mark(functools.wraps(view)(wrapper), options.declaration)))

    return decorate


def _is_async(view: Any) -> bool:
    """The dispatch method of an async view is a plain function that returns a coroutine. method_decorator binds it."""
    for function in wrappers_of(view):
        method = getattr(function, "func", None)
        if getattr(method, "__name__", "") == "dispatch" and getattr(getattr(method, "__self__", None), "view_is_async", False):
            return True
    return inspect.iscoroutinefunction(view)


def _misuse_of(view: Any) -> str | None:
    """Describes what a decorator cannot limit, and what to do instead."""
    if isinstance(view, type) and issubclass(view, View):
        return f'the class {view.__name__}: decorate it with method_decorator(rate_limit(...), name="dispatch")'
    if not callable(view):
        is_of_ninja = hasattr(view, "add_decorator")
        advice = 'call its add_decorator(rate_limit(...), mode="view")' if is_of_ninja else "decorate each view"
        return f"a {type(view).__name__}: {advice}"
    if _is_above_operation(view):
        return f"{view.__name__}: put rate_limit below the decorator of the operation"
    return None


def _is_above_operation(view: object) -> bool:
    """Reports whether Django Ninja has already taken the function, and is not applying the decorators of a router to it."""
    if not hasattr(view, "_ninja_operation"):
        return False
    return not any(frame.f_globals.get("__name__") == "ninja.router" for frame, _ in traceback.walk_stack(sys._getframe()))


def _for_ninja(limited: Any) -> Any:
    """An operation of Django Ninja returns data, so the headers must wait until Ninja has made a response of it."""
    if "ninja" not in sys.modules or hasattr(limited, "_ninja_operation"):  # it is no operation, or Ninja has it already
        return limited
    try:
        decorate_view = import_string("ninja.decorators.decorate_view")
    except ImportError:  # the build tool has the same name
        return limited
    limited._ninja_contribute_to_operation = list(getattr(limited, "_ninja_contribute_to_operation", ()))  # wraps has shared it
    return decorate_view(_adding_headers)(limited)


def _adding_headers(run: Callable[..., Any]) -> Callable[..., Any]:
    def with_headers(request: Any, response: HttpResponseBase) -> HttpResponseBase:
        for respond in vars(request).pop("_stint_uncorrected", ()):
            respond(response)
        if verdict := getattr(request, "_stint_innermost", None):
            _add_headers(response, verdict)
        return response

    def blocking(request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponseBase:
        return with_headers(request, run(request, *args, **kwargs))

    async def awaitable(request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponseBase:
        response = await run(request, *args, **kwargs)
        if hasattr(request, "_stint_uncorrected"):
            return await sync_to_async(with_headers)(request, response)
        return with_headers(request, response)

    wrapper: Callable[..., Any] = awaitable if inspect.iscoroutinefunction(run) else blocking
    return functools.wraps(run)(wrapper)


def _add_headers(response: HttpResponseBase, verdict: Decision) -> None:
    for name, value in policy_headers(allowed_headers(verdict, response.items())):
        response.setdefault(name, value)


class RateLimitMiddleware:
    """Applies `limits` to each request, or else the nodes' policies, as stint proxy does.

    The setting STINT has CLIENT, which is a stint.Client also under ASGI. Its other keys are LIMITS and those of
    MiddlewareOptions, in capitals. CLIENT and functions may also be import paths. Views find the decision in request.stint.
    """

    sync_capable = True
    async_capable = True

    def __init__(self, get_response: Callable[[HttpRequest], Any]) -> None:
        self.get_response = get_response
        options = getattr(settings, "STINT", {})
        if unknown := [key for key in options if key not in _SETTINGS]:
            raise ImproperlyConfigured(f"STINT has the unknown key {unknown[0]!r}; it can have {', '.join(_SETTINGS)}")
        self.client: Client = _imported(options.get("CLIENT"))
        if not isinstance(self.client, Client):
            raise ImproperlyConfigured('the middleware needs the blocking client: set STINT = {"CLIENT": stint.Client([...])}')
        given = {key.lower(): value for key, value in options.items() if key not in ("CLIENT", "LIMITS")}
        for key in _FUNCTIONS:
            function = given[key.lower()] = _imported(options.get(key))
            if function is not None and not callable(function) and key != "COST":
                raise ImproperlyConfigured(f'STINT["{key}"] must be a function, or the import path of one')
        try:
            self._options = Options(self.client._cluster, _PROXY_HINT, MIDDLEWARE, None, options.get("LIMITS"), **given)
        except (TypeError, ValueError) as error:
            raise ImproperlyConfigured(f"STINT: {error}") from error
        link(self, self._options.declaration, get_response)
        self._reporter = Reporter(self.client)
        self._is_async = inspect.iscoroutinefunction(get_response)
        if self._is_async:
            inspect.markcoroutinefunction(self)

    def __call__(self, request: HttpRequest) -> Any:
        exchange = _Exchange(self.client, self._reporter, request)
        if self._is_async:
            return self._call_async(exchange, request)
        if refusal := exchange.admit(self._options):
            return refusal
        try:
            response = self.get_response(request)
        except BaseException:  # Django turns an Exception into a response, unless DEBUG_PROPAGATE_EXCEPTIONS is set
            exchange.end("cut")
            raise
        return exchange.respond(response)

    async def _call_async(self, exchange: _Exchange, request: HttpRequest) -> HttpResponseBase:
        """Makes the blocking calls in the request's own thread, where request.user can query the database."""
        admitting = asyncio.ensure_future(sync_to_async(exchange.admit)(self._options))
        try:
            refusal = await asyncio.shield(admitting)
        except asyncio.CancelledError:  # Django cancels a request whose client has left
            exchange.leave()
            await asyncio.wait([admitting])
            await sync_to_async(exchange.cancel)()
            raise
        if refusal:
            return refusal
        if not exchange.ticket:
            return await exchange.respond_async(await self.get_response(request))
        viewing = asyncio.ensure_future(self._view(exchange, request))
        try:
            return await asyncio.shield(viewing)
        except asyncio.CancelledError:
            exchange.leave()
            if exchange.ticket.drains:  # the token counts come last
                await asyncio.wait([viewing], timeout=MAX_DRAIN_SECONDS)
            viewing.cancel()
            await asyncio.wait([viewing])
            if not viewing.cancelled():
                await sync_to_async(viewing.result().close)()  # Django does not close a response that it never got
            raise

    async def _view(self, exchange: _Exchange, request: HttpRequest) -> HttpResponseBase:
        try:
            response = await self.get_response(request)
            return await sync_to_async(exchange.respond)(response, asyncio.get_running_loop())
        except BaseException as error:
            await sync_to_async(exchange.end)("abandoned" if isinstance(error, asyncio.CancelledError) else "cut")
            raise


def _response_to(request: Any, verdict: Decision, options: Options) -> HttpResponse:
    own: HttpResponse | None = _blocking(options.on_denied)(request, verdict) if options.on_denied else None
    if own is None:
        status, headers, body = denial(verdict, request.method)
        return HttpResponse(body, status=status, headers=dict(headers))
    own.status_code = denial_status(own.status_code, verdict)
    for name, value in denial_headers(verdict):
        own.setdefault(name, value)
    return own


def _blocking(function: Any) -> Any:
    return async_to_sync(function) if inspect.iscoroutinefunction(function) else function


def _imported(value: object) -> Any:
    return import_string(value) if isinstance(value, str) else value


class _Exchange:
    """One request and its response. The node learns the status and the end before the client does."""

    def __init__(self, client: Client, reporter: Reporter, request: Any) -> None:
        self.ticket: Ticket | None = None
        self._client = client
        self._reporter = reporter
        self._request = request
        self._is_asgi = not hasattr(request, "environ")
        self._verdict = Decision(allowed=False)
        self._admission: Admission | None = None  # if the response's status may change its counters
        self._size = 0  # of the request's body, or -1 if it is not declared
        self._has_client_left = False

    def admit(self, options: Options, locate: Callable[[Declaration], Place] = place_in_stack) -> HttpResponse | None:
        """Returns the response for a request that the view does not get."""
        request = self._request
        result = options.result_for(request, _blocking)
        described = _describe(request)
        self._size = described["size"]
        admission = options.begin(described, result, request.META, locate)
        if "_method" in getattr(request, "_post", ()):  # request.POST would parse the form
            admission.form = request._post.urlencode().encode()
        verdict = self._verdict = request.stint = decide(self._client, admission, self._read_ahead, self._look_for_client)
        if not verdict:
            return _response_to(request, verdict, options)
        if options.reads_status:
            self._admission = admission
        if verdict["headers"] or not hasattr(request, "_stint_innermost"):  # a limit that is skipped has none
            request._stint_innermost = verdict
        _environ.change_headers(request.META, verdict)
        vars(request).pop("headers", None)  # it is a cached copy of META
        if "ticket" in verdict:
            self.ticket = Ticket(verdict, request.method)
            self.ticket.size = max(self._size, 0)
            # Under ASGI the whole body has arrived by now. Under WSGI, Django reads only one of a declared size.
            if (self._size < 0 if self._is_asgi else self._size > 0) and not request._read_started:
                request._stream = _environ.counted(request._stream, self.ticket)
            self._reporter.keep(self.ticket)
        return None

    def respond(self, response: Any, loop: asyncio.AbstractEventLoop | None = None) -> HttpResponseBase:
        """Reports the response, and adds the policy's headers except those that the application has set."""
        if self._admission and isinstance(response, HttpResponseBase):
            correct(self._client, self._admission, response.status_code)
        elif self._admission:  # an operation of Django Ninja returns data, and gets its status later
            vars(self._request).setdefault("_stint_uncorrected", []).append(self.respond)
        if ticket := self.ticket:
            self._look_for_client()
            ticket.start(response.status_code, list(response.items()))
            if response.streaming:
                observe_stream(response, ticket, self._reporter, self._look_for_client, loop)
            else:
                ticket.write(response.content)
                self._reporter.report(ticket, "answered")
        # If a decorated view has raised an exception, its decorator has not seen this response.
        if isinstance(response, HttpResponseBase):  # an operation of Django Ninja returns data
            _add_headers(response, self._request._stint_innermost)
            _add_headers(response, self._verdict)
        result: HttpResponseBase = response
        return result

    async def respond_async(self, response: Any) -> HttpResponseBase:
        """Is `respond` for a request without a ticket. It takes a thread only if it may call a node."""
        return await sync_to_async(self.respond)(response) if self._admission else self.respond(response)

    def note_error(self, error: Exception, options: Options) -> None:
        """Applies count_if and reset_if to a view's exception. If other middleware answers that, the hits stay spent."""
        if not self._admission or (is_failed_authentication(error) and options.count_if and options.count_if(401)):
            return
        on_crash(self._request, functools.partial(correct, self._client, self._admission, 500))
        if observe_rest_framework(self._request, self.respond):
            return
        if status := status_in_django(error):
            correct(self._client, self._admission, status)
        else:  # Django Ninja may have a handler for it
            vars(self._request).setdefault("_stint_uncorrected", []).append(self.respond)

    def leave(self) -> None:
        self._has_client_left = True
        self._look_for_client()

    def cancel(self) -> None:
        """Ends a request that the view will never get."""
        if self.ticket:
            self.ticket.has_ended = True
            cancel(self._client, self._verdict)

    def end(self, ending: str) -> None:
        if self.ticket:
            self._look_for_client()
            self._reporter.report(self.ticket, ending)

    def _look_for_client(self) -> bool:
        """Reports whether the client has left, and tells the ticket."""
        if _environ.has_client_left(self._request.META):
            self._has_client_left = True
        if self.ticket and self._has_client_left:
            self.ticket.has_client_left = True
        return self._has_client_left

    def _read_ahead(self, wanted: int) -> bytes | None:
        """request.body would refuse a large upload, or load all of it."""
        request = self._request
        if hasattr(request, "_body"):
            return bytes(request._body[:wanted])
        if request._read_started:
            return None
        environ = {"wsgi.input": request._stream, "wsgi.input_terminated": True} if self._is_asgi else request.environ
        body = _environ.read_ahead(environ, self._size, wanted)
        request._stream = environ["wsgi.input"]
        if not self._is_asgi:
            request._stream = LimitedStream(request._stream, content_length(environ.get("CONTENT_LENGTH")) or 0)
        return body


def _describe(request: Any) -> dict[str, Any]:
    """Reads META, which earlier middleware may have corrected. FORCE_SCRIPT_NAME is a root path."""
    meta, may_stream = request.META, False
    root_path = (settings.FORCE_SCRIPT_NAME or "").rstrip("/")
    if hasattr(request, "scope") and not hasattr(request, "environ"):
        target, alias = _scope.targets_in(request.scope, root_path)
        may_stream = _scope.may_stream(request.scope)
    else:
        target = _environ.target_in(meta, request.path if settings.FORCE_SCRIPT_NAME is None else request.path_info, "utf-8")
        alias = _environ.target_in(meta, root_path + request.path_info, "utf-8") if root_path.startswith("/") else None
    return describe(request.method, target, _environ.headers_in(meta), meta.get("REMOTE_ADDR"), may_stream, alias)
