"""Finds out whether the result of a key function is a credential, which nodes then get only as a hash.

It is not enough that the request has the result as a credential. A user could send its own ID as X-Api-Key, and get a
second counter. So the function is called again, to see whether it takes the result from there.
"""

import base64
import contextlib
import re
from collections.abc import Awaitable, Callable, Iterable, Iterator
from typing import Any, NamedTuple
from urllib.parse import unquote, unquote_plus

from stint._core.check import _text

# Each may also begin with x-. One table of cases tests all clients.
HEADERS = (
    "access-key access-token api-key api-secret api-token apikey app-key auth-key auth-token authorization client-secret cookie "
    "goog-api-key id-token ocp-apim-subscription-key password private-token proxy-authorization rapidapi-key refresh-token "
    "session-token shopify-access-token subscription-key"
).split()

_SPELLINGS = [prefix + name for name in HEADERS for prefix in ("", "x-")]
_IN_ENVIRON = {"HTTP_" + name.upper().replace("-", "_"): name for name in _SPELLINGS}
_IN_SCOPE = {name.encode(): name for name in _SPELLINGS}
_PARAMETERS = {name.replace("-", "") for name in HEADERS} | {"key", "token"}
_SESSION_COOKIE = re.compile(r"sess|(^|[^a-z])sid$", re.IGNORECASE)
_MIN_PART = 8  # a shorter value may be a part of the result by chance
QUERY = "?"  # stands for the query among the names of headers


class Secret(str):
    """The result of a key function that has a credential."""


class _Credential(NamedTuple):
    name: str
    secret: str
    place: str  # the header that has it, or QUERY
    written: str  # as that has it


def concealing(function: Callable[[Any], Any], request: Any) -> Any:
    """Returns the result of a key function, as a Secret if it has a credential."""
    result = function(request)
    if probe := _Probe.of(request, result):
        with probe:
            probe.result = function(probe.request)
        return probe.verdict()
    return result


async def concealing_async(function: Callable[[Any], Awaitable[Any]], request: Any) -> Any:
    result = await function(request)
    if probe := _Probe.of(request, result):
        with probe:
            probe.result = await function(probe.request)
        return probe.verdict()
    return result


def concealing_declared(declared: set[tuple[str, str]], request: Any, result: Any) -> Any:
    """Is `concealing` for a function to which its framework passes parts of the request, each with a place and a name."""
    is_secret = any((found.place, found.name) in declared for found in _credentials_in(result, _raw(request)))
    return Secret(result) if is_secret else result


async def concealing_repeated(repeats: Iterable[Callable[[Any], Awaitable[bool]]], request: Any, result: Any) -> Any:
    """Is `concealing` for a result that several functions have produced. Each of `repeats` calls one of them again.

    It returns False if it cannot. That function may have read the credential, so the result is then a Secret.
    """
    for repeat in repeats:
        probe = None if isinstance(result, Secret) else _Probe.of(request, result)
        if not probe:
            break
        with probe:
            if not await repeat(probe.request):
                return Secret(_text(result) or "")
        result = probe.verdict()
    return result


class _Probe:
    """The second call of a key function. A framework's request is watched. An environ or a scope has no accessors to
    watch, so the function gets a copy with other credentials."""

    def __init__(self, request: Any, first: str, credentials: list[_Credential]) -> None:
        self._original = request
        self._first = first
        self._credentials = credentials
        self._has_read = False
        self.result: Any = None
        self._unwatched: dict[str, Any] = {}
        self.request = _with_decoys(request, credentials) if isinstance(request, dict) else _Watched(request, "", self._note)

    @classmethod
    def of(cls, request: Any, result: Any) -> _Probe | None:
        text = result.decode("latin-1") if isinstance(result, bytes) else result
        credentials = _credentials_in(text, _raw(request))
        return cls(request, result, credentials) if credentials else None

    def __enter__(self) -> None:
        """Flask's request is also a global, which the function may read instead of its parameter."""
        if hasattr(self._original, "url_rule"):
            self._unwatched = {name: getattr(self._original, name) for name in ("headers", "args", "cookies", "authorization")}
        for name, part in self._unwatched.items():
            if part is not None:
                setattr(self._original, name, _Watched(part, name, self._note))

    def __exit__(self, _: object, error: BaseException | None, __: object) -> bool:
        """The function has already succeeded with the real request, so its errors are ignored."""
        for name, part in self._unwatched.items():
            setattr(self._original, name, part)
        if isinstance(self.request, dict) and "wsgi.input" in self.request:  # it may have read the body, and replaced it
            self._original["wsgi.input"] = self.request["wsgi.input"]
        return isinstance(error, Exception)

    def verdict(self) -> Any:
        is_secret = self.result != self._first if isinstance(self.request, dict) else self._has_read
        return Secret(_text(self._first) or "") if is_secret else self._first

    def _note(self, name: str, text: str) -> None:
        for credential in self._credentials:
            names = (_folded(credential.name), *(("token", "password") if credential.name == "authorization" else ()))
            if _folded(name) in names and (credential.secret in text or text == credential.written):
                self._has_read = True


