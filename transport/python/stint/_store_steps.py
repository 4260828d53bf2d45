"""The operations of a storage for `limits`, as the checks that they send. It does no I/O.

An operation is a generator: it yields a list of checks, gets their decisions, and returns its result.
"""

import math
import time
import uuid
from collections.abc import Generator
from typing import Any

from stint import Decision
from stint._store_keys import MAX_AMOUNT, Counter

type Steps[T] = Generator[list[dict[str, Any]], list[Decision], T]

# A limit with this count never denies, so its decision has the whole count. A refund of this many hits is a reset.
_MAX_HITS = MAX_AMOUNT + 1
_MAX_WINDOW_SECONDS = 366 * 86400
_FIRST_HIT = "first_hit_window"

# The sliding window counter weighs the count of the previous window, so a count must last for two windows. Windows take
# turns at these counters, which differ by a millisecond in their length. With four, each has expired before its next turn.
_TURNS = 4

_REUSE_SECONDS = 0.01


class LatestWindow:
    """The end of the fixed window that `get` has last read. For headers, the library asks for that next, which saves a call.

    Threads and tasks can share it: one that finds another's key asks a node.
    """

    def __init__(self) -> None:
        self._latest = ("", 0.0, 0.0)

    def keep(self, counter: Counter, end: float) -> None:
        self._latest = (counter.key, end, time.monotonic() + _REUSE_SECONDS)

    def end_of(self, counter: Counter) -> float | None:
        key, end, until = self._latest
        return end if key == counter.key and time.monotonic() < until else None


def incr(counter: Counter, amount: int) -> Steps[int]:
    """Counts in a fixed window, even beyond the limit, and returns the count."""
    if amount > 0:
        [decision] = yield [_check(counter, amount, _fixed(counter, _count(counter)))]
        if decision:
            return _used(counter, decision, _count(counter))
        # A denial spends nothing, but the library counts it. Under an override with another algorithm, that could deny
        # a busy caller forever.
        if _is_block(decision) or _FIRST_HIT not in decision["by"]:
            return counter.amount + 1
        [charge] = yield [{**_check(counter, amount, _fixed(counter, _MAX_HITS)), "charge": True, "record": False}]
        return _used(counter, charge, _MAX_HITS) if charge["limit"] == _MAX_HITS else counter.amount + 1
    [decision] = yield [_check(counter, amount, _fixed(counter, _MAX_HITS))]
    return _used(counter, decision, _MAX_HITS)


def get(counter: Counter, latest: LatestWindow) -> Steps[int]:
    # The own limit goes first, because `stint explain` shows the limit that a node has got.
    [decision] = yield [_check(counter, 0, _fixed(counter, _count(counter)))]
    end = time.time() + _seconds_to_reset(decision)
    is_enough = decision or counter.amount > MAX_AMOUNT  # otherwise the count can be beyond the limit
    used = _unavailable(counter, decision) if is_enough else (yield from incr(counter, 0))
    latest.keep(counter, end)
    return used


def get_expiry(counter: Counter, latest: LatestWindow) -> Steps[float]:
    if (end := latest.end_of(counter)) is not None:
        return end
    [decision] = yield [_check(counter, 0, _fixed(counter, _count(counter)))]
    return time.time() + _seconds_to_reset(decision)


def acquire_entry(counter: Counter, amount: int) -> Steps[bool]:
    """Counts in a moving window, unless that would exceed the limit."""
    limit = _moving(counter)
    if counter.amount < 1:
        [peek] = yield [_check(counter, 0, limit)]
        if peek["limit"] == _count(counter) and amount > counter.amount:  # there is no override
            return (yield from _deny(counter, limit))
    return (yield from _spend(counter, amount, limit))


def get_moving_window(counter: Counter) -> Steps[tuple[float, int]]:
    """Returns the time of the oldest hit, and the count."""
    [decision] = yield [_check(counter, 0, _moving(counter))]
    age = counter.seconds - _seconds_to_reset(decision) if decision["reset_ms"] else 0
    return time.time() - age, _unavailable(counter, decision)


def acquire_sliding_window_entry(counter: Counter, amount: int) -> Steps[bool]:
    """Counts in the current window, unless that and the weighted previous one would exceed the limit."""
    now = time.time()
    limit = _turn(counter, int(now / counter.seconds))
    previous, current = yield from _peek_at_windows(counter, now)
    if _is_up_to_operator(previous, current):
        return (yield from _spend(counter, amount, limit))
    count = _count(counter)
    weighted = math.floor(_used(counter, previous, count) * _rest_of_window(counter, now) / counter.seconds)
    room = min(counter.amount, MAX_AMOUNT) - weighted
    if _used(counter, current, count) + amount > room:
        return (yield from _deny(counter, limit))
    if amount == 0:
        return True
    [decision] = yield [_check(counter, amount, limit)]
    if decision and _used(counter, decision, count) > room:  # another process was faster
        yield [_check(counter, -amount, limit)]
        return False
    return bool(decision)


