"""Follows the addresses of each listed DNS name."""

import contextlib
import math
import os
import random
import socket
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from typing import Any

from stint._core.node import _Node
from stint._core.timers import _LATE_SHARE, _TICKS

_MAX_NODES = 255  # a position must fit into a byte
_SILENT_LOOKUPS = 4  # of one name that run at once. That takes over five timeouts, in which a slow resolver responds.
_LOOKUP_PAUSE = 5
_URGENT_LOOKUP_PAUSE = 1  # while a node fails, because its replacement may have another address
_STALE_SECONDS = 2 * _LOOKUP_PAUSE  # without a lookup, which means that the client was idle or the process frozen
_GRACE_SHARE = 0.1  # of the timeout
_MAX_GRACE_SECONDS = 0.25
_SHORTEST_PAUSE = 0.001


class _Name:
    """A listed name and its lookups."""

    def __init__(self, listed: _Node) -> None:
        self.listed = listed
        self.nodes = [listed]  # those that stand for it
        self.started = -math.inf  # when the latest lookup began, by the wall clock, which goes on in a suspended machine
        self.lookups: list[threading.Thread] = []  # some may have ended
        self.resolved = -math.inf  # when the lookup of its addresses began, by the monotonic clock: an older one is ignored
        self.is_slow = False  # it has had a grace period, and no lookup since has been quick enough for one
        self.is_silent = False  # a call has waited in vain for all its lookups, and none has ended since

    def running(self) -> list[threading.Thread]:
        return [lookup for lookup in self.lookups if lookup.is_alive()]  # none is in the child of a fork

    def age(self) -> float:
        return abs(time.time() - self.started)


