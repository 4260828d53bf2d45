"""Reads a request's method, host and path in every way that a node does, and matches a policy's patterns."""

import re
import zlib
from collections.abc import Mapping, Sequence
from typing import Any, Literal, NamedTuple
from urllib.parse import parse_qsl, unquote

# Routers disagree. Some take more characters for separators, and some of those do not resolve `..`.
_Reading = Literal["standard", "lenient", "unresolved"]
Pattern = Mapping[str, Any]

_READINGS: tuple[_Reading, ...] = ("standard", "lenient", "unresolved")
_AMBIGUOUS_PATH = re.compile(r"[;#\\]|%(2f|5c|0a)", re.I)
_SEPARATORS = re.compile(r"\\|%2f|%5c", re.I)
_ABSOLUTE = re.compile(r"[A-Za-z][A-Za-z0-9+.-]*:(?://([^/]*))?(/.*)?", re.S)
_IPV6 = re.compile(r"(\[[^\]]*\])?")
_TOKEN = re.compile(r"[A-Z0-9!#$%&'*+.^_`|~-]+")
_OVERRIDE_HEADERS = ("x-http-method-override", "x-http-method", "x-method-override")
_USUAL_OVERRIDES = ("GET", "PUT", "PATCH", "DELETE")
_MAX_OTHER_OVERRIDES = 3
_COMPRESSION = re.compile(r"gzip|deflate|br|zstd")
_METHOD_FIELD = re.compile(r"[\[ ]*[_. ]method(?:[\[\]\0]|$)", re.I)  # as leniently as a node
_METHOD_PART = re.compile(r';\s*name\s*=\s*"?\[?_method\b.*?(?:\n\r?\n([^\r\n]*)|\Z)', re.I | re.S)
SMALL_FORM_BYTES = 16 << 10
_SCRIPT = "index.php"


class _Path(NamedTuple):
    segments: list[str]
    has_final_slash: bool
    has_dot_dot: bool


class Target(NamedTuple):
    """One way to read a request. An application under a root path has two spellings of a route."""

    method: str
    host: str
    with_root: _Path | None  # None if the request has no path
    without_root: _Path | None
    usual: _Path | None  # the one of these that the policy writes
    is_respelled: bool = False  # it only adds rules


def targets_of(request: Mapping[str, Any], policy: Mapping[str, Any]) -> list[Target]:
    """Takes a request for /v1/begin, and an entry of the field `closed`."""
    host_header = next(iter(header_lines(request, "host")), "")
    uri = "/" if request["path"] == "*" else request["path"].partition("?")[0]
    is_host_ambiguous = _is_ambiguous(host_header)
    readings: list[tuple[str, _Path | None, _Path | None]] = []
    for reading in _READINGS:
        has_dot_dot = any(path and path.has_dot_dot for _, path, _ in readings)
        differs = {"standard": True, "lenient": bool(_AMBIGUOUS_PATH.search(uri)), "unresolved": has_dot_dot}[reading]
        if differs or is_host_ambiguous:
            authority, path = _parse(uri, reading)
            alias = _parse(request["path_alias"].partition("?")[0], reading)[1] if request.get("path_alias") else None
            readings.append((authority or _host_as(host_header, reading), path, alias))
    methods = _methods_of(request) if policy.get("method_override") else [request["method"].upper()]
    targets = [_target(method, host, path, alias, policy) for method in methods for host, path, alias in readings]
    if "spellings" not in policy:  # the node reads none
        return targets
    for target, (_, path, _) in zip(tuple(targets), readings * len(methods)):
        if routed := path and _without_script(path):
            targets.append(Target(target.method, target.host, routed, routed, routed, is_respelled=True))
    if policy.get("method_override"):
        in_form = _with_overrides(methods, methods_in_form(request))[len(methods):]
        targets += [target._replace(method=method, is_respelled=True) for method in in_form for target in targets]
    return targets


