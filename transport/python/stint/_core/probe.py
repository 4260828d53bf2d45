"""The peeks that a client sends for its own sake. They do no I/O."""

import contextlib
import time
from collections.abc import Callable, Sequence
from typing import Any

from stint._core.batch import _Batch
from stint._core.item import _Item
from stint._core.log import _log
from stint._core.routes import _BEGIN, _CHECK

lazy from stint._core.cluster import _Cluster
lazy from stint._core.node import _Node
lazy from stint._core.response import _Response
lazy from stint._core.routes import _Route

_PROBE_PAUSE = 0.25  # seconds between two probes of a node that has failed
_ANY_CHECK = {"key": "stint-client-probe-0", "limits": ("1/1s",)}


class _Peek(_Batch):
    """Peeks for one node that nobody waits for, at the counters of checks or requests. The response has the node's name."""

    def __init__(self, cluster: _Cluster, route: _Route = _CHECK, of: Sequence[dict[str, Any]] = (_ANY_CHECK,)) -> None:
        super().__init__(cluster, route, [_as_peek(route, fields) for fields in of])
        self.headers = cluster.headers  # without the ID of a call, so that no node remembers it

    def record_response(self, node: _Node, response: _Response) -> None:
        with contextlib.suppress(ValueError):
            node.name = response.answers(self.route, len(self.items)).node

    def record_failure(self, node: _Node, error: Exception) -> None:
        _log.debug("%s failed a peek: %s", node.address, error)


class _Probe(_Peek):
    """Asks whether a node that has failed responds again."""

    def record_response(self, node: _Node, response: _Response) -> None:
        super().record_response(node, response)
        node.recover()

    def record_failure(self, node: _Node, error: Exception) -> None:
        if node.failures:  # otherwise it has answered a caller meanwhile
            node.down_until = time.monotonic() + self.cluster.timeout + _PROBE_PAUSE + 2


def _as_peek(route: _Route, fields: dict[str, Any]) -> _Item:
    if route is _BEGIN:
        return _Item.of({**fields, "peek": True})
    return _Item.of({name: value for name, value in fields.items() if name not in ("id", "plain_key")} | {"hits": 0})


def _late_handler(batch: _Batch, node: _Node, start_peek: Callable[[_Peek, _Node], None]) -> Callable[[], None] | None:
    """Returns what to do if an attempt at a node is late."""
    if node is not batch.holder and not node.has_name:
        return None

    def on_late() -> None:
        batch.doubt_addresses()
        if node is batch.holder:
            _prompt_failover(batch, start_peek)

    return on_late


def _prompt_failover(batch: _Batch, start_peek: Callable[[_Peek, _Node], None]) -> None:
    """Peeks at the keys of a batch through another node, because their holder is late.

    Only a forward shows the cluster that a holder hangs, and a failover that began with the retry would end too late.
    Each partition fails over by itself, so no other keys will do.
    """
    others = [node for node in batch.cluster.order(None) if node is not batch.holder]
    peeks = [item.fields for item in batch.items if "peek" not in item.fields]  # a node decides a middleware's first request
    if others and peeks:
        start_peek(_Peek(batch.cluster, batch.route, peeks), others[0])
