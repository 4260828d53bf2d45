"""Reads a key of the `limits` library as the rule and the caller of a limit in code, so that operators' commands apply.

The library writes NAMESPACE/IDENTIFIER/…/AMOUNT/MULTIPLES/UNIT. Flask-Limiter and slowapi pass their key_prefix if they
have one, then the caller, then the route. So LIMITER/203.0.113.9/login/5/1/minute is the caller ip=203.0.113.9 under
the rule login/5/1/minute.
"""

import functools
import hashlib
import ipaddress
import re
import sys
import traceback
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple
from urllib.parse import quote

from limits.limits import GRANULARITIES

from stint._code_keys import key_in_code
from stint._core.check import _text
from stint._credentials import is_credential, is_guessable
from stint._keys import address_key, value_key

MAX_AMOUNT = 4_294_967_294  # a counter has room for one more hit, which shows that the limit is exceeded

_KEY = re.compile(r"([^/]*)(/.*)?/(-?[0-9]+)/([0-9]+)/([^/]+)", re.DOTALL)
_DEFAULT_NAMESPACE = "LIMITER"
_MAX_NAME = 64
_ESCAPED = re.compile(r'[^!-~]|["\\%]')  # a space separates the parts of a name
_BASE64 = re.compile(r"[A-Za-z0-9+/]{22}")  # enough of it for a random key of 128 bits
_CACHED_KEYS = 1024  # a request with rate limit headers takes three operations
_MANY_RULES = 500  # a node names 1,000
_REQUEST_ATTRIBUTES = ("query_params", "get_full_path")  # of Starlette and of Django


class Counter(NamedTuple):
    """What a key of the library counts."""

    key: str  # of a check
    amount: int  # the library's limit
    seconds: int
    plain_key: str = ""  # for the nodes' wildcards, if the key has a hash


class Keys:
    """The keys of one storage. Threads can share it."""

    def __init__(self, prefix: str, secret: bool | None, warn_once: Callable[[str], None]) -> None:
        self._prefix = prefix
        self._secret = secret
        self._warn_once = warn_once
        self._rules: set[str] = set()
        self._read_cached = functools.lru_cache(_CACHED_KEYS)(self._read)

    def counter(self, key: str) -> Counter:
        plain, hidden, caller = self._read_cached(key, self._caller_with_slash() if self._secret else "")
        if self._secret is not None or plain == hidden:  # they are equal for an address
            return hidden if self._secret else plain
        whole = self._caller_with_slash()
        request = _current_request()
        is_secret = not is_guessable(whole or caller) if request is None else is_credential(whole or caller, request)
        if is_secret and _BASE64.search(whole) and not whole.islower():
            return self._read_cached(key, whole)[1]
        if whole and is_secret and request is not None:
            self._warn_once("a key with a slash may have a credential, and reports show it: set the storage's option secret")
        # Its rule has the rest of any other key with a slash.
        # If that depended on the request, a user could get a second counter for an ID such as org/7.
        return hidden if is_secret and not whole else plain

    def _caller_with_slash(self) -> str:
        """Returns the caller if it has a slash. Only the arguments of the library's strategy show where it ends."""
        identifiers = next((found for found in _variables("identifiers") if isinstance(found, tuple)), ())
        texts = [_text(identifier) or "" for identifier in identifiers]
        if self._prefix and texts[:1] == [self._prefix]:
            del texts[0]
        return texts[0] if texts and "/" in texts[0] else ""

    def _read(self, key: str, whole_caller: str) -> tuple[Counter, Counter, str]:
        """Returns the counter with its caller in plain text, the same with the hash, and the caller."""
        match = _KEY.fullmatch(key)
        if not match or match[5] not in GRANULARITIES:
            raise ValueError(f"the key {key!r} does not end with its limit, as in 5/1/minute: use RateLimitItem.key_for")
        namespace, identifiers, amount, multiples, unit = match.groups("")
        if int(amount) > MAX_AMOUNT:
            self._warn_once(f"a limit above {MAX_AMOUNT} allows only that many hits: count in a larger unit, such as kilobytes")
        start = ""
        if self._prefix and identifiers.startswith(f"/{self._prefix}/"):
            identifiers, start = identifiers[len(self._prefix) + 1:], _escaped(self._prefix) + "/"
        elif self._prefix:
            start = _escaped(self._prefix) + " "
        caller, *route = identifiers[1:].split("/")
        if whole_caller:
            caller, route = whole_caller, route[whole_caller.count("/"):]
        if route and _is_address(route[0]) and not _is_address(caller):
            self._warn_once("operators cannot name callers that follow a key_prefix: add ?key_prefix=NAME to the storage's URI")
        name = start + _escaped("/".join([*route, amount, multiples, unit]))
        if namespace != _DEFAULT_NAMESPACE:
            name += " " + _escaped(namespace)
        rule, seconds = self._rule(name), int(multiples) * GRANULARITIES[unit].GRANULARITY.seconds
        plain, hidden = (
            Counter(key_in_code(rule, _caller(caller, is_secret) if identifiers else "everyone"), int(amount), seconds)
            for is_secret in (False, True)
        )
        if self._secret is None and hidden != plain:
            hidden = hidden._replace(plain_key=value_key(caller))
        return plain, hidden, caller

    def _rule(self, name: str) -> str:
        if len(name) > _MAX_NAME:
            name = f"{name[:_MAX_NAME - 17]}~{hashlib.sha256(name.encode()).hexdigest()[:16]}"
        if len(self._rules) < _MANY_RULES:
            self._rules.add(name)
        else:
            self._warn_once(
                f"the limits have {_MANY_RULES} rule names, and operators can override and reset only a node's first 1000: "
                'give slowapi key_style="endpoint", and return no slash from a key function'
            )
        return name


def _current_request() -> Any:
    """The library passes no request. Flask has a global one, and slowapi has it in a variable of a calling function."""
    flask = sys.modules.get("flask")
    if flask and flask.has_request_context():
        return flask.request._get_current_object()
    # Only the type is safe to ask, because a proxy such as Flask's raises an error outside a request.
    requests = (found for found in _variables("request") if any(hasattr(type(found), name) for name in _REQUEST_ATTRIBUTES))
    return next(requests, None)


def _variables(name: str) -> Iterator[object]:
    """Yields the value of a variable in each calling function, from the innermost."""
    for frame, _ in traceback.walk_stack(sys._getframe()):
        yield frame.f_locals.get(name)


def _caller(text: str, is_secret: bool) -> str:
    """The library counts each IPv6 address by itself, and not by its network."""
    return address_key(text, 128).removesuffix("/128") if _is_address(text) else value_key(text, is_secret)


def _is_address(text: str) -> bool:
    if "%" in text or not ("." in text or ":" in text):
        return False
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


def _escaped(text: str) -> str:
    return _ESCAPED.sub(lambda match: quote(match[0], errors="surrogatepass"), text)
