"""WSGI middleware, for Flask, Django and other frameworks."""

import contextlib
import http.client
import inspect
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, Unpack

from stint import Client, Decision
from stint._blocking import Reporter, correct, decide
from stint._environ import PROXY_HINT, change_headers, counted, describe_environ, has_client_left, read_ahead
from stint._middleware import Admission, Headers, Ticket, denial, denial_headers, denial_status, with_missing, with_policy_headers
from stint._options import MiddlewareOptions, Options
from stint._stack import MIDDLEWARE, link

lazy from stint._flask_denial import handled_denial_in

__all__ = ["RateLimitMiddleware"]

_Application = Callable[[dict[str, Any], Any], Iterable[bytes]]

_MAX_WRAPPERS = 32  # of middleware around an application


class RateLimitMiddleware:
    """Applies `limits`, such as "100/1m", to each request, or else the nodes' policies, as stint proxy does.

    MiddlewareOptions describes the other options. Their functions get the environ, and on_denied returns a WSGI
    application, such as a Response of Werkzeug. Without it, Flask's error handler for 429 answers a denial by `limits`.

    The application finds the decision in environ["stint.decision"].
    """

    def __init__(
        self,
        app: _Application,
        client: Client,
        *,
        limits: str | Sequence[str] | None = None,
        **given: Unpack[MiddlewareOptions[Callable[[dict[str, Any]], object]]],
    ) -> None:
        if not isinstance(client, Client):
            raise TypeError("WSGI middleware needs the blocking client: pass a stint.Client")
        self.app = app
        self._client = client
        self._options = Options(client._cluster, PROXY_HINT, MIDDLEWARE, "environ", limits, **given)
        link(self, self._options.declaration, app)
        self._reporter = Reporter(client)

    def __call__(self, environ: dict[str, Any], start_response: Callable[..., Any]) -> Iterable[bytes]:
        request = describe_environ(environ)
        admission = self._options.begin(request, self._options.result_for(environ), environ)
        verdict = environ["stint.decision"] = decide(
            self._client,
            admission,
            read_body=lambda wanted: read_ahead(environ, request["size"], wanted),
            has_client_left=lambda: has_client_left(environ),
        )
        if not verdict:
            return self._deny(environ, start_response, verdict)
        change_headers(environ, verdict)
        if "ticket" in verdict:
            response = _Response(self._reporter, Ticket(verdict, request["method"]), environ, start_response)
            return response.run(self.app, request["size"])

        def start_with_headers(status: str, headers: Headers, exc_info: Any = None) -> Any:
            correct(self._client, admission, int(status[:3]))
            return start_response(status, with_policy_headers(headers, verdict), exc_info)

        with self._correcting_errors(admission):
            body = self.app(environ, start_with_headers)
        is_lazy = self._options.reads_status and inspect.isgenerator(body)  # it may raise before it starts its response
        return self._generated(body, admission) if is_lazy else body

    def _generated(self, body: Iterable[bytes], admission: Admission) -> Iterator[bytes]:
        with self._correcting_errors(admission):
            yield from body

    @contextlib.contextmanager
    def _correcting_errors(self, admission: Admission) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            correct(self._client, admission, error)
            raise

    def _deny(self, environ: dict[str, Any], start_response: Callable[..., Any], verdict: Decision) -> Iterable[bytes]:
        own: _Application | None = self._options.on_denied(environ, verdict) if self._options.on_denied else None
        if own is None and self._options.declaration and (flask_app := _flask_in(self.app)):
            own = handled_denial_in(flask_app, environ, verdict, self._options)
        if own is None:
            status, headers, body = denial(verdict, environ["REQUEST_METHOD"])
            start_response(_status_line(status), headers)
            return [body]

        def start_with_headers(status: str, headers: Headers, exc_info: Any = None) -> Any:
            line = _status_line(denial_status(int(status[:3]), verdict))
            return start_response(line, with_missing(headers, denial_headers(verdict)), exc_info)

        return own(environ, start_with_headers)


def _flask_in(app: object) -> Any:
    """Returns the Flask application that middleware wraps, if that has a handler for 429."""
    for _ in range(_MAX_WRAPPERS):
        app = getattr(app, "__self__", app)  # of the method wsgi_app
        if any(handlers.get(429) for handlers in getattr(app, "error_handler_spec", {}).values()):
            return app
        app = getattr(app, "app", None)
    return None


def _status_line(status: int) -> str:
    return f"{status} {http.client.responses.get(status, 'Denied')}"


class _Response:
    """Passes on the response to a request that has a ticket.

    The node learns the status before the client does, and the end before the client has the last byte. So a client's
    next request never runs into the reservation of its previous one.
    """

    def __init__(self, reporter: Reporter, ticket: Ticket, environ: dict[str, Any], start_response: Callable[..., Any]) -> None:
        self._environ = environ
        self._reporter = reporter
        self._ticket = ticket
        self._start_response = start_response
        self._head: tuple[str, Headers, Any] | None = None  # until the server has it
        self._server_write: Callable[[bytes], object] | None = None  # once the server has the head
        self._result: Iterable[bytes] = ()
        self._parts: Iterator[bytes] = iter(())

    def run(self, app: _Application, size: int) -> _Response:
        environ = self._environ
        self._reporter.keep(self._ticket)
        self._ticket.size = max(size, 0)
        if size > 0 or (size < 0 and environ.get("wsgi.input_terminated")):
            environ["wsgi.input"] = counted(environ["wsgi.input"], self._ticket)
        with self._failure_ends_it():
            self._result = app(environ, self._start)
            self._parts = iter(self._result)
        return self

    def __iter__(self) -> _Response:
        return self

    def __next__(self) -> bytes:
        with self._failure_ends_it():
            part = next(self._parts, None)
        self._observe(part)
        if part is None:
            raise StopIteration
        return part

    def close(self) -> None:
        close = getattr(self._result, "close", lambda: None)
        self._reporter.abandon(self._ticket, self, close)

    def _start(self, status: str, headers: Headers, exc_info: Any = None) -> Callable[[bytes], None]:
        if self._server_write:
            self._start_response(status, headers, exc_info)  # the server raises, because it is too late
        self._head = (status, headers, exc_info)
        return self._write

    def _write(self, part: bytes) -> None:
        self._observe(part)
        if self._server_write:
            self._server_write(part)

    def _observe(self, part: bytes | None) -> None:
        """Reports what is due before the client gets a part of the body. None is the end."""
        ticket, head, self._head = self._ticket, self._head, None
        self._look_for_client()
        if head:
            ticket.start(int(head[0][:3]), head[1])
        ending = ticket.ending_after(part)
        if ending or (ticket.status and ticket.is_report_due()):
            self._reporter.report(ticket, ending)
        if head:
            self._server_write = self._start_response(head[0], with_policy_headers(head[1], ticket.verdict), head[2])

    def _look_for_client(self) -> None:
        self._ticket.has_client_left = self._ticket.has_client_left or has_client_left(self._environ)

    @contextlib.contextmanager
    def _failure_ends_it(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            self._look_for_client()
            self._reporter.report(self._ticket, "cut")
            raise
