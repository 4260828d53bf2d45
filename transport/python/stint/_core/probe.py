"""The call that finds out when a failed node responds again. It does no I/O."""

from __future__ import annotations

import contextlib
import time
from typing import TYPE_CHECKING

from stint._core.batch import _Batch
from stint._core.item import _Item
from stint._core.routes import _CHECK

if TYPE_CHECKING:
    from stint._core.cluster import _Cluster
    from stint._core.node import _Node
    from stint._core.response import _Response

_PROBE_PAUSE = 0.25  # seconds between two probes of a node that has failed


class _Probe(_Batch):
    """A peek that asks whether a node responds."""

    def __init__(self, cluster: _Cluster) -> None:
        super().__init__(cluster, _CHECK, [_Item.of({"key": "stint-client-probe-0", "limits": ["1/1s"], "hits": 0})])

    def record_response(self, node: _Node, response: _Response) -> None:
        with contextlib.suppress(ValueError):
            response.answers(_CHECK, 1)
        node.recover()

    def record_failure(self, node: _Node, error: Exception) -> None:
        if node.failures:  # otherwise it has answered a caller meanwhile
            node.down_until = time.monotonic() + self.cluster.timeout + _PROBE_PAUSE + 2
