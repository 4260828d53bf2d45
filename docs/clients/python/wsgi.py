"""WSGI middleware, for Flask, Django and other frameworks."""

from __future__ import annotations

import http.client
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Optional

from stint import Client
from stint._middleware import denial, request_target

__all__ = ["RateLimitMiddleware"]

_Application = Callable[[dict[str, Any], Any], Iterable[bytes]]
_Attributes = Callable[[dict[str, Any]], Mapping[str, Optional[str]]]


class RateLimitMiddleware:
    """Checks each request against the nodes' policy, and responds to a denied one as the policy says.

    policy:     the policy's name, if the nodes have several
    attributes: a function of the environ. Its result adds to or replaces method, path, host and ip.

    The application finds the decision in environ["stint.decision"].
    """

    def __init__(
        self, app: _Application, client: Client, *, policy: str | None = None, attributes: _Attributes | None = None
    ) -> None:
        if not isinstance(client, Client):
            raise TypeError("WSGI middleware needs the blocking client: pass a stint.Client")
        self.app = app
        self._client = client
        self._policy = policy
        self._attributes = attributes

    def __call__(self, environ: dict[str, Any], start_response: Callable[..., Any]) -> Iterable[bytes]:
        decision = self._client.check(self._describe(environ), self._policy, render=True)
        environ["stint.decision"] = decision
        if not decision:
            status, headers, body = denial(decision, environ["REQUEST_METHOD"])
            start_response(f"{status} {http.client.responses.get(status, 'Denied')}", _encode(headers))
            return [body]

        def start_with_headers(status: str, headers: list[tuple[str, str]], exc_info: Any = None) -> Any:
            present = {name.lower() for name, _ in headers}
            added = [header for header in _encode(decision["headers"]) if header[0].lower() not in present]
            return start_response(status, headers + added, exc_info)

        return self.app(environ, start_with_headers)

    def _describe(self, environ: dict[str, Any]) -> dict[str, str | None]:
        path = environ.get("SCRIPT_NAME", "") + environ.get("PATH_INFO", "")
        return {
            "method": environ["REQUEST_METHOD"],
            "path": request_target(path.encode("latin-1"), environ.get("QUERY_STRING", "").encode("latin-1")),
            "host": environ.get("HTTP_HOST"),
            "ip": environ.get("REMOTE_ADDR"),
            "origin": environ.get("HTTP_ORIGIN"),  # for the CORS headers of a denial
            "content-type": environ.get("CONTENT_TYPE"),  # a gRPC call is denied in its own protocol
            **(self._attributes(environ) if self._attributes else {}),
        }


def _encode(headers: dict[str, str]) -> list[tuple[str, str]]:
    """WSGI represents the bytes of a header as a Latin-1 string."""
    return [(name, value.encode().decode("latin-1")) for name, value in headers.items()]
