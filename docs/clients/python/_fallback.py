"""The limit that middleware enforces by itself while no node can decide. The policy is at the nodes."""

from __future__ import annotations

import ipaddress
import uuid
from collections.abc import Mapping, Sequence
from typing import Any

from stint import Decision, _Cluster, _parse_limit


class Fallback:
    """The `fallback` and `fallback_by` of one middleware. Threads can share it."""

    def __init__(self, cluster: _Cluster, limits: str | Sequence[str] | None, by: str | None, has_attributes: bool) -> None:
        self._cluster = cluster
        self._limits = [limits] if isinstance(limits, str) else list(limits or ())
        self._by = by or "ip"
        self._name = uuid.uuid4().hex  # each middleware has its own counters
        for text in self._limits:
            if _parse_limit(text, 1).kind in ("concurrent", "distinct"):
                raise ValueError(f"fallback must be a rate such as 100/1m, got {text!r}")
        if self._by != "ip" and not (self._limits and has_attributes):
            raise ValueError(f"fallback_by needs a fallback, and an attributes function that returns {by!r}")

    def complete(self, request: Mapping[str, Any], verdict: Decision) -> Decision:
        """Learns from a node's verdict on a request for /v1/begin, or replaces the failure mode's."""
        if not self._limits and not self._cluster.is_local:
            return verdict
        local, caller = self._cluster.local, f"{self._name} {self._caller(request)}"
        # The client does not know which other routes the denying rule matches.
        route = {"key": f"{caller} {request['method']} {request['path'].partition('?')[0]}", "limits": ()}
        if verdict["via"] != "unavailable":
            if verdict or verdict["by"]:
                local.learn(route, Decision(verdict, paused=False))
            return verdict
        if "ticket" in verdict or (verdict["status"] and not verdict):  # a node follows it, or its policy fails closed
            return verdict
        denial = local.known_denial(route)
        if denial is not None:
            return Decision(denial, error=verdict["error"])
        if not self._limits:
            self._cluster.warn_once('on_error="local" knows no limit for middleware, so requests pass: give it a fallback')
            return verdict
        return local.replace({"key": caller, "limits": self._limits}, verdict)

    def _caller(self, request: Mapping[str, Any]) -> str:
        attributes = request.get("attributes", {})
        if self._by != "ip" and attributes.get(self._by):
            return f"{self._by}={attributes[self._by]}"
        return f"ip={_network(attributes.get('ip') or request['peer'] or '')}"


def _network(address: str) -> str:
    """Returns what one caller has: an IPv4 address, or an IPv6 /64."""
    if ":" not in address:
        return address
    try:
        ipv6 = ipaddress.IPv6Address(address)
    except ValueError:
        return address
    return str(ipv6.ipv4_mapped or int(ipv6) >> 64)