def get_sliding_window(counter: Counter) -> Steps[tuple[int, float, int, float]]:
    """Returns the count of the previous window and the seconds for which it matters, and the same for the current one."""
    now = time.time()
    previous, current = yield from _peek_at_windows(counter, now)
    used = _unavailable(counter, current)
    if _is_up_to_operator(previous, current):
        return 0, 0.0, used, max(_seconds_to_reset(current) - 0.001, 0.0)  # the library takes a whole window for none
    used_before, rest = _used(counter, previous, _count(counter)), _rest_of_window(counter, now)
    return used_before, rest if used_before else 0.0, used, rest + counter.seconds


def clear(counter: Counter) -> Steps[None]:
    """Resets the counters of all strategies, because a key does not name its own."""
    limits = [_fixed(counter, _count(counter)), _moving(counter)]
    if 2 * counter.seconds < _MAX_WINDOW_SECONDS:
        limits += _turns(counter)
    yield [_check(counter, -_MAX_HITS, *limits)]


def probe() -> Steps[None]:
    yield [{"key": "stint-client-probe-0", "limits": ["1/1s"], "hits": 0}]


def _peek_at_windows(counter: Counter, now: float) -> Steps[tuple[Decision, Decision]]:
    if 2 * counter.seconds >= _MAX_WINDOW_SECONDS:
        raise ValueError("Stint keeps a sliding window counter only for windows below 183 days: use another strategy")
    window = int(now / counter.seconds)
    # From the first peek the node learns all limits of the rule, which `stint reset` and `stint explain` need.
    _, previous, current = yield [
        _check(counter, 0, *_turns(counter)),
        _check(counter, 0, _turn(counter, window - 1)),
        _check(counter, 0, _turn(counter, window)),
    ]
    return previous, current


def _is_up_to_operator(previous: Decision, current: Decision) -> bool:
    """The two peeks send different limits. Under an override they report the same one, and in shadow mode none."""
    return previous["by"] == current["by"] or _is_block(current)


def _spend(counter: Counter, amount: int, limit: str) -> Steps[bool]:
    [decision] = yield [_check(counter, amount, limit)]
    return bool(decision) or (amount == 0 and not _is_block(decision))  # a full limit denies a peek


def _deny(counter: Counter, limit: str) -> Steps[bool]:
    """Asks for more than the whole limit. That spends nothing, and shows the denial to operators."""
    yield [_check(counter, _count(counter) + 1, limit)]
    return False


def _check(counter: Counter, hits: int, *limits: str) -> dict[str, Any]:
    check = {"key": counter.key, "limits": limits, "hits": min(hits, _MAX_HITS)}  # a node rejects more as invalid
    if counter.plain_key:
        check["plain_key"] = counter.plain_key
    if hits != 0:
        # With an id, a retry counts once. The check also goes to the holder, past leases and cached denials.
        check["id"] = uuid.uuid4().hex
    return check


def _used(counter: Counter, decision: Decision, sent_count: int) -> int:
    """Returns the count. Under an override it is one that leaves the override's remaining hits, and may be negative."""
    if not decision["by"]:  # the key is unlimited, the rule is in shadow mode, or --on-full has decided
        return 0 if decision else counter.amount + 1
    if decision["limit"] == sent_count == _MAX_HITS and not decision["remaining"]:
        return max(_MAX_HITS, counter.amount + 1)  # the count stops here, so it would never reach a higher limit
    return (sent_count if decision["limit"] == sent_count else counter.amount) - int(decision["remaining"])


def _unavailable(counter: Counter, peek: Decision) -> int:
    """Returns the count, plus the part of the limit that no counter can hold. The library takes the rest for remaining."""
    excess = counter.amount - MAX_AMOUNT if peek["limit"] == _count(counter) == MAX_AMOUNT else 0
    return _used(counter, peek, _count(counter)) + excess


def _is_block(decision: Decision) -> bool:
    """A node caches no denial for a peek or a check with an id."""
    return bool(decision["via"] == "denied-cache")


def _seconds_to_reset(decision: Decision) -> float:
    return float(decision["reset_ms"]) / 1000


def _rest_of_window(counter: Counter, now: float) -> float:
    return (1 - now / counter.seconds % 1) * counter.seconds


def _count(counter: Counter) -> int:
    """Returns the count that the nodes get, so that operators see the library's limit. They accept no 0."""
    return min(max(counter.amount, 1), MAX_AMOUNT)


def _fixed(counter: Counter, count: int) -> str:
    return f"{count}/{counter.seconds}s {_FIRST_HIT}"


def _moving(counter: Counter) -> str:
    return f"{_count(counter)}/{counter.seconds}s"


def _turn(counter: Counter, window: int) -> str:
    return f"{_count(counter)}/{2000 * counter.seconds + window % _TURNS}ms {_FIRST_HIT}"


def _turns(counter: Counter) -> list[str]:
    return [_turn(counter, window) for window in range(_TURNS)]
