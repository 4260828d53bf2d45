"""The limits that are written in the application's code. It does no I/O."""

import annotationlib
import inspect
import math
import time
from collections.abc import Callable, Mapping, MutableMapping, Sequence
from typing import Any, NamedTuple

from stint import Decision
from stint._callers import forwarded_addresses
from stint._code_keys import POLICY, key_in_code, rates_of
from stint._core.check import _MAX_HITS, _text
from stint._core.cluster import _Cluster
from stint._core.item import _Item, _automatic_id, _encode_json
from stint._core.key_prefix import _with_key_prefix
from stint._denial_page import PAGE_TYPE, denial_page, prefers_page
from stint._credentials import is_credential
from stint._keys import address_key, is_private, parse_address, value_key
from stint._names import MAX_NAME, NOT_IN_NAME, Declaration
from stint._targets import header_lines

_MAX_LIMITS = 16  # of a check
PROXY_HEADERS = ("x-forwarded-for", "x-real-ip", "forwarded")
_CREDENTIAL_HEADERS = ("authorization", "x-api-key", "api-key")
READ_HEADERS = ("accept", *PROXY_HEADERS, *_CREDENTIAL_HEADERS)
_PROBLEM_TYPE = "application/problem+json"
_QUOTA_EXCEEDED = {
    "type": "https://iana.org/assignments/http-problem-types#quota-exceeded",
    "title": "Request cannot be satisfied as assigned quota has been exceeded",
    "status": 429,
}


class Terms(NamedTuple):
    """What the application's functions have returned for a request."""

    request: Any  # what they got
    key: object = None
    limits: Any = None  # of limits_for
    cost: Any = None


class Limits:
    """The `limits` and `name` of one middleware. Threads can share it.

    proxy_hint says how the framework learns the client's address behind a proxy.
    """

    def __init__(
        self, cluster: _Cluster, framework: str, limits: str | Sequence[str], has_key: bool, name: str | None,
        secret: bool | None, proxy_hint: str,
    ) -> None:
        self._cluster = cluster
        self._limits = _checked_rates("limits", limits)
        self._encoded_limits = _encode_json(self._limits)
        self._has_key = has_key
        self._secret = secret
        self._proxy_hint = proxy_hint
        if name is not None and (not 1 <= len(name) <= MAX_NAME or NOT_IN_NAME.search(name)):
            raise ValueError(f"name must have 1 to {MAX_NAME} ASCII characters, without quotes or backslashes; got {name!r}")
        self.declaration = Declaration(cluster, framework, self._limits, has_key, name)

    def check(self, rule: str, request: Mapping[str, Any], terms: Terms, wants_receipt: bool) -> dict[str, Any]:
        """Returns the check of a request."""
        limits = _checked_rates("the result of limits_for", terms.limits) if terms.limits else self._limits
        text = _text_of_key(terms.key)
        is_found_secret = bool(text) and self._secret is None and is_credential(text, terms.request)
        caller = value_key(text, self._secret or is_found_secret) if text else self._address_of(request)
        check: dict[str, Any] = {"key": key_in_code(rule, caller), "limits": limits}
        if is_found_secret:
            check["plain_key"] = value_key(text)
        if terms.cost is not None:
            check["hits"] = _hits_of_cost(terms.cost)
        if wants_receipt:
            check["receipt"] = True
        return _with_key_prefix(self._cluster.key_prefix, check)

    def item_of(self, check: dict[str, Any]) -> _Item:
        """Encodes a result of `check`. The json module is several times as fast for a string as for a dict."""
        is_usual = len(check) == 2 + ("plain_key" in check) and check["limits"] is self._limits
        if not is_usual:
            return _Item.of_check(check)
        text = f'{{"key":{_encode_json(check["key"])},"limits":{self._encoded_limits},"id":"{_automatic_id()}"}}'
        return _Item(check, text.encode(), caller=hash(check["key"]))

    def complete(self, rule: str, check: Mapping[str, Any], decision: Decision, request: Mapping[str, Any]) -> Decision:
        """Decides a check that no node has decided, and adds the response that a policy has by default."""
        if self._cluster.fail_open:
            decision = self._cluster.local.complete(check, decision)
        self._cluster.count({"policy": POLICY, "rule": rule}, decision)
        decision["rule"] = rule
        if decision["by"]:  # there is none in shadow mode, for example
            self._render(decision, request, has_several_limits=len(check["limits"]) > 1)
        return decision

    def note_denial(self, request: Mapping[str, Any], check: Mapping[str, Any]) -> None:
        """Warns if the denied address could be a proxy's. By default nginx adds no header that reveals it."""
        peer = request["peer"] or ""
        has_proxy_header = any(name in request["headers"] for name in PROXY_HEADERS)
        if check["key"].endswith(f"\x1f{address_key(peer)}") and is_private(peer) and not has_proxy_header:
            self._cluster.warn_once(
                "a limit has denied a local or private address. If that is a proxy, all clients share the limit: "
                f"let it set X-Forwarded-For, and {self._proxy_hint}"
            )

    def _address_of(self, request: Mapping[str, Any]) -> str:
        if self._has_key and any(request["headers"].get(name) for name in _CREDENTIAL_HEADERS):
            self._cluster.warn_once(
                f"the key of {self.declaration} is empty for a request with credentials, so that counts by address: "
                "unless they were wrong, add the limit after your authentication. "
                "In Django REST framework, that is below @api_view, or on a method such as post"
            )
        peer = request["peer"] or ""
        if _is_proxy(peer, request["headers"]):
            self._cluster.warn_once(f"a proxy hides the clients' addresses, so they all share one limit: {self._proxy_hint}")
        return address_key(peer)

    def _render(self, decision: Decision, request: Mapping[str, Any], has_several_limits: bool) -> None:
        by = decision["by"]
        reset = time.time() + decision["reset_ms"] / 1000
        count, _, window = by.partition(" ")[0].partition("/")
        decision["headers"] = {
            "X-RateLimit-Limit": str(decision["limit"] or (count if window else 0)),
            "X-RateLimit-Remaining": str(decision["remaining"]),
            "X-RateLimit-Reset": str(round(reset) if "fixed_window" in by else math.ceil(reset)),  # that ends on a second
        }
        if decision:
            return
        if decision.retry_after:
            decision["headers"]["Retry-After"] = str(decision.retry_after)
        decision["headers"]["Cache-Control"] = "no-store"
        if prefers_page(",".join(header_lines(request, "accept"))):
            decision["headers"]["Content-Type"] = PAGE_TYPE
            decision.update(status=429, body=denial_page(decision.retry_after))
            return
        decision["headers"]["Content-Type"] = _PROBLEM_TYPE
        violated = f"{decision['rule']}-{window}" if window and has_several_limits else decision["rule"]
        decision.update(status=429, body=_encode_json({**_QUOTA_EXCEEDED, "violated-policies": [violated]}))


