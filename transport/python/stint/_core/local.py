"""Decides checks in this process, for on_error="local" and for memory://."""

import contextlib
import hashlib
import math
import os
import threading
import time
from collections import OrderedDict
from collections.abc import Mapping
from typing import Any

from stint._core.check import _MAX_HITS, _MAX_PAUSE_SECONDS, _hits_of, _is_refund
from stint._core.counters import _FirstHitWindow, _FixedWindow, _TokenBucket, _Window
from stint._core.decision import Decision, _invalid
from stint._core.share import _shares_of
from stint._keys import counted_key

lazy from stint._core.share import _Share

_MAX_LOCAL = 20_000  # counters of on_error="local"; it remembers as many denials, and as many jobs
_EVICTION_SAMPLE = 16
_REPEAT_SECONDS = 60  # how long checks with the same id count once


class _Local:
    """Decides the checks that no node has decided. It counts only those, and reports them to no node.

    Threads can share it. It keeps digests, so its memory does not depend on the length of a key.
    """

    def __init__(self, instances: int, is_like_node: bool = False) -> None:
        self._instances = instances
        self._is_like_node = is_like_node  # otherwise windows are coarser, and all of them slide
        self._counters: OrderedDict[bytes, _Window | _TokenBucket] = OrderedDict()  # the least recently used first
        self._denials: OrderedDict[bytes, tuple[float, int, str]] = OrderedDict()  # the nodes': its end, hits and limit
        self._jobs: OrderedDict[bytes, tuple[float, int]] = OrderedDict()  # when it was allowed, and its hits
        self._locks: dict[int, threading.Lock] = {}

    def _now(self) -> float:
        return time.monotonic()

    @property
    def _lock(self) -> threading.Lock:
        """A forked process must not wait for a lock that a thread of its parent held."""
        return self._locks.get(os.getpid()) or self._locks.setdefault(os.getpid(), threading.Lock())

    def complete(self, check: Mapping[str, Any], decision: Decision) -> Decision:
        """Learns from a node's decision on a check by key, or replaces the failure mode's."""
        is_undecided = decision["via"] == "unavailable"
        if check.get("pause_ms") is not None:
            self._pause(check)
        elif check.get("settle") or _is_refund(check):
            # The job may have begun here, or at a node. So the decision stays, and its caller may retry it.
            with self._lock, contextlib.suppress(ValueError):
                self._give_back(check, is_undecided)
        elif check.get("renew"):
            with self._lock, contextlib.suppress(ValueError):
                if self._renew(check):
                    return Decision(allowed=True, via="local")
        elif is_undecided:
            return self.replace(check, decision)
        elif (decision or decision["by"]) and not check.get("charge") and not decision["repeat"]:
            self.learn(check, decision)
        return decision

    def give_back(self, refund: Mapping[str, Any]) -> None:
        """Applies a refund or a reset to this process's counters."""
        with self._lock:
            self._give_back(refund, is_undecided=True)

    def learn(self, check: Mapping[str, Any], decision: Decision) -> None:
        """Keeps a node's denial until its retry time, so that an outage frees nobody."""
        if decision["never"] or (decision and not self._denials):
            return
        now, hits = self._now(), max(_hits_of(check), 1)
        denial = (now + decision["retry_ms"] / 1000, hits, decision["by"])
        of_key, of_check = _digest(check["key"]), _digest_of_check(check)
        with self._lock:
            if decision["paused"]:
                self._remember(of_key, (denial[0], 0, decision["by"]))
                return
            self._denials.pop(of_key, None)  # its pause has ended, perhaps by a reset
            until, denied_hits, _ = self._denials.get(of_check, (0.0, 0, ""))
            if not decision and (hits <= denied_hits or now >= until):
                self._remember(of_check, denial)
            elif decision and (hits >= denied_hits or now >= until):
                self._denials.pop(of_check, None)

    def known_denial(self, check: Mapping[str, Any]) -> Decision | None:
        now, none = self._now(), (0.0, 0, "")
        pause, denial = self._denials.get(_digest(check.get("key")), none), self._denials.get(_digest_of_check(check), none)
        until, _, by = pause if max(_hits_of(check), 1) < denial[1] else max(pause, denial)
        if now >= until or check.get("charge"):
            return None
        left = math.ceil((until - now) * 1000)
        return Decision(allowed=False, via="local", by=by, reset_ms=left, retry_ms=left, paused=now < pause[0])

    def replace(self, check: Mapping[str, Any], undecided: Decision) -> Decision:
        """Decides a check that spends or peeks."""
        try:
            with self._lock:
                decision = self.known_denial(check)
                if decision is None:
                    decision = self._decide(check, self._now())
        except ValueError as error:
            return _invalid(error)
        decision["error"] = undecided["error"]
        decision._unanswered = undecided._unanswered
        return decision

    def _pause(self, check: Mapping[str, Any]) -> None:
        if isinstance(check["pause_ms"], int) and 0 < check["pause_ms"] <= _MAX_PAUSE_SECONDS * 1000:
            name, pause = _digest(check.get("key")), (self._now() + check["pause_ms"] / 1000, 0, "pause")
            with self._lock:
                self._remember(name, max(pause, self._denials.get(name, pause)))

    def _remember(self, name: bytes, denial: tuple[float, int, str]) -> None:
        self._denials.pop(name, None)
        self._denials[name] = denial
        if len(self._denials) > _MAX_LOCAL:  # of the two oldest, the one that lasts longer stays
            first, second = self._denials.popitem(last=False), self._denials.popitem(last=False)
            kept = first if first[1] > second[1] else second
            self._denials[kept[0]] = kept[1]

    def _shares(self, check: Mapping[str, Any]) -> list[_Share]:
        """Raises ValueError for what would make a local decision wrong."""
        limits = check.get("limits")
        if not check.get("key") or not limits or not isinstance(limits, (list, tuple)):
            raise ValueError("a check needs a key and limits")
        if not isinstance(check.get("hits") or 0, int):
            raise ValueError(f"hits must be a number, got {check['hits']!r}")
        return _shares_of(limits, self._instances)

    def validate(self, check: Mapping[str, Any]) -> list[_Share]:
        """Like _shares, but a check that spends must also name its slot or its distinct value."""
        shares = self._shares(check)
        spends = (_hits_of(check) > 0 or check.get("reserve")) and not check.get("settle") and not check.get("renew")
        for share in shares:
            if spends and share.kind == "concurrent" and not (check.get("reserve") and check.get("id")):
                raise ValueError(f"{share.text} is a concurrency limit: use acquire")
            if spends and share.kind == "distinct" and not check.get("value"):
                raise ValueError(f"{share.text} counts distinct values: set value")
        return shares

    def _decide(self, check: Mapping[str, Any], now: float) -> Decision:
        shares, hits = self.validate(check), _hits_of(check)
        spends = hits > 0 or bool(check.get("reserve"))
        counters = [self._counter(check, share) for share in shares]
        job = _digest(check["key"], check["id"]) if check.get("id") else b""
        is_repeat = job in self._jobs and now < self._jobs[job][0] + _REPEAT_SECONDS
        denials = {counter: denial for counter in counters if (denial := _denial_by(counter, check, now)) is not None}
        if denials and not is_repeat and not check.get("charge"):
            for counter, denial in denials.items():
                counter.denied_until = max(counter.denied_until, now + denial["retry_ms"] / 1000)
            return max(denials.values(), key=lambda denial: (denial["never"], denial["retry_ms"]))
        if spends and not is_repeat:
            self._spend(check, counters, now)
            if job:
                self._jobs[job] = (now, hits)
                self._jobs.move_to_end(job)
                if len(self._jobs) > _MAX_LOCAL:
                    self._jobs.popitem(last=False)
        tightest = min(counters, key=lambda counter: max(counter.share.size - counter.used(now), 0))
        return Decision(_state_of(tightest, now), allowed=True, repeat=is_repeat)

    def _counter(self, check: Mapping[str, Any], share: _Share) -> _Window | _TokenBucket:
        """Returns a new one without storing it, because a denial must not take memory."""
        counter = self._counters.get(_digest(check["key"], share.counter))
        if counter is None and self._is_like_node and "first_hit_window" in share.text:
            return _FirstHitWindow(share)
        if counter is None and self._is_like_node and "fixed_window" in share.text:
            return _FixedWindow(share)
        if counter is None:
            return _TokenBucket(share) if share.kind == "token_bucket" else _Window(share, is_fine=self._is_like_node)
        counter.share = share
        return counter

    def _spend(self, check: Mapping[str, Any], counters: list[_Window | _TokenBucket], now: float) -> None:
        for counter in counters:
            counter.spend(now, _hits_of(check) if counter.share.counts_hits else 1, _own_part(counter.share, check))
            name = _digest(check["key"], counter.share.counter)
            self._counters[name] = counter
            self._counters.move_to_end(name)
        while len(self._counters) > _MAX_LOCAL:
            self._evict(now)

    def _evict(self, now: float) -> None:
        """Drops an old counter, if possible one whose key is not waiting out a denial.

        A counter that is merely used up gets no protection, because with a share of 1 a flood of keys leaves only those.
        """
        for _ in range(_EVICTION_SAMPLE):
            name, oldest = self._counters.popitem(last=False)
            if now >= oldest.denied_until:
                return
            self._counters[name] = oldest
        self._counters.popitem(last=False)

    def _renew(self, check: Mapping[str, Any]) -> bool:
        """Extends the slots of a job, and reports whether it has begun here."""
        if _digest(check["key"], check.get("id")) not in self._jobs:
            return False
        slots = [self._counter(check, share) for share in self._shares(check) if share.kind == "concurrent"]
        self._spend(check, slots, self._now())
        self._jobs.move_to_end(_digest(check["key"], check.get("id")))
        return True

    def _give_back(self, check: Mapping[str, Any], is_undecided: bool) -> None:
        now, hits, shares = self._now(), check.get("hits"), self._shares(check)
        if not check.get("settle") or any(share.kind == "concurrent" for share in shares):
            self._denials.pop(_digest_of_check(check), None)
        job = self._jobs.pop(_digest(check["key"], check.get("id")), None) if check.get("settle") else None
        for counter in (self._counter(check, share) for share in shares):
            share = counter.share
            if job and share.kind == "concurrent":
                counter.refund(now, 1, _own_part(share, check))
            elif job and share.counts_hits and hits is not None and hits > job[1]:
                counter.spend(now, hits - job[1])
            elif job and share.counts_hits and hits is not None and now < job[0] + share.seconds:
                counter.refund(now, job[1] - hits)
            elif is_undecided and _is_refund(check):
                is_reset = hits == -_MAX_HITS
                counter.refund(now, -check["hits"] if share.counts_hits or is_reset else 1, _own_part(share, check))


