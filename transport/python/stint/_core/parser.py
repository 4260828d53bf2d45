"""Parses the HTTP/1.1 response of a node, or of a proxy in front of it. It does no I/O.

The standard library would add about 90 µs of CPU time to each exchange with a node, which is a third of what middleware
costs. tests/bench_parser.py measures that, in turn and over loopback: 42 µs against 140 with http.client, and in asyncio
62 µs against 146 with streams and http.client.parse_headers.
"""

import functools
import re
from typing import Literal, NamedTuple

from stint._core.response import _Response

_MAX_HEAD_BYTES = 64 << 10  # also of a line in a chunked body
_MAX_RESPONSE_BYTES = 64 << 20
_WHITE_SPACE = " \t\v\f\xa0"  # what the JavaScript package trims
_STATUS_LINE = re.compile(r"http/1\.[01] [1-9][0-9][0-9]( |\r|\Z)")
_HEADER_LINE = re.compile(r"\r\n(content-type|content-length|transfer-encoding|connection):([^\r]*)")
_CHUNK_SIZE = re.compile(rb"([0-9a-fA-F]{1,16})[ \t]*(;|\Z)")

_ParserState = Literal["head", "body", "until close", "chunk size", "chunk", "chunk end", "trailers", "done"]


class _Head(NamedTuple):
    status: int
    content_type: str
    closes: bool
    next_state: _ParserState
    size: int = 0  # the most bytes of the body to read in that state


class _ResponseParser:
    """Parses one response."""

    _head: _Head  # is set when the state leaves "head"

    def __init__(self) -> None:
        self._state: _ParserState = "head"
        self._unread = b""
        self._received = 0
        self._body = bytearray()
        self._missing = 0  # bytes of the body, or of the current chunk

    def push(self, part: bytes) -> _Response | None:
        """Returns the response once it is complete. As from a socket, an empty part is the end of the connection.

        Raises OSError if the response is malformed, incomplete or too large.
        """
        if not part:
            if self._state != "until close":
                raise OSError("the connection closed before the response was complete")
            self._state = "done"
        self._received = _bounded(self._received + len(part))
        self._unread += part
        while self._state != "done":
            has_advanced = self._read_content() if self._state in ("body", "chunk", "until close") else self._read_text()
            if not has_advanced:
                return None
        return _Response(self._head.status, self._head.content_type, bytes(self._body), self._head.closes)

    def is_reusable(self) -> bool:
        """Reports whether the connection can carry another request. Further bytes would pass for the response to that."""
        return self._state == "done" and not self._head.closes and not self._unread

    def _read_content(self) -> bool:
        part, self._unread = self._unread[:self._missing], self._unread[self._missing:]
        self._body += part
        self._missing -= len(part)
        if self._missing:
            return False
        self._state = "chunk end" if self._state == "chunk" else "done"
        return True

    def _read_text(self) -> bool:
        is_head = self._state == "head"
        text, ending, rest = self._unread.partition(b"\r\n\r\n" if is_head else b"\r\n")
        if len(text) + len(ending) > _MAX_HEAD_BYTES:
            raise _malformed("its headers are larger than 64 KiB")
        if is_head and not b"HTTP/1.".startswith(self._unread[:7]):
            raise _malformed("it is not HTTP/1")
        if not ending:
            return False
        self._unread = rest
        if is_head:
            self._head = _parse_head(text)
            self._state, self._missing = self._head.next_state, self._head.size
        else:
            self._read_chunk_line(text)
        return True

    def _read_chunk_line(self, line: bytes) -> None:
        if self._state == "trailers":
            if not line:
                self._state = "done"
        elif self._state == "chunk end":
            if line:
                raise _malformed("a chunk is longer than its size")
            self._state = "chunk size"
        elif size := _CHUNK_SIZE.match(line):
            self._missing = _bounded(int(size[1], 16))
            self._state = "chunk" if self._missing else "trailers"
        else:
            raise _malformed("the size of a chunk is invalid")


@functools.lru_cache(maxsize=16)  # a node's heads differ in little more than a few lengths
def _parse_head(head: bytes) -> _Head:
    text = head.lower().decode("latin-1")
    if not _STATUS_LINE.match(text):
        raise _malformed("its status line is invalid")
    if re.search(r"\r(?!\n)|(?<!\r)\n", text):
        raise _malformed("a header has a line break")
    headers: dict[str, str] = {}
    for name, value in _HEADER_LINE.findall(text):
        value = value.strip(_WHITE_SPACE)
        headers[name] = f"{headers[name]},{value}" if headers.get(name) else value
    status = int(text[9:12])
    content_type = headers.get("content-type", "")
    connection = headers.get("connection", "")
    closes = "keep-alive" not in connection if text.startswith("http/1.0") else "close" in connection

    if status < 200:  # the final response follows
        return _Head(status, content_type, closes, "head")
    if status in (204, 304):
        return _Head(status, content_type, closes, "done")
    if headers.get("transfer-encoding", "").endswith("chunked"):
        return _Head(status, content_type, closes, "chunk size")
    length = headers.get("content-length")
    if not length:
        return _Head(status, content_type, True, "until close", _MAX_RESPONSE_BYTES)
    if not re.fullmatch(r"[0-9]{1,16}", length):
        raise _malformed("its Content-Length is invalid")
    return _Head(status, content_type, closes, "body", _bounded(int(length)))


def _bounded(size: int) -> int:
    if size > _MAX_RESPONSE_BYTES:
        raise _malformed("it is larger than 64 MiB")
    return size


def _malformed(reason: str) -> OSError:
    return OSError(f"malformed response: {reason}")
