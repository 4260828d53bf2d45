"""Stands in for the nodes of a client with the URL memory://."""

import re
import time
from collections.abc import Mapping
from typing import Any, NoReturn

from stint._core.check import _MAX_KEY_BYTES
from stint._core.decision import Decision
from stint._core.local import _Local
from stint._core.log import _log

lazy from stint._core.item import _Item

_SLOT_POLL_MS = 10  # how often a waiter looks for a free slot, because nothing wakes it
_CHECK_FIELDS = (
    "key", "limits", "hits", "value", "id", "charge", "reserve", "settle", "renew", "receipt", "tenant", "weight", "headroom",
    "turn", "record", "rule", "plain_key", "pause_ms", "policy", "attributes", "render",
)


def _is_time_zone(name: str) -> bool:
    import zoneinfo  # it is slow to import, and rarely needed

    try:
        zoneinfo.ZoneInfo(name)
    except (KeyError, ValueError, OSError):
        return False
    return True


class _OnWallClock(_Local):
    """Every library that fakes time moves the wall clock, and not all move the monotonic one."""

    def _now(self) -> float:
        return time.time()


class _Memory:
    """Threads can share it."""

    _has_warned = False  # a test suite may have a client for each test

    def __init__(self) -> None:
        if not _Memory._has_warned:
            _log.warning("stint: memory:// counts only in this process: use it for tests and local development")
        _Memory._has_warned = True
        self.reset()

    def reset(self) -> None:
        self._local = _OnWallClock(1, is_like_node=True)

    def refuse(self, feature: str) -> NoReturn:
        raise NotImplementedError(f"memory:// cannot apply {feature}: start a node with `stint serve`, and use its URL")

    def decide_all(self, items: list[_Item]) -> list[Decision]:
        """Raises ValueError before it spends anything."""
        for item in items:
            self._validate(item.fields)
        decisions = [Decision(self._decide(item.fields), via="holder") for item in items]
        for item, decision in zip(items, decisions):
            if item.wait and not decision and "concurrent" in decision["by"]:
                decision["retry_ms"] = _SLOT_POLL_MS
        return decisions

    def _validate(self, check: Mapping[str, Any]) -> None:
        if check.get("attributes") is not None:
            self.refuse("a policy")
        if check.get("tenant"):
            self.refuse("fair share")
        if "lockout=" in str(check.get("limits")):
            self.refuse("a lockout")
        for name in check:
            if name not in _CHECK_FIELDS:
                raise ValueError(f'unknown field "{name}"; a check has {", ".join(_CHECK_FIELDS)}')
        if not check.get("key") or len(check["key"].encode(errors="replace")) > _MAX_KEY_BYTES:
            raise ValueError(f"a key must have 1 to {_MAX_KEY_BYTES} bytes")
        if check.get("pause_ms") is None:
            self._local.validate(check)
        for zone in re.findall(r"time_zone=([\w/+-]+)", str(check.get("limits"))):
            if not _is_time_zone(zone) and _is_time_zone("US/Eastern"):  # some systems lack the older names, or all
                raise ValueError(f"unknown time zone {zone!r}: use a name such as Europe/Berlin")

    def _decide(self, check: Mapping[str, Any]) -> Decision:
        undecided = Decision(allowed=False, via="unavailable")
        decision = self._local.complete(check, undecided)
        if decision is not undecided:
            return decision
        if check.get("renew"):  # a reset has taken its slot
            return Decision(allowed=False, never=True)
        if check.get("pause_ms") is not None:
            pause = self._local.known_denial(check)
            return Decision(allowed=True) if pause is None else pause
        state = self._local.replace({"key": check["key"], "limits": check["limits"], "hits": 0}, undecided)
        return Decision(state, allowed=True, retry_ms=0, settled=bool(check.get("settle")))
