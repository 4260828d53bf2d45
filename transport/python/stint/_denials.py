"""The denial cache of the asyncio client. A caller that keeps retrying causes no requests."""

import contextlib
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from stint import Decision
from stint._core.check import _is_refund
from stint._core.item import _Item
from stint._keys import counted_key

_MAX_SECONDS = 1.0  # bounds how late the client notices a raised limit, or a refund through another client
_MAX_KEYS = 4096


class _Denial(NamedTuple):
    limits: Sequence[str]
    hits: int  # it also applies to checks of more hits
    received: float
    until: float
    decision: Decision


class DenialCache:
    """Has the latest denial of each key, for checks that have only a key, limits and hits."""

    def __init__(self) -> None:
        # It changes when a refund starts and when it ends. A denial that was in flight meanwhile may be out of date.
        self.version = 0
        self._denials: dict[str, _Denial] = {}

    def find(self, check: Mapping[str, Any]) -> Decision | None:
        denial = self._denials.get(counted_key(check.get("key", ""))) if self._denials else None
        if denial is None or not _is_plain(check) or check["limits"] != denial.limits or check["hits"] < denial.hits:
            return None
        now = time.monotonic()
        if now >= denial.until:
            return None
        passed = int((now - denial.received) * 1000)
        times = {name: max(denial.decision[name] - passed, 0) for name in ("reset_ms", "retry_ms")}
        return Decision(denial.decision, via="denied-cache", **times)

    def store(self, check: Mapping[str, Any], decision: Decision, version: int, asked: float) -> None:
        """`version` and `asked` are from before the check was sent."""
        if decision or not decision["by"] or version != self.version or not _is_plain(check):
            return
        seconds = _MAX_SECONDS if decision["never"] else min((decision["retry_ms"] - 1) / 1000, _MAX_SECONDS)
        key = counted_key(check["key"])
        if self._denials.pop(key, None) is None and len(self._denials) >= _MAX_KEYS:
            del self._denials[next(iter(self._denials))]
        denial = _Denial(check["limits"], check["hits"], time.monotonic(), asked + seconds, Decision(decision))
        self._denials[key] = denial

    @contextlib.contextmanager
    def refunds(self, items: Sequence[_Item]) -> Iterator[None]:
        """Drops the denials of the keys that the items may refund or pause, before and after they are sent."""
        keys = [counted_key(item.fields.get("key", "")) for item in items if _changes_denials(item.fields)]
        self._drop(keys)
        try:
            yield
        finally:
            self._drop(keys)

    def _drop(self, keys: list[str]) -> None:
        for key in keys:
            self.version += 1
            self._denials.pop(key, None)


def _changes_denials(check: Mapping[str, Any]) -> bool:
    return _is_refund(check) or bool(check.get("settle") or check.get("pause_ms"))


def _is_plain(check: Mapping[str, Any]) -> bool:
    return check.keys() == {"key", "limits", "hits"} and isinstance(check["hits"], int) and check["hits"] > 0
