"""Finds out whether a key is a credential of its request. Nodes keep such a key only as a hash.

A user can hide most IDs by sending them as X-Api-Key. The counter stays the same, but a bill may lack the ID.
Wildcards still apply, because the nodes ask for the readable key while they have one.
"""

import base64
import contextlib
import json
import re
from collections.abc import Iterator, Mapping
from typing import Any
from urllib.parse import parse_qsl, unquote

from stint._keys import MAX_VALUE_BYTES

# The names are those that a policy takes for a credential's. One table of cases tests all clients.
_KNOWN_NAMES = frozenset((
    "accesskey accesstoken apikey apisecret apitoken appkey authkey authtoken authorization clientsecret cookie googapikey "
    "idtoken key ocpapimsubscriptionkey password privatetoken proxyauthorization rapidapikey refreshtoken sessiontoken "
    "shopifyaccesstoken subscriptionkey token"
).split())
_LAST_WORDS = "apikey apitoken authtoken credential jwt passphrase password secret".split()
_BEFORE_KEY = (
    "access admin api app application auth client functions ingest licence license master private secret service session "
    "subscription write"
).split()
_BEFORE_HARMLESS_TOKEN = "continuation cursor idempotency max next page pagination per sync".split()
_QUESTIONS = ("has", "is", "no", "with")
_WORD = re.compile(r"[A-Z]+[a-z]*|[a-z]+")
_SESSION_COOKIE = re.compile(r"sess|(^|[^a-z])sid$", re.IGNORECASE)
_SIGNED_ID = re.compile(r"s:([^.]{16,})\.")  # express-session's s:ID.SIGNATURE; a shorter ID is rather a user's
_NUMBER_OR_EMAIL = re.compile(r"[0-9]{1,10}|[\w.+'-]+@[\w.-]+\.[A-Za-z]{2,}", re.ASCII)
_MIN_PART = 8  # a shorter value may be a part of the key by chance
_MAX_BODY_BYTES = 1 << 20
_MAX_FIELDS = 10_000


def is_guessable(key: str) -> bool:
    """A hash would not protect such a key, so only the option `secret` hides it."""
    return len(key) <= MAX_VALUE_BYTES and bool(_NUMBER_OR_EMAIL.fullmatch(key))


def is_credential(key: str, request: Any) -> bool:
    """Reports whether a key is or contains a credential. Takes a framework's request, an environ or a scope."""
    def is_in_key(secret: object) -> bool:
        return isinstance(secret, str) and (secret == key or (len(secret) >= _MIN_PART and secret in key))

    if is_guessable(key):
        return False
    if len(key) > MAX_VALUE_BYTES:  # it is hashed anyway, and slow to search
        return True
    headers, query = _head_of(request)
    try:
        parameters = parse_qsl(query, max_num_fields=_MAX_FIELDS) if query else []
    except ValueError:  # any of them may be the key
        return True
    values = [*_header_values(headers), *parameters, *_body_fields(request)]
    if any(is_in_key(value) and _names_credential(name) for name, value in values):
        return True
    cookies = _cookie_values(headers)
    if any(is_in_key(value) and (_SESSION_COOKIE.search(name) or _names_credential(name)) for name, value in cookies):
        return True
    session = getattr(request, "session", None) if hasattr(request, "META") else None
    return is_in_key(getattr(session, "session_key", None))  # a new session of Django is in no cookie yet


def _names_credential(name: str) -> bool:
    """The last words decide, so api_key_id, max_tokens, sort_key and page_token are none."""
    words = [word.lower() for word in _WORD.findall(name)]
    if words[:1] == ["x"]:
        del words[0]
    if not words or words[0] in _QUESTIONS:
        return False
    if "".join(words) in _KNOWN_NAMES:
        return True
    match words:
        case [*_, before, "key"]:
            return before in _BEFORE_KEY
        case [*_, before, "token"]:
            return before not in _BEFORE_HARMLESS_TOKEN
    return words[-1] in _LAST_WORDS


def _head_of(request: Any) -> tuple[list[tuple[str, str]], str]:
    """Returns the headers, with their names in lower case, and the query."""
    raw = request
    if not isinstance(request, dict):
        raw = getattr(request, "META", None) or getattr(request, "environ", None) or getattr(request, "scope", {})
    if "REQUEST_METHOD" in raw:
        headers = [(name[5:].lower(), str(line)) for name, line in raw.items() if name.startswith("HTTP_")]
        return headers, raw.get("QUERY_STRING", "")
    headers = [(name.decode("latin-1").lower(), line.decode("latin-1")) for name, line in raw.get("headers", ())]
    return headers, raw.get("query_string", b"").decode("latin-1")


def _header_values(headers: list[tuple[str, str]]) -> Iterator[tuple[str, str]]:
    """Yields the value of each header, what follows its scheme, and the secret of Basic authentication."""
    for name, line in headers:
        yield name, line
        scheme, _, token = line.partition(" ")
        if token and name != "cookie":
            yield name, token.strip()
        if scheme.lower() == "basic":
            with contextlib.suppress(ValueError):
                user, _, password = base64.b64decode(token).decode().partition(":")
                yield name, password or user


def _cookie_values(headers: list[tuple[str, str]]) -> Iterator[tuple[str, str]]:
    """Yields the value of each cookie as it was sent, decoded, and without its signature."""
    for pair in (pair for name, line in headers if name == "cookie" for pair in line.split(";")):
        name, _, sent = pair.strip().partition("=")
        decoded = unquote(sent.strip('"'))
        yield name, sent
        yield name, decoded
        if signed := _SIGNED_ID.match(decoded):
            yield name, signed[1]


def _body_fields(request: Any) -> Iterator[tuple[str, object]]:
    """Looks only at what a framework has kept of the body, because its public attributes would read it."""
    if isinstance(request, dict):
        request = request.get("werkzeug.request")
    kept = getattr(request, "__dict__", {})
    if "_request" in kept:  # Django REST framework wraps Django's
        kept = {**vars(kept["_request"]), **kept}
    forms_and_json = [kept.get(name) for name in ("form", "_form", "_post", "_json", "_full_data")]
    bodies = [body for body in (*forms_and_json, *kept.get("_cached_json", ())) if isinstance(body, Mapping)]
    read = kept.get("_body") or kept.get("_cached_data")  # the application may have parsed it by itself
    if read and not any(bodies) and len(read) <= _MAX_BODY_BYTES:
        with contextlib.suppress(ValueError, RecursionError):
            is_json = read.lstrip().startswith(b"{")
            bodies.append(json.loads(read) if is_json else dict(parse_qsl(read.decode(), max_num_fields=_MAX_FIELDS)))
    while bodies:
        body = bodies.pop()
        for name, value in body.items() if isinstance(body, Mapping) else ():
            yield str(name), value
            if isinstance(value, dict):
                bodies.append(value)
