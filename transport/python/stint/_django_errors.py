"""Finds the status of the response to a view's exception."""

import sys
from collections.abc import Callable
from typing import Any

from django.core.exceptions import BadRequest, PermissionDenied, SuspiciousOperation
from django.core.signals import got_request_exception
from django.dispatch import receiver
from django.http import Http404
from django.http.multipartparser import MultiPartParserError

_STATUSES = {Http404: 404, PermissionDenied: 403, BadRequest: 400, SuspiciousOperation: 400, MultiPartParserError: 400}


def status_in_django(error: Exception) -> int | None:
    """Returns the status that Django itself gives an exception. A decorator never sees that response."""
    return next((status for kind, status in _STATUSES.items() if isinstance(error, kind)), None)


def on_crash(request: Any, note: Callable[[], None]) -> None:
    """Calls `note` if nothing handles the view's exception, so that Django responds with 500."""
    request.META.setdefault("stint.on_crash", []).append(note)


@receiver(got_request_exception)
def _note_crash(request: Any = None, **_: object) -> None:
    for note in getattr(request, "META", {}).pop("stint.on_crash", ()):
        note()


def is_failed_authentication(error: Exception) -> bool:
    """REST framework turns the 401 of these into a 403, unless the view's first authenticator has a challenge."""
    exceptions = sys.modules.get("rest_framework.exceptions")
    return exceptions is not None and isinstance(error, (exceptions.AuthenticationFailed, exceptions.NotAuthenticated))


def observe_rest_framework(request: Any, observe: Callable[[Any], object]) -> bool:
    """Passes the response of REST framework's exception handler to `observe`. Returns False for any other request."""
    view = getattr(request, "parser_context", {}).get("view")  # each request has its own instance
    if view is None:
        return False
    handle = view.handle_exception

    def handle_and_observe(error: Exception) -> Any:
        response = handle(error)
        observe(response)
        return response

    view.handle_exception = handle_and_observe
    return True
