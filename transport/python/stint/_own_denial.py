"""Finds an ASGI application's own response to a denial."""

import inspect
from http import HTTPStatus
from typing import Any

from stint import Decision
from stint._middleware import denial_headers
from stint._options import Options, result_of
from stint._scope import Scope

lazy from starlette.concurrency import run_in_threadpool
lazy from starlette.exceptions import HTTPException
lazy from starlette.requests import Request


async def own_response(options: Options, request: Any, scope: Scope, decision: Decision) -> Any:
    """Returns the ASGI application that answers the denial, or None. `request` is what the application's functions get."""
    response = await result_of(options.on_denied, request, decision)
    # A handler for every exception is left out, because it may turn a denial into a 500.
    handler = getattr(scope.get("app"), "exception_handlers", {}).get(HTTPStatus.TOO_MANY_REQUESTS)
    if response is not None or handler is None or decision["status"] != HTTPStatus.TOO_MANY_REQUESTS:
        return response
    arguments = Request(scope), HTTPException(decision["status"], decision["by"], dict(denial_headers(decision)))
    try:
        if inspect.iscoroutinefunction(handler):
            return await handler(*arguments)
        response = await run_in_threadpool(handler, *arguments)
        return await response if inspect.isawaitable(response) else response
    except Exception as error:
        options.note_failed_handler(error)
        return None
