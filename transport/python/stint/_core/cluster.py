"""The state that the blocking client, the asyncio client and the middleware work on."""

import math
import os
import random
import re
import time
import uuid
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from stint._core.check import _hits_of
from stint._core.decision import Decision, _invalid
from stint._core.dns import _DNSNames
from stint._core.holders import _Holders
from stint._core.item import _Item, _Waiter
from stint._core.key_prefix import _usage_scope, _with_key_prefix
from stint._core.local import _Local
from stint._core.log import _log
from stint._core.memory import _Memory
from stint._core.node import _Node
from stint._core.outages import _Outages
from stint._core.stats import Stats
from stint._core.url import _target_of

lazy import ssl

_PROBE_SECONDS = 60  # how long the probes go on after the application's last call


class _Cluster:
    """A client's nodes, settings and counts."""

    def __init__(
        self,
        addresses: str | Sequence[str],
        token: str | None,
        timeout: float | None,
        on_error: str | None,
        trace_context: Callable[[dict[str, str]], object] | None,
        instances: int,
        tls: ssl.SSLContext | None,
    ) -> None:
        if on_error not in (None, "allow", "deny", "local"):
            raise ValueError(f'on_error must be "allow", "deny" or "local", got {on_error!r}')
        if not isinstance(instances, int) or instances < 1:
            raise ValueError(f"instances must be an integer of at least 1, got {instances!r}")
        target = _target_of(addresses)
        token = token or target.token
        self.nodes = random.sample([_Node(a) for a in target.addresses], len(target.addresses))  # spreads the load
        self.memory = _Memory() if target.is_memory else None  # replaces the nodes
        self.key_prefix = target.key_prefix
        self.headers = {"Content-Type": "application/json", **({"Stint-Token": token} if token else {})}
        self.timeout = target.timeout if timeout is None else timeout
        self.dns = _DNSNames(self.nodes, self.timeout)
        self.learns_holders = len(self.nodes) > 1 or bool(self.dns.names)
        if self.learns_holders:
            self.headers["Stint-Holders"] = "true"
        self.holders = _Holders(self.dns)
        self.fail_open = on_error != "deny"  # "local" fails open where it knows no limit
        self.has_on_error = on_error is not None  # it then takes precedence over a policy's failure_mode
        self.is_local = on_error == "local"
        self.local = _Local(instances)  # a middleware's limits and fallback use it too
        self.outages = _Outages(self.nodes, self.headers, self.timeout, tls)
        self.waits: set[_Waiter] = set()
        self._listeners: dict[int, str] = {}  # by process
        self._trace_context = trace_context
        self._last_call = 0.0
        self._counts = dict.fromkeys(Stats._fields, 0)
        self._warned: set[str] = set()
        if tls and self.nodes and not any(node.https for node in self.nodes):
            raise ValueError("tls is set, but nothing is encrypted: start the URL with stints://, or each address with https://")

    def item_of(self, check: dict[str, Any]) -> _Item:
        return _Item.of_check(_with_key_prefix(self.key_prefix, check))

    def reset(self) -> None:
        if not self.memory:
            raise RuntimeError("reset() needs a memory:// client: use reset_caller(), or run `stint reset`")
        self.memory.reset()

    def has_reset(self, checks: Sequence[dict[str, Any]], decisions: Sequence[Decision]) -> bool:
        """Applies resets to the local limits too, and reports whether the nodes have applied them."""
        for check in checks:
            self.local.give_back(_with_key_prefix(self.key_prefix, check))
        return all(decision["via"] != "unavailable" for decision in decisions)

    def stop_probes(self) -> None:
        """Lets the probes end, unless an outage is still to be reported."""
        self._last_call = -math.inf

    def order(self, first: _Node | None) -> list[_Node]:
        """Returns the nodes to try, healthy ones first. If all are down, returns none so that calls fail fast."""
        now = self._last_call = time.monotonic()
        nodes = [node for node in self.nodes if node.down_until <= now]
        return sorted(nodes, key=lambda n: (n.failures > 0, n is not first, n.draining_until > now))

    @property
    def listener(self) -> str:
        """Names this client in its turns. It is drawn late, so that a forked or restored process takes no other's wakes."""
        return self._listeners.setdefault(os.getpid(), uuid.uuid4().hex)

    def needs_probe(self, node: _Node) -> bool:
        is_awaited = self.outages.are_pending() or time.monotonic() - self._last_call < _PROBE_SECONDS
        return node.failures > 0 and is_awaited and node in self.nodes

    def trace(self) -> dict[str, str]:
        """Returns the headers of the caller's trace."""
        headers: dict[str, str] = {}
        if not self._trace_context:
            return headers
        self._trace_context(headers)
        return {name: value for name, value in headers.items() if re.fullmatch(r"[ -~]*", value)}

    def undecided(self, error: str, has_timed_out: bool = False) -> Decision:
        decision = Decision(allowed=self.fail_open, via="unavailable", error=error)
        decision._unanswered = "timeout" if has_timed_out else "failure"
        return decision

    def refusal(self, error: ValueError) -> Decision:
        """Returns the decision for an item that a node has rejected. The cause may be user input, so it is not raised."""
        if re.match(r"checks\[\d+\]: (no policy is loaded|several policies are loaded|unknown policy)", str(error)):
            reason = str(error).partition(": ")[2]
            self.warn_once(f"on_error decides the checks: {reason}")  # the operator's mistake, not the caller's
            return self.undecided(reason)
        return _invalid(error)

    def warn_once(self, text: str) -> None:
        if text not in self._warned and len(self._warned) < 100:
            self._warned.add(text)
            _log.warning("stint: %s", text)  # without a configuration, logging prints only the message

    def has_paused(self, decision: Decision) -> bool:
        if decision["error"] and not decision["paused"]:
            _log.warning("cannot pause a key: %s", decision["error"])
        return bool(decision["paused"])

    def complete(self, check: Mapping[str, Any], decision: Decision) -> Decision:
        """Applies on_error="local" to the result of one attempt."""
        if self.is_local and check.get("attributes") is None:
            return self.local.complete(check, decision)
        if self.is_local and decision["via"] == "unavailable":
            self.warn_once('on_error="local" knows no limit for a check by attributes, so it is not enforced')
        return decision

    def finish(self, check: Mapping[str, Any], decision: Decision) -> Decision:
        """Completes and counts the only attempt of a check."""
        return self.count(check, self.complete(check, decision))

    def count(self, check: Mapping[str, Any], decision: Decision) -> Decision:
        """Counts the final decision of a check, and returns it."""
        if not check.get("settle") and not check.get("renew") and check.get("pause_ms") is None:
            self._counts["checks"] += 1
            if decision["via"] == "unavailable":
                self._counts["failed_open" if decision else "failed_closed"] += 1
            elif decision["via"] == "local":
                self._counts["local_allowed" if decision else "local_denied"] += 1
            if decision._unanswered and decision and _hits_of(check) > 0:
                self.outages.add(_usage_scope(self.key_prefix, check), decision._unanswered == "timeout")
        return decision

    def stats(self) -> Stats:
        return Stats(**self._counts)
