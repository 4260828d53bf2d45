"""A job between its reservation and its settlement."""

import contextlib
import re
import threading
import time
from collections.abc import Sequence
from typing import Any, Protocol, SupportsFloat

from stint._core.check import _MAX_HITS, _whole
from stint._core.log import _log
from stint._core.share import _whole_ms

lazy from stint._core.decision import Decision

_SETTLE_SECONDS = 60  # how long a failed settlement is retried
_MAX_SETTLING = 100  # settlements that are retried at once


class _JobClient(Protocol):
    def _decide(self, check: dict[str, Any]) -> Decision:
        """Sends a check."""

    def _settle(self, check: dict[str, Any]) -> Decision:
        """Sends a settlement, and retries it in the background."""


class Job(contextlib.AbstractContextManager["Job"]):
    """A running job, returned by Client.acquire. End it by leaving its `with` block or calling settle()."""

    def __init__(self, client: _JobClient, check: dict[str, Any], decision: Decision) -> None:
        self.decision = decision
        self.cost: SupportsFloat | None = None  # the actual cost in hits; None charges the reserved amount
        self.lost = False  # if true, the slot has expired and another job may hold it: stop the work
        self._client = client
        self._check = check
        self._ended = threading.Event()
        if slot := _Slot.of(check["limits"], decision):
            threading.Thread(target=self._renew, args=(slot,), daemon=True).start()

    def settle(self, cost: SupportsFloat | None = None) -> Decision:
        """Reports the actual cost and releases the slot. If no node responds, retries for a minute."""
        self._ended.set()
        return self._client._settle({**self._check, "hits": _cost(self.cost if cost is None else cost)})

    def _renew(self, slot: _Slot) -> None:
        while not self.lost and not self._ended.wait(slot.renewal_interval):
            sent = time.monotonic()
            self.lost = not slot.record_renewal(sent, self._client._decide({**self._check, "renew": True}))

    def __exit__(self, *_: object) -> None:
        self.settle()


def _cost(cost: object) -> int | None:
    """Returns the hits of a settlement. An invalid one would leave the job's slot taken."""
    hits = _whole(cost)
    if isinstance(hits, int) and hits >= 0:
        return min(hits, _MAX_HITS)
    if cost is not None:
        _log.warning("a job's cost must be a number of at least 0, got %r: charging the reserved hits", cost)
    return None


class _Slot:
    """The expiry of a job's concurrency slot."""

    def __init__(self, lifetime: float) -> None:
        self.lifetime = lifetime
        self.renewal_interval = self.lifetime / 3
        self.expires = time.monotonic() + self.lifetime

    @staticmethod
    def of(limits: Sequence[str], decision: Decision) -> _Slot | None:
        """Returns None if the job holds no slot."""
        lifetimes = [_whole_ms(text) / 1000 for text in re.findall(r"concurrent\s+max=(\S+)", "\n".join(limits))]
        is_held = lifetimes and all(lifetimes) and decision["via"] not in ("unavailable", "full")
        return _Slot(min(lifetimes)) if is_held else None

    def record_renewal(self, sent: float, decision: Decision) -> bool:
        """Returns whether the job still holds the slot."""
        if decision and decision["via"] != "unavailable":
            self.expires = sent + self.lifetime
        return not decision["never"] and time.monotonic() < self.expires