def matches(pattern: Pattern, target: Target, policy: Mapping[str, Any], exactly: bool) -> bool:
    """Unless `exactly` is set, it also accepts the other spellings under which frameworks serve a route."""
    methods = pattern.get("methods")
    if methods and target.method not in methods and not (target.method == "HEAD" and "GET" in methods):
        return False
    host = pattern.get("host", "")
    is_subdomain = host.startswith("*") and target.host.endswith(host[1:]) and len(target.host) >= len(host)
    if host and host != target.host and not is_subdomain:
        return False
    has_literal = any(any(texts) for texts in pattern["segments"])  # /{org}/{repo} does not show its spelling
    paths = [path for path in ((target.with_root, target.without_root) if has_literal else (target.usual,)) if path]
    if exactly or "spellings" not in policy:
        return any(_matches_path(pattern, path, bool(policy.get("ignore_case"))) for path in paths)
    spellings = policy["spellings"]
    assets = spellings["assets"] if target.method in ("GET", "HEAD") else ()
    return any(_matches_path(pattern, _respelled(pattern, path, assets), bool(spellings.get("any_case"))) for path in paths)


def header_lines(request: Mapping[str, Any], name: str) -> list[str]:
    value = request["headers"].get(name, [])
    return [line["latin1"] if isinstance(line, dict) else line for line in (value if isinstance(value, list) else [value])]


def query_values(request: Mapping[str, Any], name: str) -> list[str]:
    query = request["path"].partition("?")[2].partition("#")[0]
    return [value for key, value in parse_qsl(query, keep_blank_values=True) if key == name]


def _methods_of(request: Mapping[str, Any]) -> list[str]:
    methods = [request["method"].upper()]
    if request["method"] != "POST":
        return methods
    named = [line for name in _OVERRIDE_HEADERS for line in header_lines(request, name)] + query_values(request, "_method")
    return _with_overrides(methods, named)


def _methods_of_value(value: str) -> list[str]:
    """Returns the methods that a value may name. An item that is no method at all could be read as any."""
    items = [item.strip() for item in value.split(",") if item.strip()]
    return [method for item in items for method in ([item.upper()] if _TOKEN.fullmatch(item) else _USUAL_OVERRIDES)]


def _with_overrides(earlier: Sequence[str], named: Sequence[str]) -> list[str]:
    methods = list(earlier)
    for method in (method for value in named for method in _methods_of_value(value)):
        has_room = method in _USUAL_OVERRIDES or sum(m not in _USUAL_OVERRIDES for m in methods[1:]) < _MAX_OTHER_OVERRIDES
        if method not in methods and has_room:
            methods.append(method)
    return methods


def methods_in_form(request: Mapping[str, Any]) -> list[str]:
    """Returns the values of `_method`. A form that cannot be decompressed has "?", which may be any method."""
    form: str = request.get("form", "")
    if len(form) > SMALL_FORM_BYTES or not has_small_form(request):
        return []
    inflated = _inflated(form, _COMPRESSION.findall(",".join(header_lines(request, "content-encoding")).lower()))
    if inflated is None:
        return ["?"]
    media = "".join(header_lines(request, "content-type")).lstrip().lower()
    return _methods_in(form, media) + _methods_in(inflated, media)  # not every application decompresses


def _inflated(form: str, codings: list[str]) -> str | None:
    """Returns "" for a form that is not compressed, and None for one that a node could not read either."""
    if not codings or (codings == ["gzip"] and not form.startswith("\x1f\x8b")):
        return ""
    if codings not in (["gzip"], ["deflate"]):
        return None
    stream = zlib.decompressobj(zlib.MAX_WBITS | 32)  # either header
    try:
        text = stream.decompress(form.encode("latin-1"), SMALL_FORM_BYTES)
    except zlib.error:
        return None
    return text.decode("latin-1") if stream.eof and not stream.unused_data else None


def _methods_in(form: str, media: str) -> list[str]:
    if media.startswith("multipart/") and "\n" in form:  # otherwise it was parsed, and is encoded anew
        return _METHOD_PART.findall(form)
    return [value for name, value in parse_qsl(form.replace(";", "&")) if _METHOD_FIELD.match(name)]


def has_small_form(request: Mapping[str, Any]) -> bool:
    size: int = request.get("size", 0)
    media = next(iter(header_lines(request, "content-type")), "").strip().lower()
    if request["method"] != "POST" or size == 0 or size > SMALL_FORM_BYTES:
        return False
    return media.startswith("application/x-www-form-urlencoded") or (size > 0 and (not media or media.startswith("multipart/")))


def _without_script(path: _Path) -> _Path | None:
    """Returns the path that a PHP application routes, if it names the script."""
    for at, segment in enumerate(path.segments):
        if segment.lower().startswith(_SCRIPT):
            rest = segment[len(_SCRIPT):]
            return path._replace(segments=[*path.segments[:at], *([rest] if rest else []), *path.segments[at + 1:]])
    return None


