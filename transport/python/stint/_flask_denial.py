"""Finds a Flask application's own response to a denial."""

from typing import Any

from flask import Flask, Response, current_app, request
from werkzeug.exceptions import TooManyRequests

from stint import Decision
from stint._options import Options


def handled_denial_in(app: Flask, environ: dict[str, Any], verdict: Decision, options: Options) -> Response | None:
    """Is handled_denial for middleware. The context opens the session and runs the teardown functions, which may fail."""
    try:
        context = app.request_context(environ)
        try:
            context.push()  # if this fails, `with` would leave the context in the thread
            return handled_denial(verdict, options)
        finally:
            context.pop()
    except Exception as error:
        options.note_failed_handler(error)
        return None


def handled_denial(verdict: Decision, options: Options) -> Response | None:
    """Returns the response of the handler for 429. One for every exception is left out, because it may respond with 500."""
    scopes = (current_app.error_handler_spec.get(name, {}) for name in (*request.blueprints, None))
    has_handler = any(TooManyRequests in handlers.get(TooManyRequests.code, ()) for handlers in scopes)
    if not has_handler or verdict.answer()[0] != TooManyRequests.code:
        return None
    try:
        own: Any = current_app.handle_http_exception(TooManyRequests(verdict["by"], retry_after=verdict.retry_after or None))
        return current_app.make_response(own)
    except Exception as error:
        options.note_failed_handler(error)
        return None