def _digest(key: object, *parts: object) -> bytes:
    return hashlib.blake2b(ascii((counted_key(key), parts)).encode(), digest_size=16).digest()


def _digest_of_check(check: Mapping[str, Any]) -> bytes:
    """Identifies the checks that a denial applies to."""
    limits = check.get("limits")
    with contextlib.suppress(TypeError, ValueError):  # a newer node may take a limit that this client cannot read
        limits = sorted((share.counter, share.rate, share.size) for share in _shares_of(limits or (), 1))
    return _digest(check.get("key"), limits, check.get("value"), check.get("tenant"))


def _own_part(share: _Share, check: Mapping[str, Any]) -> bytes | None:
    """Names the slot or the distinct value of a check."""
    field = {"concurrent": "id", "distinct": "value"}.get(share.kind)
    return _digest(check.get(field)) if field else None


def _state_of(counter: _Window | _TokenBucket, now: float) -> Decision:
    used, share = counter.used(now), counter.share
    reset = counter.seconds_until_freed(now, max(used - share.size, 0) + 1) if used else 0.0
    state = {"limit": share.size, "remaining": max(share.size - used, 0), "reset_ms": math.ceil(reset * 1000)}
    return Decision(state, allowed=False, via="local", by=share.text)


def _denial_by(counter: _Window | _TokenBucket, check: Mapping[str, Any], now: float) -> Decision | None:
    share = counter.share
    cost = max(_hits_of(check), 1) if share.counts_hits else 1
    excess = counter.used(now, _own_part(share, check)) + cost - share.size
    if excess <= 0:
        return None
    if cost > share.whole_size:
        return Decision(_state_of(counter, now), never=True)
    seconds = counter.seconds_until_freed(now, excess) if cost <= share.size else 1.0  # only a node can allow it
    return Decision(_state_of(counter, now), retry_ms=max(math.ceil(seconds * 1000), 1))
