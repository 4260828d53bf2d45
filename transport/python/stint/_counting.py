"""Corrects the counters of a limit in code by the status of a response. It does no I/O.

A request spends before the application runs, so that guesses in parallel cannot exceed the limit. If its client
leaves before the response, or no node takes the correction, its hits stay spent.
"""

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from stint import Decision
from stint._code_keys import reset_of
from stint._core.check import _hits_of
from stint._core.cluster import _Cluster
from stint._core.item import _Item


class Counting(NamedTuple):
    """The options count_if and reset_if of one middleware."""

    cluster: _Cluster
    count_if: Callable[[int], object] | None
    reset_if: Callable[[int], object] | None

    def corrections(self, check: Mapping[str, Any], decision: Decision, outcome: int | Exception) -> list[_Item]:
        """Takes an allowed check. Corrects the local limits, and returns the checks for the nodes, in their order."""
        checks = []
        if self.count_if and not _counts(self.count_if, outcome):
            refund = {"key": check["key"], "limits": check["limits"], "hits": -_hits_of(check)}
            if decision["via"] == "local":
                self.cluster.local.give_back(refund)
            elif decision["receipt"] or self.cluster.memory:
                checks.append({**refund, "receipt": decision["receipt"]})
        if self.reset_if and isinstance(outcome, int) and _answer_of("reset_if", self.reset_if, outcome):
            reset = reset_of(check["key"], check["limits"])
            self.cluster.local.give_back(reset)
            checks.append(reset)
        plain = {"plain_key": check["plain_key"]} if "plain_key" in check else {}  # an override may have another counter
        return [_Item.of_check(each | plain) for each in checks]


def _counts(count_if: Callable[[int], object], outcome: int | Exception) -> bool:
    """Outer middleware may turn an exception into a 401. So a limit that counts only failures keeps the hits of a crash."""
    if isinstance(outcome, int):
        return _answer_of("count_if", count_if, outcome)
    own = (getattr(outcome, name, None) for name in ("status_code", "code"))  # as in Starlette and Werkzeug
    status = next((each for each in own if isinstance(each, int) and 400 <= each <= 599), 500)
    return _counts(count_if, status) or (status >= 500 and not _counts(count_if, 200))


def _answer_of(option: str, function: Callable[[int], object], status: int) -> bool:
    """Anything but a bool is a mistake, such as a missing return, which would free every request or reset every caller."""
    answer = function(status)
    if not isinstance(answer, bool):
        raise TypeError(f"{option} returned a {type(answer).__name__}: return True or False, and do not make it async")
    return answer