def _respelled(pattern: Pattern, path: _Path, assets: Sequence[str]) -> _Path:
    """Adds a final slash, and removes a format suffix after the pattern's last literal."""
    segments = path.segments
    if segments and len(segments) == len(pattern["segments"]) and len(pattern["segments"][-1]) == 1:
        length, last = len(pattern["segments"][-1][0]), segments[-1]
        is_version = re.fullmatch(r"[0-9]\.[0-9]", last[length - 1:length + 2])  # gpt-4.1 is no format of gpt-4
        if last[length:-1].startswith(".") and last.rpartition(".")[2].lower() not in assets and not is_version:
            segments = [*segments[:-1], last[:length]]
    return path._replace(segments=segments, has_final_slash=True)


def _target(method: str, host: str, path: _Path | None, alias: _Path | None, policy: Mapping[str, Any]) -> Target:
    host = re.sub(r":[^:\]]*$", "", host).removesuffix(".").lower()
    if not path or not alias:
        return Target(method, host, path, path, path)
    long, short = (alias, path) if len(alias.segments) > len(path.segments) else (path, alias)
    usual = path
    if len(long.segments) > len(short.segments) and short.segments[:1] != long.segments[:1]:
        root, firsts = long.segments[0].lower(), policy.get("first_segments", ())
        writes_root = root in firsts or root in policy.get("exempt_first_segments", ())
        omits_root = any(first != root for first in firsts)
        if writes_root != omits_root:
            usual = long if writes_root else short
    return Target(method, host, long, short, usual)


def _parse(uri: str, reading: _Reading) -> tuple[str, _Path | None]:
    """Returns the host of an absolute URI, and the path."""
    host = ""
    if reading != "standard":
        uri = uri.partition("#")[0]
    if not uri.startswith("/"):
        absolute = _ABSOLUTE.fullmatch(uri)
        if not absolute:
            return "", None
        host, uri = (absolute[1] or "").rpartition("@")[2], absolute[2] or ""
    if reading != "standard":
        while uri[-3:].lower() == "%0a":
            uri = uri[:-3]
        uri = _SEPARATORS.sub("/", uri)
    segments: list[str] = []
    has_final_slash = has_dot_dot = False
    for text in uri.removeprefix("/").split("/"):
        segment = unquote(text if reading == "standard" else text.partition(";")[0])
        goes_up = segment == ".." and reading != "unresolved"
        has_final_slash = goes_up or segment in ("", ".")
        if goes_up:
            has_dot_dot = True
            del segments[-1:]
        elif not has_final_slash:
            segments.append(segment)
    return host, _Path(segments, has_final_slash, has_dot_dot)


def _is_ambiguous(host: str) -> bool:
    """Reports whether a Host header has user information or a malformed port."""
    port = _IPV6.sub("", host, count=1).partition(":")[2]
    return "@" in host or ":" in port or "]" in port


def _host_as(host: str, reading: _Reading) -> str:
    """Express ends the name at the first colon. A URL parser begins it after the last @."""
    if reading == "standard" or not _is_ambiguous(host):
        return host
    if reading == "unresolved":
        host = host.rpartition("@")[2]
    after_address = _IPV6.sub("", host, count=1)
    return (host.removesuffix(after_address) + after_address.partition(":")[0]).rpartition("@")[2]


def _matches_path(pattern: Pattern, path: _Path, ignores_case: bool) -> bool:
    deeper = len(path.segments) - len(pattern["segments"])
    is_too_deep = deeper > 0 and pattern["end"] in ("exact", "slash")
    lacks_slash = deeper == 0 and not path.has_final_slash and pattern["end"] in ("slash", "subtree")
    if deeper < 0 or is_too_deep or lacks_slash:
        return False
    return all(_matches_segment(texts, segment, ignores_case) for texts, segment in zip(pattern["segments"], path.segments))


def _matches_segment(texts: Sequence[str], segment: str, ignores_case: bool) -> bool:
    """`texts` is a literal, or what stands before and after a wildcard."""
    if ignores_case:
        texts, segment = [text.lower() for text in texts], segment.lower()
    if len(texts) == 1:
        return segment == texts[0]
    before, after = texts
    return len(segment) > len(before) + len(after) and segment.startswith(before) and segment.endswith(after)