def _text_of_key(value: object) -> str:
    if value is not None and type(value).__str__ is object.__str__ and not isinstance(value, (int, float, tuple)):
        # Its text may have its address in memory, which would give each request a limit of its own.
        raise TypeError(f"the key function returned a {type(value).__name__}: return a string, a number or None")
    return "" if value is False else _text(value) or ""  # False comes from `is_logged_in and user.id`


def share_headers(decision: Decision, state: MutableMapping[str, Any]) -> None:
    """Makes all limits that have allowed a request report the one with the fewest hits left, as a policy does."""
    if not decision or not decision["by"]:
        return
    shared = state.setdefault("stint.headers", decision["headers"])
    if decision["remaining"] < int(shared["X-RateLimit-Remaining"]):
        shared.update(decision["headers"])
    decision["headers"] = shared


def _checked_rates(option: str, limits: str | Sequence[str]) -> list[str]:
    rates = rates_of(option, limits)
    if not 1 <= len(rates) <= _MAX_LIMITS:
        raise ValueError(f'{option} must have 1 to {_MAX_LIMITS} rates, such as "5/1m"')
    return rates


def _hits_of_cost(cost: Any) -> int:
    """As in a policy, fractions are rounded up, and anything but a positive number costs 1. A caller cannot get a refund."""
    try:
        return max(math.ceil(min(float(cost), _MAX_HITS)), 1)
    except (TypeError, ValueError):
        return 1
    except OverflowError:
        return _MAX_HITS if isinstance(cost, int) and cost > 0 else 1


def signature_of(function: Callable[..., Any]) -> inspect.Signature:
    """An annotation may name a type that is defined later, or only for a type checker."""
    return inspect.signature(function, annotation_format=annotationlib.Format.FORWARDREF)


def require_one_parameter(parameter: str, **functions: Any) -> None:
    """Raises TypeError unless each function that is given, such as `key`, can be called with the request."""
    for option, function in functions.items():
        try:
            if function is not None:
                signature_of(function).bind(None)
        except TypeError:
            raise TypeError(f"{option} must be a function with one parameter, as in {option}=lambda {parameter}: ...") from None
        except ValueError:
            pass  # a built-in function may have no signature


def _is_proxy(peer: str, headers: Mapping[str, Any]) -> bool:
    """A framework that knows of the proxy reports an address from its headers."""
    if not peer:
        return True
    entries = [entry for name in PROXY_HEADERS for entry in forwarded_addresses(headers, name)]
    return bool(entries) and peer not in entries and parse_address(peer) not in map(parse_address, entries)
