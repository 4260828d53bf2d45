"""The counters of local limits."""

import contextlib
import math

lazy import calendar
lazy import datetime
lazy import zoneinfo

lazy from stint._core.share import _Share

_SLOTS = 20  # of a local window: hits count for up to a twentieth longer
_FINE_SLOTS = 1000  # of a window that stands in for a node's
_DAY = 86_400


class _Window:
    """What a key has spent in a sliding window, or its slots, or its distinct values."""

    __slots__ = ("share", "denied_until", "_parts", "_slots")

    def __init__(self, share: _Share, is_fine: bool = False) -> None:
        self._slots = _FINE_SLOTS if is_fine else _SLOTS
        self.share = share  # that of the latest check
        self.denied_until = 0.0  # the retry time of its latest denial
        self._parts: dict[object, tuple[float, int]] = {}  # each with its end and its amount; the first ends first

    def used(self, now: float, own: object = None) -> int:
        """Leaves out the check's own slot or value."""
        self._parts = {name: part for name, part in self._parts.items() if now < part[0]}
        return sum(amount for name, (_, amount) in self._parts.items() if name != own)

    def seconds_until_freed(self, now: float, amount: int) -> float:
        for end, part in self._parts.values():
            amount -= part
            if amount <= 0:
                return min(end - now, 1.0) if self.share.kind == "concurrent" else end - now  # a job may end any moment
        return 0.0

    def spend(self, now: float, amount: int, own: object = None) -> None:
        name = int(now * self._slots / self.share.seconds) if own is None else own
        _, earlier = self._parts.pop(name, (0.0, 0))
        self._parts[name] = (now + self.share.seconds, amount + earlier if own is None else 1)

    def refund(self, now: float, amount: int, own: object = None) -> None:
        if self.share.kind != "window":
            self._parts.pop(own, None)
            return
        for name, (end, part) in reversed(list(self._parts.items())):
            self._parts[name] = (end, max(part - amount, 0))
            amount = max(amount - part, 0)


class _FirstHitWindow(_Window):
    """A window whose hits all end together."""

    __slots__ = ("_start",)

    def spend(self, now: float, amount: int, own: object = None) -> None:
        if not self.used(now):
            self._start = now
        super().spend(self._start, amount)


class _FixedWindow(_Window):
    """A window whose hits end when a node's would. It needs the wall clock."""

    __slots__ = ()

    def spend(self, now: float, amount: int, own: object = None) -> None:
        super().spend(self._end(now) - self.share.seconds, amount)

    def _end(self, now: float) -> float:
        seconds, is_month = self.share.seconds, self.share.counter.startswith("month")
        if not is_month and seconds not in (_DAY, 7 * _DAY):
            return (now // seconds + 1) * seconds
        options = dict(word.split("=", 1) for word in self.share.text.split() if "=" in word)
        zone: datetime.tzinfo = datetime.UTC
        with contextlib.suppress(KeyError):  # it has no zone, or the system lacks that
            zone = zoneinfo.ZoneInfo(options["time_zone"])

        def starts_window(day: datetime.date) -> bool:
            if is_month:
                return day.day == min(int(options.get("renews_on", 1)), calendar.monthrange(day.year, day.month)[1])
            return seconds == _DAY or day.weekday() == calendar.MONDAY

        today = datetime.datetime.fromtimestamp(now, zone).date()
        first = next(filter(starts_window, (today + datetime.timedelta(days) for days in range(1, 32))))
        return datetime.datetime.combine(first, datetime.time(), zone).timestamp()


class _TokenBucket:
    """Has the methods of _Window."""

    __slots__ = ("share", "denied_until", "_missing", "_at")

    def __init__(self, share: _Share) -> None:
        self.share = share
        self.denied_until = 0.0
        self._missing, self._at = 0.0, 0.0

    def used(self, now: float, own: object = None) -> int:
        self._missing, self._at = max(self._missing - (now - self._at) * self.share.rate / self.share.seconds, 0.0), now
        return math.ceil(self._missing)

    def seconds_until_freed(self, now: float, amount: int) -> float:
        used = self.used(now)
        return (self._missing - max(used - amount, 0)) * self.share.seconds / self.share.rate

    def spend(self, now: float, amount: int, own: object = None) -> None:
        self.used(now)
        self._missing = max(self._missing + amount, 0.0)

    def refund(self, now: float, amount: int, own: object = None) -> None:
        self.spend(now, -amount)
