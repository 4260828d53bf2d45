"""Validates the options that all middleware has, and begins the admission of each request by them."""

import inspect
import re
from collections.abc import Awaitable, Callable, MutableMapping, Sequence
from typing import Any, SupportsFloat, TypedDict

from stint import Decision
from stint._core.cluster import _Cluster
from stint._counting import Counting
from stint._fallback import Fallback
from stint._limits import Limits, Terms, require_one_parameter
from stint._middleware import Admission, Exemption, LimitsAdmission, PolicyAdmission, Supplied
from stint._names import Declaration, Place
from stint._stack import place_in_stack

SKIPPED = object()  # replaces the terms of a request that `skip` exempts


class LimitOptions[F](TypedDict, total=False):
    """The options beside `limits`. F is a function of the framework's request.

    key:        returns who is counted; by default, and for None, the client's address
    secret:     whether nodes get only a hash of the key; by default, if it is a credential of the request
    name:       limits with the same name count together
    skip:       returns True to exempt a request
    limits_for: returns the request's rates, such as those of its user's plan; for None, `limits` apply
    cost:       the hits that a request spends, or a function that returns them
    count_if:   takes the response's status, and returns False to refund the request
    reset_if:   takes the response's status, and returns True to clear the caller's hits
    on_denied:  takes the request and the decision, and returns the response to a denial; for None, Stint's is sent
    """

    key: F | None
    secret: bool | None
    name: str | None
    skip: F | None
    limits_for: F | None
    cost: F | SupportsFloat | None
    count_if: Callable[[int], bool] | None
    reset_if: Callable[[int], bool] | None
    on_denied: Callable[[Any, Decision], Any] | None


class MiddlewareOptions[F](LimitOptions[F], total=False):
    """Without `limits`, middleware applies the nodes' policies.

    policy:      the name of the policy to apply
    attributes:  returns the attributes that the application supplies
    fallback:    the limits that apply while no node can decide; each of the client's instances enforces its share
    fallback_by: the attribute by which they count; by default, the policy's key or the client's address
    """

    policy: str | None
    attributes: F | None
    fallback: str | Sequence[str] | None
    fallback_by: str | None


_OF_LIMITS = ("key", "secret", "name", "skip", "limits_for", "cost", "count_if", "reset_if", "on_denied")
_OF_POLICY = ("policy", "attributes", "fallback", "fallback_by")
OPTION_NAMES = ("limits", *_OF_LIMITS, *_OF_POLICY)
# Those of Flask-Limiter, slowapi and django-ratelimit.
_OWN_NAMES = {
    "limit": "limits", "limit_value": "limits", "rate": "limits", "default_limits": "limits", "key_func": "key", "scope": "name",
    "group": "name", "exempt_when": "skip", "deduct_when": "count_if", "on_breach": "on_denied", "error_message": "on_denied",
}


def _validate(limits: object, given: dict[str, Any], parameter: str | None) -> None:
    for option in given.keys() - OPTION_NAMES:
        advice = f"use {_OWN_NAMES[option]}" if option in _OWN_NAMES else f"the options are {', '.join(OPTION_NAMES)}"
        raise TypeError(f"there is no option {option!r}: {advice}")
    misplaced = [option for option in (_OF_LIMITS if limits is None else _OF_POLICY) if given.get(option)]
    if misplaced and limits is None:
        raise ValueError(f'{misplaced[0]} needs limits, such as limits="5/1m"')
    if misplaced:
        raise ValueError(f"limits replaces {', '.join(_OF_POLICY)}: for both, add a second middleware")
    if not isinstance(given.get("secret"), bool | None):
        raise TypeError("secret must be True or False: it says whether nodes get only a hash of the key")
    cost = given.get("cost")
    if cost is not None and not callable(cost) and not (isinstance(cost, SupportsFloat) and float(cost) > 0):
        raise ValueError(f"cost must be a number above 0, or a function of the request; got {cost!r}")
    if given.get("on_denied") is not None and not callable(given["on_denied"]):
        raise TypeError("on_denied must be a function, as in on_denied=lambda request, decision: ...")
    require_one_parameter("status", count_if=given.get("count_if"), reset_if=given.get("reset_if"))
    if parameter:
        functions = {option: given.get(option) for option in ("key", "skip", "limits_for")}
        require_one_parameter(parameter, **functions, cost=cost if callable(cost) else None)


async def result_of(function: Callable[..., Any] | None, *arguments: Any) -> Any:
    """Calls an optional function of the application, which may be async."""
    result = function(*arguments) if function else None
    return await result if isinstance(result, Awaitable) else result


