"""Withholds from the nodes what their policy does not read.

Names are sent without their values, so that a node can report a mistyped one, and can tell whether it lacks something.
"""

import json
import re
from collections.abc import Mapping
from typing import Any
from urllib.parse import unquote

from stint._targets import SMALL_FORM_BYTES, has_small_form, header_lines

_MAX_SEPARATORS = 100_000  # of a form or JSON. More values would take too long to replace.
_MAX_PARTS = 1000  # of a multipart form, for the same reason
_MULTIPART = re.compile(r"""multipart/form-data; *(?:charset=utf-8; *)?boundary=("?)([\w'()+,./:=?-]+)\1""", re.I | re.A)
_PART_HEAD = re.compile(
    r'(?:\r\n[^\r\n]+){0,4}\r\ncontent-disposition: *form-data; *name=("[^"\\\r\n]{0,999}"|[^\s";]{1,999})(?:;[^\r\n]*)?'
    r'(?:\r\n[^\r\n]+){0,4}\r\n\r\n',
    re.I,
)
_JSON_TYPE = re.compile(r"(?:(?:application|text)/|[^;]*\+)json *(?:;|$)", re.I)
_JSON_TOKEN = re.compile(r'("[^"\\]*+(?:\\.[^"\\]*+)*+")(\s*:)?|[{}\[\]]|-?\d[\d.eE+-]*')
_NO_PLAIN_FORM = re.compile(r"^(?:\xef\xbb\xbf)?\s*(?:[{\[]|$)|[^\s -\xff]", re.A)
_QUERY = re.compile(r"(?<=\?)[^#]+")
_OWN_PARAMETERS = ("_method", "stint-verify")  # a node reads them under any policy


class Reads:
    """Has the field `reads` of a verdict. Its methods take a request for /v1/begin."""

    def __init__(self, described: Mapping[str, Any]) -> None:
        self.version: str = described["version"]
        self._described = described
        self._headers = set(described.get("headers", ()))
        self._cookies = set(map(_folded, described.get("cookies", ())))
        self._parameters = set(map(_folded, (*described.get("parameters", ()), *_OWN_PARAMETERS)))
        self._fields = set(map(_folded, described.get("fields", ())))
        self._form_fields = self._fields | {_folded("_method")}  # a node looks for it in any form that it gets
        self._nested_fields = set(map(_folded, described.get("nested_fields", ())))
        self._field_routes = tuple(described.get("field_routes", ()))
        self._method_paths = tuple(described.get("method_paths", ()))

    def __or__(self, other: Reads) -> Reads:
        """Returns what either reads. A request's next call may reach either node."""
        if EVERYTHING in (self, other):
            return EVERYTHING
        a, b = self._described, other._described
        names = ("headers", "cookies", "parameters", "fields", "nested_fields")
        lists = {name: [*a.get(name, ()), *b.get(name, ())] for name in names}
        return Reads({**a, **b, **lists, "version": f"{self.version} {other.version}"})

    def wants_method_of(self, request: Mapping[str, Any]) -> bool:
        """Reports whether a node would probably ask for the `_method` of a form."""
        return has_small_form(request) and request["path"].startswith(self._method_paths)

    def wants_fields_of(self, request: Mapping[str, Any]) -> bool:
        """Reports whether a node would probably ask for the fields of a small body."""
        is_small = 0 < request["size"] <= SMALL_FORM_BYTES
        return is_small and f"{request['method']} {request['path']}".startswith(self._field_routes)

    def target_of(self, target: str) -> str:
        """Returns a path or a URL with only the values in its query that the policy reads."""
        if "?" not in target or self._described.get("whole_query"):
            return target
        return _QUERY.sub(lambda query: _withhold_pairs(query[0], "[^&;]+", self._parameters, "x"), target, count=1)

    def headers_of(self, request: Mapping[str, Any]) -> dict[str, Any]:
        headers = request["headers"]
        if self is EVERYTHING:
            return dict(headers)
        sent = {name: value if name in self._headers else "" for name, value in headers.items()}
        if sent.get("cookie") == "":
            sent["cookie"] = self._withhold_cookies(headers["cookie"])
        return sent

    def excerpt_of(self, request: Mapping[str, Any], body: bytes) -> bytes | None:
        """Returns a body with only the values that the policy reads, or None if parsers may read it in different ways.

        Its structure and its repeated fields stay, so a node judges it like the whole.
        """
        media = "\n".join(header_lines(request, "content-type"))
        multipart = _MULTIPART.fullmatch(media)
        has_too_many_values = not multipart and sum(map(body.count, b",:[{&;")) > _MAX_SEPARATORS
        if self is EVERYTHING or "content-encoding" in request["headers"] or has_too_many_values:
            return None
        text = body.decode("latin-1")
        if multipart:
            delimiter = "--" + multipart[2]
            if text.count(delimiter) > _MAX_PARTS:
                return None
            excerpt = delimiter.join(map(self._withhold_part, text.split(delimiter)))
        elif (_JSON_TYPE.match(media) or "=" not in text) and _is_json(text):
            excerpt = self._withhold_json(text)
        elif media.lower().startswith("application/x-www-form-urlencoded") and not _NO_PLAIN_FORM.search(text):
            excerpt = _withhold_pairs(text, "[^&;]+", self._form_fields)
        else:
            return None
        return excerpt.encode("latin-1")

    def _withhold_cookies(self, value: Any) -> Any:
        if isinstance(value, list):
            return [self._withhold_cookies(line) for line in value]
        if isinstance(value, dict):
            return {"latin1": _withhold_pairs(value["latin1"], "[^;]+", self._cookies)}
        return _utf8(_withhold_pairs(value.encode().decode("latin-1"), "[^;]+", self._cookies))

    def _withhold_part(self, part: str) -> str:
        head = _PART_HEAD.match(part)
        return part if not head or _is_among(head[1].strip('"'), self._form_fields) else head[0] + part[head.end():][-2:]

    def _withhold_json(self, text: str) -> str:
        enclosing = [False]  # whether each open object or list is read as a whole
        is_read = is_read_whole = False  # the next value if it is a scalar, and if it is an object or a list

        def replace(match: re.Match[str]) -> str:
            nonlocal is_read, is_read_whole
            token, quoted, colon = match.group(0, 1, 2)
            if colon:
                name = _folded(json.loads(_utf8(quoted)).rpartition(".")[2])
                is_read_whole = enclosing[-1] or name in self._nested_fields
                is_read = is_read_whole or name in self._fields
            elif token in ("{", "["):
                enclosing.append(is_read_whole)
                is_read = is_read_whole
            elif token in ("}", "]"):
                enclosing.pop()
                is_read = is_read_whole = enclosing[-1]
            elif not is_read and token != '""':
                return '"x"' if quoted else "0"
            return token

        return _JSON_TOKEN.sub(replace, text)


