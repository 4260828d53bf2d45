"""Says whether a request fails closed, from what a node has said about its policies. One file of examples tests all clients."""

import functools
from collections.abc import Mapping, Sequence
from typing import Any

from stint._callers import Callers
from stint._conditions import Conditions
from stint._route_index import RouteIndex, Selection
from stint._targets import Target, matches, targets_of

_LISTS = ("rules", "exempt", "claims", "otherwise_exempt", "routes")  # the fields of a policy that have selections
_Indexes = Mapping[str, RouteIndex]  # one for each of _LISTS


class ClosedRoutes:
    """Has the fields `closed_version` and `closed` of `callers`. Threads can share it."""

    def __init__(self, version: str = "", policies: Sequence[Mapping[str, Any]] = ()) -> None:
        self.version = version
        self._policies = policies

    def fails_closed(self, request: Mapping[str, Any], callers: Callers, has_fallback: bool) -> bool:
        """Takes a request for /v1/begin with its body in `form`, if that was read."""
        request = _with_supplied_route(request)
        indexed = zip(self._policies, self._indexes)
        return any(_Match(policy, indexes, request, callers).fails_closed(has_fallback) for policy, indexes in indexed)

    @functools.cached_property  # only an outage needs them
    def _indexes(self) -> list[_Indexes]:
        return [{name: RouteIndex(policy.get(name, ())) for name in _LISTS} for policy in self._policies]


def _with_supplied_route(request: Mapping[str, Any]) -> Mapping[str, Any]:
    """The application's attributes can replace the method, the path and the host."""
    supplied, replaced = request.get("attributes", {}), dict(request)
    if supplied.get("method"):
        replaced["method"] = supplied["method"]
    if supplied.get("path"):
        replaced.update(path=supplied["path"], path_alias=None)
    if supplied.get("host"):
        replaced["headers"] = {**request["headers"], "host": supplied["host"]}
    return replaced


class _Match:
    """One request under one policy. A rule applies if any reading of the request matches, and an exemption if all do."""

    def __init__(self, policy: Mapping[str, Any], indexes: _Indexes, request: Mapping[str, Any], callers: Callers) -> None:
        self._policy = policy
        self._indexes = indexes
        self._targets = targets_of(request, policy)
        self._conditions = Conditions(policy["attributes"], request, callers)

    def fails_closed(self, has_fallback: bool) -> bool:
        rules = (rule for rule in self._candidates("rules") if not (has_fallback and rule.get("by_default")))
        return not self._is_covered(self._candidates("exempt")) and any(map(self._applies, rules))

    def _candidates(self, name: str) -> list[Selection]:
        return self._indexes[name].candidates(self._targets)

    def _applies(self, rule: Selection) -> bool:
        if rule.get("otherwise"):
            claims = [claim for claim in self._candidates("claims") if self._must_count_or_exempt(claim)]
            if self._is_covered(claims) or self._is_covered(self._candidates("otherwise_exempt")):
                return False
        return (
            any(self._has_route(rule, target, exactly=False) for target in self._targets)
            and self._conditions.may_hold(rule.get("when", ()))
            and (self._fits_exactly(rule) or not self._has_own_route())
            and any(all(map(self._conditions.may_have, key)) for key in rule.get("keys", [()]))
            and not self._is_covered(rule.get("exempt", ()))
        )

    def _has_own_route(self) -> bool:
        """A request that a rule names and counts for certain is no spelling of another route."""
        return len({target.method for target in self._targets}) == 1 and any(
            self._is_covered([rule]) and self._must_have_key(rule) and not any(map(self._may_exempt, rule.get("exempt", ())))
            for rule in self._candidates("routes")
        )

    def _may_exempt(self, exemption: Selection) -> bool:
        return self._conditions.may_hold(exemption.get("when", ())) and self._fits_exactly(exemption)

    def _fits_exactly(self, selection: Selection) -> bool:
        return any(not target.is_respelled and self._has_route(selection, target, exactly=True) for target in self._targets)

    def _must_have_key(self, rule: Selection) -> bool:
        return any(all(map(self._conditions.must_have, key)) for key in rule.get("keys", [()]))

    def _must_count_or_exempt(self, rule: Selection) -> bool:
        """A rule that skips a request for want of a key leaves it to `otherwise`."""
        return self._must_have_key(rule) or self._is_covered(rule.get("exempt", ()))

    def _is_covered(self, selections: Sequence[Selection]) -> bool:
        certain = [selection for selection in selections if self._conditions.must_hold(selection.get("when", ()))]
        targets = (target for target in self._targets if not target.is_respelled)
        return all(any(self._has_route(selection, target, exactly=True) for selection in certain) for target in targets)

    def _has_route(self, selection: Selection, target: Target, exactly: bool) -> bool:
        return "match" not in selection or any(matches(pattern, target, self._policy, exactly) for pattern in selection["match"])