class Options:
    """A middleware applies either its own limits or the nodes' policies. Threads can share it.

    `parameter` is what the framework's users call the argument of their functions. It is None if those can have others.
    """

    def __init__(
        self, cluster: _Cluster, proxy_hint: str, framework: str, parameter: str | None, limits: str | Sequence[str] | None,
        /, **given: Any,
    ) -> None:
        _validate(limits, given, parameter)
        key, attributes = given.get("key"), given.get("attributes")
        if limits is None and cluster.memory:
            cluster.memory.refuse("a policy")
        if limits is None and cluster.key_prefix:
            cluster.warn_once(
                "key_prefix does not apply to policies, so applications that use the same policy share its counters: "
                "give each a policy with a name of its own"
            )
        self.function = key or attributes  # the application's, which the middleware calls in its framework's way
        self.skip = given.get("skip")
        self.limits_for = given.get("limits_for")
        self.cost = given.get("cost")
        self.on_denied = given.get("on_denied")
        self.count_if = given.get("count_if")
        self._counting = Counting(cluster, self.count_if, given.get("reset_if"))
        self.reads_status = bool(self._counting.count_if or self._counting.reset_if)
        self._cluster = cluster
        self._limits = None
        if limits is not None:
            self._limits = Limits(cluster, framework, limits, key is not None, given.get("name"), given.get("secret"), proxy_hint)
        self.declaration = self._limits.declaration if self._limits else None
        self._policy = given.get("policy")
        self._fallback = Fallback(cluster, given.get("fallback"), given.get("fallback_by"), attributes is not None)
        self._supplied = Supplied()

    def result_for(self, request: Any, adapt: Callable[[Any], Any] = lambda function: function) -> Any:
        """Calls the application's functions without an event loop. `adapt` may make an async one blocking."""
        if self.skip:
            is_skipped = adapt(self.skip)(request)
            if inspect.isawaitable(is_skipped):
                raise TypeError("skip must not be async here: return True or False")
            if self.exempts(is_skipped):
                return SKIPPED
        result = adapt(self.function)(request) if self.function else None
        if not self._limits:
            return result
        limits = adapt(self.limits_for)(request) if self.limits_for else None
        cost = adapt(self.cost)(request) if callable(self.cost) else self.cost
        if cost is not None and inspect.isawaitable(cost):
            raise TypeError("cost must not be async here: return a number")
        return Terms(request, result, limits, cost)

    async def await_result(self, request: Any) -> Any:
        """Is result_for in an event loop."""
        if self.exempts(await result_of(self.skip, request)):
            return SKIPPED
        return await self.await_terms(await result_of(self.function, request), request)

    async def await_terms(self, result: object, request: Any) -> Any:
        """Takes the result of `key` or `attributes`, and calls the other functions."""
        if not self._limits or result is SKIPPED:
            return result
        limits = await result_of(self.limits_for, request)
        return Terms(request, result, limits, await result_of(self.cost, request) if callable(self.cost) else self.cost)

    def note_failed_handler(self, error: Exception) -> None:
        """A handler that was written for another limiter may read what only that one's errors have."""
        self._cluster.warn_once(f"the application's handler for 429 has failed, so denials get the default response: {error!r}")

    def exempts(self, result: object) -> bool:
        """Interprets the result of `skip`. A mistake such as an uncalled method is truthy for every request."""
        if not result:
            return False
        if result == 1 or isinstance(result, re.Match):  # True equals 1, which is also how some databases store it
            return True
        self._cluster.warn_once(
            f"skip returned a value of type {type(result).__name__}, so {self.declaration} counts the request: "
            "return True or False, and look for a missing call or await"
        )
        return False

    def begin(
        self,
        request: dict[str, Any],
        result: Any,
        state: MutableMapping[str, Any],
        locate: Callable[[Declaration], Place] = place_in_stack,
    ) -> Admission:
        """Takes a request for /v1/begin, and its environ or scope. `result` is Terms, SKIPPED, or a policy's attributes."""
        if self._limits:
            rule = self._limits.declaration.rule_for(state, locate)  # before `skip`, which must not move another limit's name
            if result is SKIPPED:
                return Exemption()
            return LimitsAdmission(self._limits, self._counting, rule, state, request, result, self._cluster.trace())
        attributes = self._supplied.complete(result) if self.function else None
        return PolicyAdmission(self._cluster, request, attributes, self._policy, self._fallback)