def _withhold_pairs(text: str, pairs: str, names: set[str], stand_in: str = "") -> str:
    def replace(pair: re.Match[str]) -> str:
        name, equals, value = pair[0].partition("=")
        if names and _is_among(name, names):
            return pair[0]
        return f"{name}={value and stand_in}" if equals else "x"

    return re.sub(pairs, replace, text)


def _is_among(sent: str, names: set[str]) -> bool:
    """Accepts each spelling under which a node finds a name, such as User%5BEmail%5D[0] for user[email]."""
    if re.fullmatch(r"[A-Za-z0-9_ .-]*", sent):
        return _folded(sent) in names
    name = unquote(_utf8(sent)).partition("\0")[0]
    spellings = (_utf8(sent), name, re.sub(r"\][^\]]*\Z", "]", name))
    return any(_folded(text) in names or _folded(re.sub(r"[\[\]]\d+[\[\]]*\Z", "", text)) in names for text in spellings)


def _folded(name: str) -> str:
    return re.sub(r"[^a-z0-9\x80-\U0010ffff]", "", name.casefold())


def _utf8(latin1: str) -> str:
    return latin1.encode("latin-1", "replace").decode(errors="replace")


def _is_json(text: str) -> bool:
    try:
        return isinstance(json.loads(text.removeprefix("\xef\xbb\xbf")), dict | list)  # a node skips a byte order mark
    except (ValueError, RecursionError):
        return False


# What is sent until a node has answered. It has no secrets, and is enough for many policies.
UNKNOWN = Reads({"version": "", "headers": [
    "host", "accept", "accept-encoding", "content-type", "content-encoding", "transfer-encoding", "origin", "user-agent",
    "x-forwarded-for", "traceparent",
]})
# What a node gets that names nothing, as those of 0.12.0 do.
EVERYTHING = Reads({"version": "*", "whole_query": True})
