"""Keeps one caller's counts out of caches, which would serve them to others."""

import re
import time
from collections.abc import Iterable, Mapping
from email.utils import mktime_tz, parsedate_tz

from stint import Decision

_CDN_HEADERS = ("cdn-cache-control", "cloudflare-cdn-cache-control", "surrogate-control")  # a CDN then ignores Cache-Control
_HEADERS = frozenset((*_CDN_HEADERS, "cache-control", "expires"))
_SHARES_AUTHORIZED = re.compile("public|s-maxage|must-revalidate", re.IGNORECASE)  # see RFC 9111, section 3.5
_RECEIPT = "Stint-Counted"  # it is for stint proxy, which removes it


def allowed_headers(verdict: Decision, response: Iterable[tuple[str, str]]) -> Mapping[str, str]:
    """Returns those of the policy's headers that a response with the given ones may have."""
    ours: Mapping[str, str] = verdict["headers"]
    is_shared = _is_shared(response, verdict._is_authorized)
    return {name: value for name, value in ours.items() if name == _RECEIPT} if is_shared else ours


def _is_shared(headers: Iterable[tuple[str, str]], is_authorized: bool) -> bool:
    """Says whether the headers of a response let a CDN serve it to other callers."""
    found: dict[str, list[str]] = {}
    for name, value in headers:
        if name.lower() in _HEADERS:
            found.setdefault(name.lower(), []).append(value)
    if not found:
        return False
    if any(_read_caching(found.get(name, []))[0] for name in _CDN_HEADERS):
        return True
    if is_authorized and not any(map(_SHARES_AUTHORIZED.search, found.get("cache-control", []))):
        return False
    shared, is_stated = _read_caching(found.get("cache-control", []))
    return shared if is_stated or "expires" not in found else _is_ahead(found["expires"][0])


def _read_caching(lines: list[str]) -> tuple[bool, bool]:
    """Returns whether directives share a response, and whether they leave nothing to Expires."""
    directives = [text.strip() for text in ",".join(lines).lower().split(",")]
    if any(name in directives for name in ("private", "no-store", "no-cache")):
        return False, True
    for name in ("s-maxage=", "max-age="):
        if ages := [text.removeprefix(name).strip('"') for text in directives if text.startswith(name)]:
            return ages[-1].isdecimal() and int(ages[-1]) > 0, True
    return "public" in directives, False


def _is_ahead(date: str) -> bool:
    try:
        parsed = parsedate_tz(date)
        return parsed is not None and mktime_tz(parsed) > time.time()
    except (ValueError, OverflowError):
        return False
