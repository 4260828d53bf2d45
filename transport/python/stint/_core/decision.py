"""The result of a check."""

import math
from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Any, Literal

from stint._core.log import _log

lazy from stint._core.node import _Node

# Each decision gets a list and a dict of its own in place of None.
_ZERO_FIELDS: dict[str, Any] = dict(
    via="", limit=0, remaining=0, reset_ms=0, retry_ms=0, by="", rule="", current=0,
    never=False, repeat=False, settled=False, paused=False, shadow=None, receipt="", error="",
    status=0, headers=None, body="", waited_ms=0,
)


class Decision(dict[str, Any]):
    """The result of one check: a dict with the API's response fields. It is truthy if the check is allowed.

    Every field is present, and can also be read as an attribute. If no limit applied, for example because no node
    responded, the numbers are 0.
    """

    allowed: bool
    limit: int
    remaining: int
    reset_ms: int
    retry_ms: int
    by: str
    rule: str
    via: str
    error: str

    _node: _Node | None = None  # the node that issued its ticket, or gave it a place in a queue
    _unanswered: Literal["", "failure", "timeout"] = ""  # why no node has the check in its usage
    _is_authorized = False  # its request has an Authorization header
    _withhold_query: Callable[[str], str] = str  # does to a URL what middleware has done to the request's

    def __init__(self, fields: Mapping[str, Any] | Iterable[tuple[str, Any]] = (), **more: Any) -> None:
        super().__init__(_ZERO_FIELDS, shadow=[], headers={})
        self.update(fields, **more)

    if not TYPE_CHECKING:  # a type checker would accept any misspelled name
        def __getattr__(self, name: str) -> Any:
            if name not in self:
                raise AttributeError(f"a decision has no field {name!r}")
            return self[name]

    def __bool__(self) -> bool:
        return bool(self["allowed"])

    @property
    def retry_after(self) -> int:
        """Seconds for the Retry-After header: at least 1, or 0 if the check is allowed or can never pass."""
        return 0 if self or self["never"] else max(1, math.ceil(float(self["retry_ms"]) / 1000))

    def answer(self) -> tuple[int, dict[str, str], str]:
        """Returns the status, headers and body of a denial response. With render=True, they are the policy's."""
        if self["status"]:
            return self["status"], self["headers"], self["body"]
        status, text = (503, "try again later\n") if self["via"] == "unavailable" else (429, "too many requests\n")
        retry = {"Retry-After": str(self.retry_after)} if self.retry_after else {}
        return status, {**retry, "Content-Type": "text/plain"}, text


class Denied(Exception):
    """Raised by Client.acquire and by the transports if the limits do not allow a job or a request to start."""

    @property
    def decision(self) -> Decision:
        decision: Decision = self.args[0]
        return decision

    def __str__(self) -> str:
        if not self.args or not isinstance(self.args[0], Decision):
            return super().__str__()
        decision = self.decision
        if decision["paused"] and not decision["never"]:
            return f"denied because the key is paused: retry in {decision.retry_after} s"
        if not decision["by"]:
            return f"denied: {decision['error']}" if decision["error"] else "denied"
        return f"denied by {decision['by']}" + (f": retry in {decision.retry_after} s" if decision.retry_after else "")

    def __repr__(self) -> str:
        return f"Denied({str(self)!r})"


def _invalid(error: ValueError) -> Decision:
    _log.warning("invalid check denied: %s", error)
    headers = {"Content-Type": "text/plain"}
    return Decision(allowed=False, never=True, error=str(error), status=400, headers=headers, body="bad request\n")