class _DNSNames:
    """A client connects to the addresses that it last resolved. A lookup that fails changes nothing.

    A name with several addresses stands for a node at each. One with a single address in each family stays one node.
    Calls start the lookups. Those run in threads, because getaddrinfo has no timeout.
    After an idle time, the addresses may be out of date. So that lookup gets a grace period, in which calls wait for it.
    """

    def __init__(self, nodes: list[_Node], timeout: float) -> None:
        self.names = {node: _Name(node) for node in nodes if node.has_name}
        # The nodes by position, from 1. Threads read it, so it is replaced and never changed.
        self.positions: dict[int, _Node] = dict(enumerate(nodes[:_MAX_NODES], 1))
        self.version = 0  # rises when an address changes
        self._timeout = timeout
        self._grace = min(timeout * _GRACE_SHARE, _MAX_GRACE_SECONDS)
        self._grace_ends = -math.inf
        self._nodes = nodes  # the client's list, which a lookup changes in place
        self._listed = list(nodes)
        self._locks: dict[int, threading.Lock] = {}

    @property
    def _lock(self) -> threading.Lock:
        """A forked process must not wait for a lock that a thread of its parent held."""
        return self._locks.setdefault(os.getpid(), threading.Lock())

    def refresh(self) -> None:
        """Starts the lookups that are due."""
        for name in self.names.values():
            pause = _URGENT_LOOKUP_PAUSE if any(node.failures for node in self._nodes) else _LOOKUP_PAUSE
            if name.age() > pause:
                self._start(name, unless_since=time.time() - pause)

    def look_up(self, unless_since: float) -> None:
        """Starts a lookup of each name that has had none since then, or whose lookup is late."""
        for name in self.names.values():
            self._start(name, unless_since)

    def is_running(self) -> bool:
        """Reports whether a lookup runs that is worth waiting for."""
        return any(name.running() and not name.is_silent for name in self.names.values())

    def grace_left(self) -> float:
        """Returns the seconds for which a call may still wait before its first attempt."""
        return max(self._grace_ends - time.monotonic(), 0)

    def note_silence(self) -> None:
        """Lets later calls fail at once. One slow lookup is no reason for that, because a second may be quick."""
        for name in self.names.values():
            name.is_silent = len(name.running()) >= _SILENT_LOOKUPS

    def pauses(self, seconds: float) -> Iterator[float]:
        """Divides a wait into growing pauses. A stall of the process then uses up only one of them."""
        waited = 0.0
        while waited < seconds:
            pause = min(max(waited / 4, _SHORTEST_PAUSE), self._timeout / _TICKS)
            waited += pause
            yield pause

    def _start(self, name: _Name, unless_since: float) -> None:
        with self._lock:
            name.lookups = name.running()
            if name.lookups:  # a resolver waits for seconds after a lost reply, so others follow at doubling intervals
                is_due = name.age() >= self._timeout * _LATE_SHARE * 2 ** (len(name.lookups) - 1)
            else:
                is_due = not unless_since <= name.started <= time.time()
            if not is_due:
                return
            if name.nodes[0].ips and not name.is_slow and name.age() > _STALE_SECONDS:
                self._grace_ends, name.is_slow = time.monotonic() + self._grace, True
            if not name.lookups:
                name.is_silent = False
            name.started = time.time()
            lookup = threading.Thread(target=self._resolve, args=(name,), name="stint-dns", daemon=True)
            with contextlib.suppress(RuntimeError):  # the interpreter is shutting down
                lookup.start()
                name.lookups.append(lookup)
                return
        self._resolve(name)

    def _resolve(self, name: _Name) -> None:
        began = time.monotonic()
        result: Sequence[tuple[Any, ...]] = ()
        try:
            result = _getaddrinfo(name.listed.host, name.listed.port, 0, socket.SOCK_STREAM)
        except Exception as error:  # tools that block the network raise errors of their own
            if not name.nodes[0].ips:
                name.listed.fail(error)
        with self._lock:
            name.is_silent = False
            if time.monotonic() < began + self._grace:
                name.is_slow = False
            if result and began >= name.resolved:
                name.resolved = began
                if self._update(name, *_spread(result)):
                    self._replace_nodes()
                    self.version += 1

    def _update(self, name: _Name, ips: list[str], has_several: bool) -> bool:
        """Returns whether an address has changed. The nodes that stay keep their order."""
        listed, before = name.listed, name.nodes
        if {ip for node in before for ip in node.ips} == set(ips):
            return False
        if before == [listed] and not has_several:
            listed.ips = tuple(ips)
            listed.recover()  # its failures were those of other addresses
            return True
        kept = {node.ips[0]: node for node in before if node is not listed and node.ips[0] in ips}
        name.nodes = [*kept.values(), *(listed.at(ip) for ip in ips if ip not in kept)]
        for gone in set(before).difference(name.nodes):
            gone.ips = ()
        return True

    def _replace_nodes(self) -> None:
        """The nodes that stay keep their positions."""
        nodes = [node for listed in self._listed for node in (self.names[listed].nodes if listed in self.names else [listed])]
        positions = {at: node for at, node in self.positions.items() if node in nodes}
        vacant = [at for at in range(1, _MAX_NODES + 1) if at not in positions]
        positions.update(zip(vacant, [node for node in nodes if node not in self._nodes]))
        self._nodes[:], self.positions = nodes, positions


def _getaddrinfo(*args: Any) -> Any:
    """In a real thread, gevent's version would start an event loop, and never close its descriptors."""
    monkey = sys.modules.get("gevent.monkey")
    if monkey and not monkey.is_module_patched("threading"):
        return monkey.get_original("socket", "getaddrinfo")(*args)
    return socket.getaddrinfo(*args)


def _spread(result: Sequence[tuple[Any, ...]]) -> tuple[list[str], bool]:
    """Returns the addresses in a random order, and whether one family has several. The system's preferred family stays first."""
    by_family: dict[int, set[str]] = {}
    for family, *_, address in result:
        by_family.setdefault(family, set()).add(address[0])
    ips = [ip for family in by_family.values() for ip in random.sample(list(family), len(family))]
    return ips, len(ips) > len(by_family)
