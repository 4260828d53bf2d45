"""Reads a request from a WSGI environ, and leaves it as it was for the application."""

from __future__ import annotations

import io
import select
from typing import Any

from stint._middleware import Ticket, describe, target_of


def describe_environ(environ: dict[str, Any]) -> dict[str, Any]:
    headers = [(key[5:].replace("_", "-"), str(value)) for key, value in environ.items() if key.startswith("HTTP_")]
    for key in ("CONTENT_TYPE", "CONTENT_LENGTH"):
        if environ.get(key) and "HTTP_" + key not in environ:
            headers.append((key.replace("_", "-"), str(environ[key])))
    path = (environ.get("SCRIPT_NAME", "") + environ.get("PATH_INFO", "")).encode("latin-1")
    query = environ.get("QUERY_STRING", "").encode("latin-1")
    raw_path = (environ.get("RAW_URI") or environ.get("REQUEST_URI") or "").encode("latin-1", "replace").partition(b"?")[0]
    target = target_of(path, raw_path, query)
    return describe(environ["REQUEST_METHOD"], target, headers, environ.get("REMOTE_ADDR"), may_stream=False)


def has_client_left(environ: dict[str, Any]) -> bool:
    """WSGI has no way to ask, but Gunicorn and Werkzeug show their socket, and Linux says when its peer has closed it."""
    connection = environ.get("gunicorn.socket") or environ.get("werkzeug.socket")
    if connection is None or not hasattr(select, "POLLRDHUP") or not hasattr(select, "poll") or connection.fileno() < 0:
        return False
    poll = select.poll()
    poll.register(connection, select.POLLRDHUP)
    return bool(poll.poll(0))


def read_ahead(environ: dict[str, Any], size: int, wanted: int) -> bytes | None:
    """Returns the start of the body, and leaves all of it for the application. Returns None if it is incomplete."""
    if size < 0 and not environ.get("wsgi.input_terminated"):  # the server has not decoded the chunks
        size = int(environ["CONTENT_LENGTH"]) if str(environ.get("CONTENT_LENGTH")).isdecimal() else 0
    source, start = environ["wsgi.input"], bytearray()
    goal = wanted if size < 0 else min(size, wanted)
    try:
        while len(start) < goal and (part := source.read(min(goal - len(start), 1 << 16))):
            start += part
    except OSError:
        return None
    if len(start) < goal and size >= 0:
        return None
    body = bytes(start)
    environ["wsgi.input"] = io.BytesIO(body) if len(body) < wanted else io.BufferedReader(Input(body, source))
    return body


class Input(io.RawIOBase):
    """A request body whose start may have been read already."""

    def __init__(self, start: bytes, rest: Any, ticket: Ticket | None = None) -> None:
        self._start = io.BytesIO(start)
        self._rest = rest
        self._ticket = ticket

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        part = self._start.read(len(buffer)) or self._rest.read(len(buffer))
        buffer[:len(part)] = part
        if self._ticket:
            self._ticket.received += len(part)
        return len(part)
