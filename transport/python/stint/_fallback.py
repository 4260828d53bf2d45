"""What middleware does by itself while no node can decide. The policy is at the nodes."""

import time
import uuid
from collections.abc import Mapping, Sequence
from typing import Any

from stint import Decision
from stint._callers import Callers
from stint._closed_routes import ClosedRoutes
from stint._code_keys import rates_of
from stint._core.cluster import _Cluster
from stint._fingerprint import Fingerprint
from stint._reads import UNKNOWN

_ASKS_FOR_CALLERS = "(callers)"  # the entry of the headers that asks a node to describe its policy
_REFRESH_SECONDS = 1  # after which the policy may have changed


class Fallback:
    """The `fallback` and `fallback_by` of one middleware. Threads can share it."""

    def __init__(self, cluster: _Cluster, limits: str | Sequence[str] | None, by: str | None, has_attributes: bool) -> None:
        self._cluster = cluster
        self._limits = rates_of("fallback", limits or ())
        self._by = by
        self._name = uuid.uuid4().hex  # each middleware has its own counters
        self._is_active = bool(self._limits) or cluster.is_local
        self._allows_in_outage = self._is_active or cluster.fail_open
        self._callers = Callers()
        self._closed = ClosedRoutes()
        self.fingerprint = Fingerprint({})  # it comes with the same description of the policy
        self.reads = UNKNOWN  # what the last node has said that the policy reads
        self._refresh_at = 0.0
        if by and by != "ip" and not (self._limits and has_attributes):
            raise ValueError(f"fallback_by needs a fallback, and an attributes function that returns {by!r}")

    def asking(self, request: dict[str, Any]) -> dict[str, Any]:
        """Returns a request for /v1/begin that also asks a node to describe the policy, if that is due."""
        needs_description = self._allows_in_outage or self._cluster.learns_holders
        if not needs_description or time.monotonic() < self._refresh_at:
            return request
        question = f"closed:{self._closed.version}" if self._allows_in_outage else "1"  # the latter omits the closed routes
        return {**request, "headers": {**request["headers"], _ASKS_FOR_CALLERS: question}}

    def note_callers(self, answer: Decision) -> None:
        if described := answer.pop("callers", None):
            if self._allows_in_outage:
                self._note_closed(described)
            self._callers = Callers(described)
            self.fingerprint = Fingerprint(described)
            self._refresh_at = time.monotonic() + _REFRESH_SECONDS

    def _note_closed(self, described: Mapping[str, Any]) -> None:
        if "closed" in described:
            self._closed = ClosedRoutes(described["closed_version"], described["closed"])
            for name in (name for policy in described["closed"] for name in policy.get("omitted", ())):
                remedy = "name its routes in match, or replace its when with exempt, as only a node can evaluate that condition"
                self._warn_open(f"the rule {name}", remedy)
        if described.get("fails_closed") and self._cluster.has_on_error:
            self._warn_open("a policy", "give the client no on_error")

    def _warn_open(self, subject: str, remedy: str) -> None:
        self._cluster.warn_once(
            f"{subject} has failure_mode: deny, but the middleware allows requests while no node responds: "
            f"to follow the policy, {remedy}"
        )

    def complete(self, request: Mapping[str, Any], verdict: Decision, has_read_body: bool) -> Decision:
        """Learns from a node's verdict on a request for /v1/begin, or replaces the failure mode's."""
        follows_policy = verdict._unanswered and not self._cluster.has_on_error
        if follows_policy and self._closed.fails_closed(request, self._callers, bool(self._limits)):
            verdict["allowed"] = False
            return verdict
        if not self._is_active:
            return verdict
        local = self._cluster.local
        same_request = {"key": f"{self._name} {self._callers.identity(request)}", "limits": ()}
        if verdict["via"] != "unavailable":
            if verdict or (verdict["by"] and not has_read_body):  # the body may have named the caller
                local.learn(same_request, Decision(verdict, paused=False))
            return verdict
        if "ticket" in verdict or (verdict["status"] and not verdict):  # a node follows it, or its policy fails closed
            return verdict
        denial = local.known_denial(same_request)
        if denial is not None:
            return Decision(denial, error=verdict["error"])
        if not self._limits:
            self._cluster.warn_once('on_error="local" knows no limit for middleware, so requests pass: give it a fallback')
            return verdict
        return local.replace({"key": f"{self._name} {self._callers.key(request, self._by)}", "limits": self._limits}, verdict)
