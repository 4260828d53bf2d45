"""Keeps the place of a check in a node's queue. It does no I/O."""

import contextlib
import json
import math
import time
import uuid
from collections.abc import Callable
from typing import Any

from stint._core.batch import _Batch
from stint._core.item import _Item, _encode_json
from stint._core.log import _log
from stint._core.routes import _WAKES

lazy from stint._core.cluster import _Cluster
lazy from stint._core.decision import Decision
lazy from stint._core.node import _Node
lazy from stint._core.response import _Response

_MAX_WAIT_SECONDS = 300  # the longest wait that a node accepts in a turn
_MAX_WAITED_SECONDS = 3600
_TURN_PAUSE = 0.25  # the longest pause between two checks that keep a place
_POLL_SECONDS = 0.25  # how long a node holds a poll for wakes
_TURN_GRACE = 0.05  # a turn may come at the very end, and each waiter ahead takes its own a little late
_LISTEN_SECONDS = 1  # how long a node is polled for wakes after it has last given a place


class _Wait:
    """One check that waits for its turn. It holds no connection.

    The check is repeated with the API's `turn`. So it fails over like any other, and keeps its place at the next node.
    """

    def __init__(self, cluster: _Cluster, item: _Item, seconds: float, wake: Callable[[], None]) -> None:
        self.id: str = item.fields.get("id") or uuid.uuid4().hex  # the checks of one job count once, so they share a place
        self.item = item._replace(wait=self, caller=None)  # at its holder, it would need a poll for wakes at every node
        self._wake = wake
        self._cluster = cluster
        self._arrived = time.monotonic()
        self._deadline = self._arrived + seconds
        self._due: float | None = None  # the predicted turn, while the check has a place
        self._was_queued = False
        self._failures = 0  # attempts in a row that no node has decided
        cluster.waits.add(self)

    def wake(self) -> None:
        self._wake()

    def encode(self) -> bytes:
        """Returns the check for an attempt that starts now."""
        now = time.monotonic()
        turn: dict[str, object] = {
            "id": self.id,
            "wait_ms": math.ceil(min(max(self._deadline - now, 0), _MAX_WAIT_SECONDS) * 1000),
            "waited_ms": int(min(now - self._arrived, _MAX_WAITED_SECONDS) * 1000),
            "listener": self._cluster.listener,
        }
        return b'%s,"turn":%s}' % (self.item.json[:-1], _encode_json(turn).encode())

    def complete(self, decision: Decision) -> Decision:
        """Applies on_error="local" to an attempt, unless `record` will keep the check's place through the failure."""
        now = time.monotonic()
        if decision["via"] == "unavailable" and self._due is not None:
            if now < self._due or (self._failures == 0 and now < self._deadline):
                return decision
        return self._cluster.complete(self.item.fields, decision)

    def record(self, decision: Decision) -> float | None:
        """Returns the seconds until the next attempt, or None if the decision is final."""
        now = time.monotonic()
        pause: float = (decision["retry_ms"] or 1000) / 1000
        self._failures = self._failures + 1 if decision["via"] == "unavailable" else 0
        if decision.pop("queued", False) and decision._node:
            if not self._was_queued:
                self._deadline += _TURN_GRACE
            self._due, self._was_queued = now + pause, True
            decision._node.listened_until = now + _LISTEN_SECONDS
            return min(pause, _TURN_PAUSE)
        if not self._failures:
            self._due = None
        elif self._due is not None and self._failures == 1 and now < self._deadline:
            return 0.0  # if its node was also the holder, the attempt has ended during the failover
        elif self._due is not None and now < self._due:
            return min(self._due - now, _TURN_PAUSE)  # if on_error applied earlier, it would release all waiters at once
        if self._was_queued:
            decision["waited_ms"] = math.ceil((now - self._arrived) * 1000)
        if decision or decision["never"] or now + pause > self._deadline:
            return None
        if decision["via"] == "local":
            return min(pause, _TURN_PAUSE)  # a node may allow it sooner
        return pause - _MAX_WAIT_SECONDS + 1 if pause > _MAX_WAIT_SECONDS else pause  # it can then get a place

    def end(self) -> _Item | None:
        """Returns the peek that gives up the check's place, if it has one. Otherwise the place lasts a second."""
        self._cluster.waits.discard(self)
        if self._due is None:
            return None
        kept = ("key", "limits", "attributes", "policy")
        fields: dict[str, Any] = {name: value for name, value in self.item.fields.items() if name in kept}
        self._deadline, self.item = 0.0, _Item.of({**fields, "hits": 0})._replace(wait=self)
        return self.item


class _Poll(_Batch):
    """A long poll for the waiters whose turn has come early, as when a slot is released.

    A wake is only a hint, so a failure says nothing about the node.
    """

    def __init__(self, cluster: _Cluster) -> None:
        super().__init__(cluster, _WAKES, [])
        self.time_left += _POLL_SECONDS
        self._next_at = time.monotonic() + _POLL_SECONDS  # a node that fails or shuts down responds at once

    def encode(self, seconds: float) -> bytes:
        return _encode_json({"listener": self.cluster.listener}).encode()

    def record_response(self, node: _Node, response: _Response) -> None:
        with contextlib.suppress(ValueError, TypeError, KeyError):
            if woken := set(json.loads(response.body)["woken"]):
                self._next_at = 0.0
                for wait in list(self.cluster.waits):
                    if wait.id in woken:
                        wait.wake()

    def record_failure(self, node: _Node, error: Exception) -> None:
        _log.debug("%s failed a poll for wakes: %s", node.address, error)

    def pause(self) -> float:
        """Returns the seconds until the next poll."""
        return max(self._next_at - time.monotonic(), 0)