class _Watched:
    """Stands for an object, and reports each text that is read from it with the name under which it was read."""

    def __init__(self, target: Any, name: str, note: Callable[[str, str], None]) -> None:
        vars(self)["_stint"] = (target, name, note)

    def _watch(self, name: object, value: Any) -> Any:
        note = self._stint[2]
        if isinstance(value, str):
            note(str(name), value)
        is_plain = value is None or isinstance(value, (str, bytes, int, float, type, Awaitable))
        return value if is_plain else _Watched(value, str(name), note)

    def __getattr__(self, name: str) -> Any:
        return self._watch(name, getattr(self._stint[0], name))

    def __getitem__(self, name: Any) -> Any:
        return self._watch(name, self._stint[0][name])

    def __call__(self, *args: Any, **options: Any) -> Any:
        return self._watch(args[0] if args else self._stint[1], self._stint[0](*args, **options))

    def __contains__(self, name: object) -> bool:
        return name in self._stint[0]

    def __iter__(self) -> Iterator[Any]:
        yield from self._stint[0]

    def __bool__(self) -> bool:
        return bool(self._stint[0])

    def __str__(self) -> str:
        return str(self._stint[0])


def _raw(request: Any) -> dict[str, Any]:
    """Returns the environ or the scope of a request."""
    if isinstance(request, dict):
        return request
    return getattr(request, "META", None) or getattr(request, "environ", None) or getattr(request, "scope", {})


def _credentials_in(result: object, raw: dict[str, Any]) -> list[_Credential]:
    """Returns the credentials of a request that a result is or contains."""
    if not isinstance(result, str) or not result:
        return []
    return [
        found for found in _credentials_of(raw)
        if found.secret == result or (len(found.secret) >= _MIN_PART and found.secret in result)
    ]


def _credentials_of(raw: dict[str, Any]) -> Iterator[_Credential]:
    if "REQUEST_METHOD" in raw:
        headers = [(_IN_ENVIRON[key], str(raw[key])) for key in _IN_ENVIRON.keys() & raw.keys()]
        query = raw.get("QUERY_STRING", "")
    else:
        headers = [(_IN_SCOPE[name], value.decode("latin-1")) for name, value in raw.get("headers", ()) if name in _IN_SCOPE]
        query = raw.get("query_string", b"").decode("latin-1")
    for name, line in headers:
        for secret in _secrets_in(line):
            yield _Credential(name, secret, name, line)
        for pair in line.split(";") if name == "cookie" else ():
            cookie, _, value = pair.strip().partition("=")
            if _folded(cookie) in _PARAMETERS or _SESSION_COOKIE.search(cookie):
                yield from (_Credential(cookie, secret, name, pair) for secret in {value, unquote(value.strip('"'))})
    for pair in query.split("&") if query else ():
        parameter, _, value = pair.partition("=")
        if _folded(parameter) in _PARAMETERS:
            yield _Credential(parameter, unquote_plus(value), QUERY, pair)


def _secrets_in(line: str) -> Iterator[str]:
    """Yields the value of a header, what follows its scheme, and the secret of Basic authentication."""
    yield line
    scheme, _, token = line.partition(" ")
    yield token.strip()
    if scheme.lower() == "basic":
        with contextlib.suppress(ValueError):
            user, _, password = base64.b64decode(token).decode().partition(":")
            yield password or user


def _with_decoys(raw: dict[str, Any], credentials: list[_Credential]) -> dict[str, Any]:
    def altered(place: str, text: str) -> str:
        for written in {credential.written for credential in credentials if credential.place == place}:
            text = text.replace(written, written[:-1] + ("0" if written[-1] != "0" else "1"))
        return text

    copy = dict(raw)
    if "REQUEST_METHOD" in raw:
        copy.update({key: altered(_IN_ENVIRON[key], str(raw[key])) for key in _IN_ENVIRON.keys() & raw.keys()})
        copy["QUERY_STRING"] = altered(QUERY, raw.get("QUERY_STRING", ""))
    else:
        copy["state"] = dict(raw.get("state", {}))  # what the function stores there for a decoy must not reach the handler
        copy["headers"] = [
            (name, altered(_IN_SCOPE.get(name, ""), value.decode("latin-1")).encode("latin-1")) for name, value in raw["headers"]
        ]
        copy["query_string"] = altered(QUERY, raw.get("query_string", b"").decode("latin-1")).encode("latin-1")
    return copy


def _folded(name: str) -> str:
    """Returns apikey for X-Api-Key, HTTP_X_API_KEY and api_key."""
    return name.lower().replace("_", "-").removeprefix("http-").removeprefix("x-").replace("-", "")
