"""Remembers which node holds a key, so that its next check needs no forward. It does no I/O."""

import time
from collections.abc import Mapping
from typing import Any

lazy from stint._core.dns import _DNSNames
lazy from stint._core.item import _Item
lazy from stint._core.node import _Node

_MAX_HOLDERS = 65_536  # of keys
_MIN_PART = 16  # checks on average; for fewer, another request costs this process more than a forward costs the nodes
# Concurrent requests for a policy may always take this many: one for each of three nodes, and one for unknown callers.
_FEW_PARTS = 4
_ROUTED_FIELDS = frozenset(("key", "limits", "hits", "id", "plain_key", "attributes", "policy", "render"))
_OF_ROUTE = ("method", "path")  # the attributes that vary for one caller
# A short-lived program should open no further connections. A holder may have no listed address, hence the pause.
_IDENTIFY_AFTER_CHECKS = 100
_IDENTIFY_PAUSE = 5


class _Holders:
    """A response names the node that sent it, and the holder of each key that is not hot.

    A wrong entry costs one forward, so threads share it without a lock.
    """

    def __init__(self, dns: _DNSNames) -> None:
        self._dns = dns
        self._slots = bytearray(_MAX_HOLDERS)  # the holder's position among the nodes, from 1; keys that share one take turns
        self._unknown = 0  # checks whose holder had no known address, since the nodes were last identified
        self._identify_at = 0.0

    def find(self, items: list[_Item]) -> _Node | None:
        """Returns the healthy node that holds the keys of all items, if there is one."""
        position = 0
        for item in items:
            own = 0 if item.caller is None else self._slots[item.caller % _MAX_HOLDERS]
            if not own or (position and own != position):
                return None
            position = own
        node = self._dns.positions.get(position)
        return node if node and node.is_healthy(time.monotonic()) else None

    def divide(self, items: list[_Item], is_ordered: bool) -> list[list[int]]:
        """Returns the indexes of the items for each request, or nothing.

        If `is_ordered` is set, the checks of a key stay together and in order. Only a node knows the key of a check by
        attributes, so that keeps its batch whole.
        """
        max_parts = max(len(items) // _MIN_PART, 0 if is_ordered else _FEW_PARTS)
        if max_parts < 2 or len(self._dns.positions) < 2:
            return []
        by_holder: dict[int, list[int]] = {}
        for n, item in enumerate(items):
            if item.caller is None or (is_ordered and "key" not in item.fields):
                return []
            by_holder.setdefault(self._slots[item.caller % _MAX_HOLDERS], []).append(n)
        return list(by_holder.values()) if 1 < len(by_holder) <= max_parts else []

    def learn(self, items: list[_Item], names: object) -> None:
        """Takes the field `holders` of a response. It has None for a request that no rule has counted."""
        if not isinstance(names, list) or len(names) != len(items):  # a retry has left some items out
            return
        for item, name in zip(items, names):
            if item.caller is not None and name is not None:
                self._slots[item.caller % _MAX_HOLDERS] = self._position_of(name) if name else 0

    def take_identification(self) -> bool:
        """Reports whether to ask all nodes for their names now. That also finds one that another has replaced."""
        if self._unknown < _IDENTIFY_AFTER_CHECKS or time.monotonic() < self._identify_at:
            return False
        self._unknown = 0
        self._identify_at = time.monotonic() + _IDENTIFY_PAUSE
        return True

    def _position_of(self, name: object) -> int:
        for position, node in self._dns.positions.items():
            if node.name == name:
                return position
        self._unknown += 1
        return 0


def _caller_of(check: Mapping[str, Any]) -> int | None:
    """Returns the hash under which a check's holder is remembered, or None if it must stay with the client's own node.

    A settlement must not overtake its reservation, and a refund or a pause clears what that node has cached.
    """
    hits = check.get("hits", 1)
    if not _ROUTED_FIELDS.issuperset(check) or not isinstance(hits, int) or hits < 0:
        return None
    attributes = check.get("attributes")
    if not isinstance(attributes, dict):
        return hash(check.get("key"))
    return hash((str(check.get("policy")), frozenset(pair for pair in attributes.items() if pair[0] not in _OF_ROUTE)))
