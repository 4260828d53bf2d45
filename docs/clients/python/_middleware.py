"""What the ASGI and WSGI middleware share."""

from __future__ import annotations

from urllib.parse import quote

from stint import Decision


def request_target(path: bytes, query: bytes) -> str:
    """Returns the path attribute, given the decoded path that the application routes on and the raw query."""
    target = quote(path, safe="/:@!$&'()*+,;=") or "/"
    if query:
        target += "?" + quote(query, safe="/:@!$&'()*+,;=?%[]")
    return target


def denial(decision: Decision, method: str) -> tuple[int, dict[str, str], bytes]:
    """Returns the status, headers and body to send for a denied request."""
    status, headers, text = decision.answer()
    body = text.encode()
    return status, {**headers, "Content-Length": str(len(body))}, b"" if method == "HEAD" else body
