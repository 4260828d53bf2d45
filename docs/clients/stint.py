# Generated from transport/python/stint/_core by `.ci/clients/python/generate`. Do not edit.
"""A client for Stint, a distributed rate limiter. Install the package, or copy stint.py into your project.

It requires Python 3.9 or later and has no dependencies.

    import stint

    limiter = stint.Client(["10.0.0.1:7070", "10.0.0.2:7070"])  # create one per process; it is thread-safe
    decision = limiter.allow("account:42", "100/1m")
    if not decision:
        print(f"too many requests: retry in {decision.retry_after} s")

The package adds an asyncio client (stint.aio), middleware (stint.asgi, stint.wsgi) and a transport (stint.httpx).
"""

from __future__ import annotations

import abc
import atexit
import contextlib
import enum
import functools
import hashlib
import http.client
import ipaddress
import json
import logging
import math
import os
import random
import re
import socket
import ssl
import struct
import threading
import time
import uuid
from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Literal, NamedTuple, NoReturn, Protocol, SupportsFloat, TYPE_CHECKING
from urllib.parse import parse_qsl, unquote, urlsplit

if TYPE_CHECKING:
    pass


# --------------------------------------------------------------------------------------------------------------------------------
# log.py: The logger of the whole package.

_log = logging.getLogger("stint")


# --------------------------------------------------------------------------------------------------------------------------------
# decision.py: The result of a check.

# Each decision gets a list and a dict of its own in place of None.
_ZERO_FIELDS: dict[str, Any] = dict(
    via="", limit=0, remaining=0, reset_ms=0, retry_ms=0, by="", rule="", current=0,
    never=False, repeat=False, settled=False, paused=False, shadow=None, receipt="", error="",
    status=0, headers=None, body="", waited_ms=0,
)


class Decision(dict[str, Any]):
    """The result of one check: a dict with the API's response fields. It is truthy if the check is allowed.

    Every field is present, and can also be read as an attribute. If no limit applied, for example because no node
    responded, the numbers are 0.
    """

    allowed: bool
    limit: int
    remaining: int
    reset_ms: int
    retry_ms: int
    by: str
    rule: str
    via: str
    error: str

    _node: _Node | None = None  # the node that issued its ticket, or gave it a place in a queue
    _unanswered: Literal["", "failure", "timeout"] = ""  # why no node has the check in its usage

    def __init__(self, fields: Mapping[str, Any] | Iterable[tuple[str, Any]] = (), **more: Any) -> None:
        super().__init__(_ZERO_FIELDS, shadow=[], headers={})
        self.update(fields, **more)

    if not TYPE_CHECKING:  # a type checker would accept any misspelled name
        def __getattr__(self, name: str) -> Any:
            if name not in self:
                raise AttributeError(f"a decision has no field {name!r}")
            return self[name]

    def __bool__(self) -> bool:
        return bool(self["allowed"])

    @property
    def retry_after(self) -> int:
        """Seconds for the Retry-After header: at least 1, or 0 if the check is allowed or can never pass."""
        return 0 if self or self["never"] else max(1, math.ceil(float(self["retry_ms"]) / 1000))

    def answer(self) -> tuple[int, dict[str, str], str]:
        """Returns the status, headers and body of a denial response. With render=True, they are the policy's."""
        if self["status"]:
            return self["status"], self["headers"], self["body"]
        status, text = (503, "try again later\n") if self["via"] == "unavailable" else (429, "too many requests\n")
        retry = {"Retry-After": str(self.retry_after)} if self.retry_after else {}
        return status, {**retry, "Content-Type": "text/plain"}, text


class Denied(Exception):
    """Raised by Client.acquire and by the transports if the limits do not allow a job or a request to start."""

    @property
    def decision(self) -> Decision:
        decision: Decision = self.args[0]
        return decision

    def __str__(self) -> str:
        if not self.args or not isinstance(self.args[0], Decision):
            return super().__str__()
        decision = self.decision
        if decision["paused"] and not decision["never"]:
            return f"denied because the key is paused: retry in {decision.retry_after} s"
        if not decision["by"]:
            return f"denied: {decision['error']}" if decision["error"] else "denied"
        return f"denied by {decision['by']}" + (f": retry in {decision.retry_after} s" if decision.retry_after else "")

    def __repr__(self) -> str:
        return f"Denied({str(self)!r})"


def _invalid(error: ValueError) -> Decision:
    _log.warning("invalid check denied: %s", error)
    headers = {"Content-Type": "text/plain"}
    return Decision(allowed=False, never=True, error=str(error), status=400, headers=headers, body="bad request\n")


# --------------------------------------------------------------------------------------------------------------------------------
# stats.py: The counts that a client reports.


class _StatsTuple(NamedTuple):
    checks: int
    failed_open: int  # allowed because no node could decide
    failed_closed: int  # denied for that reason


class Stats(_StatsTuple):
    """What a client has decided since it was created. Requests through middleware count as checks.

    The local decisions are not items of the tuple, because programs unpack it.
    """

    local_allowed = 0
    local_denied = 0

    def _asdict(self) -> dict[str, Any]:
        return {**super()._asdict(), "local_allowed": self.local_allowed, "local_denied": self.local_denied}

    def __repr__(self) -> str:
        return f"{super().__repr__()[:-1]}, local_allowed={self.local_allowed}, local_denied={self.local_denied})"


# --------------------------------------------------------------------------------------------------------------------------------
# check.py: Converts and reads the fields of a check.

_MAX_PAUSE_SECONDS = 3600
_MAX_KEY_BYTES = 512
_MAX_ATTRIBUTES = 64  # that a node accepts


def _text(value: object) -> str | None:
    """Returns a value as a policy spells it, and as the JavaScript client sends it."""
    if value is None or isinstance(value, str):
        return value
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, float) and value.is_integer():
        return str(int(value))
    if isinstance(value, (bytes, bytearray)):
        return value.decode(errors="backslashreplace")
    return _text(value.value) if isinstance(value, enum.Enum) else str(value)


def _texts(values: Mapping[str, object]) -> dict[str, str | None]:
    return {str(name): _text(value) for name, value in values.items()}


def _whole(number: Any) -> Any:
    """Rounds a number up, as a policy rounds a cost. Anything else becomes text, which the node rejects."""
    if number is None:
        return None
    try:
        return math.ceil(float(number))
    except (TypeError, ValueError, OverflowError):
        return str(number)


def _pause_check(key: object, seconds: float) -> dict[str, Any]:
    return {"key": key, "hits": 0, "pause_ms": min(max(seconds, 0), _MAX_PAUSE_SECONDS) * 1000}


def _has_receipt(check: Mapping[str, Any]) -> bool:
    return _is_refund(check) and isinstance(check.get("receipt"), str)


def _is_refund(check: Mapping[str, Any]) -> bool:
    return isinstance(check.get("hits"), int) and check["hits"] < 0


def _hits_of(check: Mapping[str, Any]) -> int:
    hits = check.get("hits")
    return hits if isinstance(hits, int) else 1


# --------------------------------------------------------------------------------------------------------------------------------
# job.py: A job between its reservation and its settlement.

_SETTLE_SECONDS = 60  # how long a failed settlement is retried
_MAX_SETTLING = 100  # settlements that are retried at once
_MAX_HITS = 2**32 - 1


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
        lifetimes = [_parse_duration(text) for text in re.findall(r"concurrent\s+max=(\S+)", "\n".join(limits))]
        is_held = lifetimes and all(lifetimes) and decision["via"] not in ("unavailable", "full")
        return _Slot(min(lifetimes)) if is_held else None

    def record_renewal(self, sent: float, decision: Decision) -> bool:
        """Returns whether the job still holds the slot."""
        if decision and decision["via"] != "unavailable":
            self.expires = sent + self.lifetime
        return not decision["never"] and time.monotonic() < self.expires


def _parse_duration(text: str) -> float:
    """Returns the seconds in a duration such as 1h30m or 1.5h."""
    units = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400, "w": 604800}
    return sum(float(number) * units[unit] for number, unit in re.findall(r"([\d.]+)(ms|[smhdw])", text))


# --------------------------------------------------------------------------------------------------------------------------------
# holders.py: Remembers which node holds a key, so that its next check needs no forward. It does no I/O.

_MAX_HOLDERS = 65_536  # of keys
_MIN_PART = 16  # checks on average; for fewer, another request costs this process more than a forward costs the nodes
_ROUTED_FIELDS = frozenset(("key", "limits", "hits", "id"))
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

    def find(self, slots: list[int]) -> _Node | None:
        """Returns the healthy node that holds the keys of all slots, if there is one."""
        position = self._slots[slots[0]]
        for slot in slots:
            if not position or self._slots[slot] != position:
                return None
        node = self._dns.positions.get(position)
        return node if node and node.is_healthy(time.monotonic()) else None

    def divide(self, items: list[_Item]) -> list[list[int]]:
        """Returns the indexes of the items for each request, or nothing. The checks of a key stay together and in order."""
        by_holder: dict[int, list[int]] = {}
        if len(items) >= 2 * _MIN_PART and len(self._dns.positions) > 1:
            for n, slot in enumerate(_holder_slots(items)):
                by_holder.setdefault(self._slots[slot], []).append(n)
        pays = 1 < len(by_holder) <= len(items) / _MIN_PART
        return list(by_holder.values()) if pays else []

    def learn(self, slots: list[int], names: object) -> None:
        """Takes the field `holders` of a response."""
        if not isinstance(names, list) or len(names) != len(slots):  # a retry has left some checks out
            return
        for slot, name in zip(slots, names):
            self._slots[slot] = self._position_of(name) if name else 0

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


def _holder_slots(items: list[_Item]) -> list[int]:
    """Returns the slot of each check's key, or none if the call must stay with the client's own node.

    A settlement must not overtake its reservation, a refund or a pause clears what that node has cached, and a waiter
    would need a poll for wakes at every node.
    """
    slots = []
    for item in items:
        key, hits = item.fields.get("key"), item.fields.get("hits", 1)
        is_plain = _ROUTED_FIELDS.issuperset(item.fields) and isinstance(hits, int) and hits >= 0
        if not is_plain or item.wait:
            return []
        slots.append(hash(key) % _MAX_HOLDERS)
    return slots


# --------------------------------------------------------------------------------------------------------------------------------
# item.py: Encodes the entries of a call.


class _Waiter(Protocol):
    """A check that waits for its turn."""

    id: str

    def encode(self) -> bytes:
        """Returns the check for an attempt that starts now."""

    def wake(self) -> None:
        """Starts the next attempt early."""


class _Item(NamedTuple):
    """One entry of a call's list."""

    fields: dict[str, Any]
    json: bytes  # may also have an automatic ID
    attached: bytes = b""  # follows the call's JSON
    weight: int = 0  # the bytes of a body that the node has to read
    wait: _Waiter | None = None  # adds a turn to each attempt

    def without_auto_id(self) -> _Item:
        """An ID among the attributes stays, because a node that does not know it ignores it."""
        return self._replace(json=_encode_json(self.fields).encode()) if "key" in self.fields else self

    @staticmethod
    def of(fields: dict[str, Any], attached: bytes | None = None, weight: int = 0) -> _Item:
        if attached is None:
            return _Item(fields, _encode_json(fields).encode())
        return _Item(fields, _encode_json({**fields, "attached": len(attached)}).encode(), attached, weight or len(attached))

    @staticmethod
    def of_check(check: dict[str, Any]) -> _Item:
        """Converts the values of a check to the API's types."""
        check = dict(check)
        for name in ("key", "id", "tenant", "value"):
            if name in check:
                check[name] = _text(check[name])
        for name in ("hits", "weight", "pause_ms"):
            if name in check and type(check[name]) is not int:
                check[name] = _whole(check[name])
        if isinstance(check.get("attributes"), Mapping):
            check["attributes"] = _texts(check["attributes"])
        if (check.get("charge") or _has_receipt(check)) and not check.get("id"):  # so that a retry counts once
            check["id"] = uuid.uuid4().hex
        return _Item(check, _encode_json(_with_automatic_id(check)).encode())


def _automatic_id() -> str:
    """Lets a check count once if it is resent. Unlike the application's ID, it costs a hot key no leases."""
    return "(auto)" + os.urandom(8).hex()  # an application may have seeded `random` alike in all its processes


def _with_automatic_id(check: dict[str, Any]) -> dict[str, Any]:
    is_job = check.get("id") is not None or check.get("reserve") or check.get("settle") or check.get("renew")
    if is_job or _hits_of(check) <= 0:
        return check
    attributes = check.get("attributes")
    if attributes is None:
        return {**check, "id": _automatic_id()}
    if isinstance(attributes, dict) and len(attributes) < _MAX_ATTRIBUTES:
        return {**check, "attributes": {**attributes, "(id)": _automatic_id()}}
    return check


_encode_json = json.JSONEncoder(separators=(",", ":"), default=str).encode


# --------------------------------------------------------------------------------------------------------------------------------
# request.py: Writes the HTTP/1.1 request of an attempt. It does no I/O.

_LINE_BREAK = re.compile(r"[\r\n]")


class _Request(abc.ABC):
    """What a pool needs to know of an attempt."""

    route: _Route
    headers: Mapping[str, str]
    has_met_stale = False  # a kept connection has failed, so this attempt opens a new one

    @abc.abstractmethod
    def encode(self, seconds: float) -> bytes:
        """Returns the body."""


class _RequestWriter:
    """Writes the requests to one node. Threads can share it."""

    def __init__(self, node: _Node) -> None:
        host = f"[{node.host.partition('%')[0]}]" if ":" in node.host else node.host
        if not host.isascii():
            host = host.encode("idna").decode()
        has_default_port = node.port == (443 if node.https else 80)
        self._host = host if has_default_port else f"{host}:{node.port}"
        self._latest: tuple[Mapping[str, str], bytes] = ({}, b"")  # most requests have the same dict of headers

    def encode(self, request: _Request, seconds: float) -> bytes:
        """Raises ValueError if a header is invalid."""
        headers, lines = self._latest
        if headers is not request.headers:
            lines = _header_lines({"Host": self._host, **request.headers})
            self._latest = (request.headers, lines)
        body = request.encode(seconds)
        return b"POST %s HTTP/1.1\r\n%sContent-Length: %d\r\n\r\n%s" % (request.route.path.encode(), lines, len(body), body)


def _header_lines(headers: Mapping[str, str | bytes]) -> bytes:
    lines = ""
    for name, value in headers.items():
        text = value.decode("latin-1") if isinstance(value, bytes) else value  # a token may come straight from a file
        line = f"{name}: {text}"
        if _LINE_BREAK.search(line):
            raise ValueError(f"the header {name} contains a line break")
        lines += line + "\r\n"
    return lines.encode("latin-1")


# --------------------------------------------------------------------------------------------------------------------------------
# routes.py: The routes of a node's API.

_MAX_OUTAGES = 256  # in one report


class _Route(NamedTuple):
    """A route that takes a list of items, and returns a list of answers."""

    path: str
    items: str
    answers: str
    max_items: int


_CHECK = _Route("/v1/check", "checks", "decisions", 1000)
_WAKES = _Route("/v1/wakes", "listener", "woken", 0)
_BEGIN = _Route("/v1/begin", "requests", "verdicts", 256)
_WAIT = _Route("/v1/wait", "tickets", "verdicts", 256)
_END = _Route("/v1/end", "reports", "results", 256)
_UNDECIDED = _Route("/v1/undecided", "outages", "", _MAX_OUTAGES)


# --------------------------------------------------------------------------------------------------------------------------------
# response.py: Decodes a node's response into answers, or into the kind of its failure.

_decode_json = json.JSONDecoder().decode


class _NothingSpent(OSError):
    """A failure after which the node has certainly not counted the checks."""


class _Unreachable(_NothingSpent):
    """No connection could be opened."""


class _Busy(_NothingSpent):
    """The node is healthy, but has no memory for a call of this size."""


class _Unsupported(_NothingSpent):
    """A gateway in front of the node does not pass this route."""


class _StaleConnection(OSError):
    """A kept connection has failed. That says little about the node, because a load balancer may have dropped it."""

    def __init__(self, cause: OSError) -> None:
        super().__init__(str(cause) or type(cause).__name__)
        self.cause = cause


class _Answers(NamedTuple):
    decisions: list[Decision]
    node: object  # the name of the node that has responded, if it gives that
    holders: object  # likewise, a list with the name of each check's holder
    has_budget: object  # for automatic IDs; it says so only if it has got one


class _Response(NamedTuple):
    status: int
    content_type: str
    body: bytes
    closes: bool  # a node that is shutting down closes each connection

    def raise_if_idle_timeout(self) -> None:
        """A proxy may send a 408 before it closes a kept connection."""
        if self.status == 408 and "json" not in self.content_type:
            raise OSError("the connection was idle for too long")

    def answers(self, route: _Route, count: int) -> _Answers:
        """Raises ValueError if an item is invalid, and OSError if the node failed."""
        try:
            fields = _decode_json(self.body.decode()) if "json" in self.content_type else {}  # or a proxy's error page
            answers = [Decision(a) for a in fields.get(route.answers, ())]
        except (ValueError, TypeError, AttributeError) as error:
            raise OSError(f"malformed response: {error}") from error
        if len(answers) == count:
            return _Answers(answers, fields.get("node"), fields.get("holders"), fields.get("auto_ids"))
        problem = str(fields.get("detail") or f"unexpected status {self.status} {http.client.responses.get(self.status, '')}")
        if self.status in (400, 413):
            raise ValueError(problem)
        if self.status == 404 and route is not _CHECK:
            raise _Unsupported(problem)
        if self.status == 408 or (self.status == 503 and "large requests" in problem):
            raise _Busy(problem)
        if 300 <= self.status < 500 or self.status == 503:
            raise _NothingSpent(problem)
        raise OSError(problem)


# --------------------------------------------------------------------------------------------------------------------------------
# batch.py: Decides where a call goes next, and what may be retried. It does no I/O.

_NO_ROUTE_SECONDS = 10  # how long a gateway in front of a node is taken to pass only checks
_DRAINING_SECONDS = 10  # how long other nodes are preferred to one that shuts down
_OMIT_AUTO_IDS_SECONDS = 60  # after that, the node may have been upgraded
_BYTES_PER_SECOND = 4 << 20  # a call gets more time for the bodies that it carries


class _Batch(_Request):
    """The failover state of one call: which items are still to be sent, and to which node."""

    def __init__(
        self,
        cluster: _Cluster,
        route: _Route,
        items: list[_Item],
        first: _Node | None = None,
        trace: Mapping[str, str] | None = None,
    ) -> None:
        self.cluster = cluster
        self.route = route
        self.items = items
        self.headers = {**trace, **cluster.headers} if trace else cluster.headers
        if route is _BEGIN:  # by this ID, any node finds the verdicts of an attempt whose response was lost
            self.headers = {**self.headers, "Stint-Call": os.urandom(12).hex()}
        self.pending = list(range(len(items)))  # the indexes of the items that may be sent
        # Only time that is spent on nodes counts, not that in a queue or a stalled event loop.
        self.time_left = cluster.timeout
        for item in items:
            self.time_left += item.weight / _BYTES_PER_SECOND
        self._slots = _holder_slots(items) if route is _CHECK else []
        self.holder = cluster.holders.find(self._slots) if self._slots else None  # of all its keys
        self.is_busy = False  # a node has had no room for the call
        self._answers: dict[int, Decision] = {}
        self._error = cluster.nodes[0].last_error if cluster.nodes else ""
        self._untried: list[_Node] = []
        self._first = first or self.holder
        self._retried = False
        self._lacks_route = False
        self._omits_auto_ids = False  # in its latest attempt
        self._has_timed_out = False  # in its latest failure
        self._began = time.monotonic()
        self._dns_version = 0  # of the nodes that it has tried
        self._lacks_address = False  # a name is not resolved yet
        self._is_refused = False  # its latest attempt got no connection
        self._has_response = False

    @property
    def decisions(self) -> list[Decision]:
        return [self._answers[n] if n in self._answers else self._without_answer() for n in range(len(self.items))]

    def _without_answer(self) -> Decision:
        if self.is_busy and self.route is _BEGIN:  # otherwise large requests could switch the limits off
            headers = {"Retry-After": "1", "Content-Type": "text/plain"}
            return Decision(allowed=False, error=self._error, status=503, headers=headers, body="try again later\n")
        decision = self.cluster.undecided(self._error or self._lookup_error(), self._has_timed_out)
        if self._lacks_route:
            decision["unsupported"] = True
        return decision

    def _lookup_error(self) -> str:
        node = self.cluster.nodes[0]
        if not node.last_error and not node.ips:
            error = f"{node.address} failed: its name was not resolved in time"
            self.cluster.warn_once(error)
            return error
        return node.last_error

    def attempts(self) -> Iterator[tuple[_Node, float]]:
        """Yields a node and its seconds for as long as items are pending and time remains."""
        if self.cluster.memory:
            self._answers = dict(enumerate(self.cluster.memory.decide_all(self.items)))
            return
        self._dns_version = self.cluster.dns.version
        nodes = self.cluster.order(self._first)
        self._lacks_address = not all(node.ips for node in nodes)
        if self.route is _BEGIN:
            with_route = [node for node in nodes if node.lacks_tickets_until <= time.monotonic()]
            self._lacks_route = len(with_route) < len(nodes)
            nodes = with_route
        self._untried = [node for node in nodes if node.ips]
        while self._untried and self.pending:
            node = self._untried.pop(0)
            if not node.ips:  # it has left its name meanwhile
                continue
            seconds = self.time_left
            if self._untried or self._lacks_address:
                seconds *= 0.25 if node.failures else 0.75  # leave time for failover
            if seconds < 0.001:
                return
            self._omits_auto_ids = node.omits_auto_ids_until > time.monotonic()
            yield node, seconds

    def start_lookup(self) -> bool:
        """Call it after the attempts. Reports whether other addresses could help, and then makes sure that they are looked up."""
        dns = self.cluster.dns
        if not dns.names or self._has_response or not self.pending or self.time_left < 0.001:
            return False
        if self.has_new_addresses():
            return True
        if self._lacks_address or self._is_refused:
            dns.look_up(unless_since=self._began)
        return self._lacks_address or self._is_refused

    def time_for_lookup(self) -> float:
        """Returns the seconds for which it still waits. A lookup that has taken twice the timeout holds up no further calls."""
        is_running = self.cluster.dns.is_running(within=2 * self.cluster.timeout)
        return self.time_left if is_running and self.time_left >= 0.001 and not self.has_new_addresses() else 0

    def has_new_addresses(self) -> bool:
        return self.cluster.dns.version != self._dns_version

    def encode(self, seconds: float) -> bytes:
        """Returns the body of an attempt."""
        texts, attached = [], []
        for n in self.pending:
            item = self.items[n].without_auto_id() if self._omits_auto_ids else self.items[n]
            texts.append(item.wait.encode() if item.wait else item.json)
            attached.append(item.attached)
        timeout_ms = min(max(int(seconds * 900), 1), 10000)  # the node must time out before the client
        text = b'{"%s":[%s],"timeout_ms":%d}\n' % (self.route.items.encode(), b",".join(texts), timeout_ms)
        return b"".join([text, *attached])

    def record_response(self, node: _Node, response: _Response) -> None:
        answers, name, holders, has_budget = response.answers(self.route, len(self.pending))
        self._has_response = True
        if not has_budget and self._has_sent_auto_id():
            node.omits_auto_ids_until = time.monotonic() + _OMIT_AUTO_IDS_SECONDS
        if name:
            node.name = name
            self.cluster.holders.learn(self._slots, holders)
        node.recover()
        if response.closes:
            node.draining_until = time.monotonic() + _DRAINING_SECONDS
        answered, self.pending = zip(self.pending, answers), []
        for n, answer in answered:
            if self.route is _BEGIN and answer["error"]:  # nothing was spent
                self._error = answer["error"]
                self.cluster.warn_once(f"{node.address} cannot decide requests: {self._error}")
                self.pending.append(n)
                continue
            self._answers[n] = answer
            if "ticket" in answer or answer.get("queued"):
                answer._node = node
            if self.route is _CHECK and answer["via"] == "unavailable":
                self.pending.append(n)
        if self.route is _CHECK and self.pending:
            self._drop_unsafe_retries()
            undecided = [self._answers[n] for n in self.pending]
            digits = "".join("1" if answer and "unrecorded" not in answer else "0" for answer in undecided)
            self.headers = {**self.headers, "Stint-Undecided": digits}  # so that the retry replaces them in the usage

    def _has_sent_auto_id(self) -> bool:
        if self.route is not _CHECK or self._omits_auto_ids:
            return False
        return any(b'"id":"(auto)' in self.items[n].json and not self.items[n].wait for n in self.pending)

    def record_failure(self, node: _Node, error: Exception) -> None:
        cause = error.cause if isinstance(error, _StaleConnection) else error
        self._has_timed_out = isinstance(cause, (socket.timeout, TimeoutError))
        self._is_refused = isinstance(error, _Unreachable)
        if isinstance(error, _Unsupported):
            node.lacks_tickets_until = time.monotonic() + _NO_ROUTE_SECONDS
            self._lacks_route = True
        elif isinstance(error, _Busy):
            self.is_busy = True
        elif isinstance(error, _StaleConnection) and not self.has_met_stale:
            self._record_stale(node, error)
        else:
            node.fail(error)
        self._error = f"{node.address} failed: {str(error) or type(error).__name__}"
        for n in self.pending:
            if n in self._answers:
                self._answers[n]["error"] = self._error
        if not isinstance(error, _NothingSpent):
            self._drop_unsafe_retries()

    def _record_stale(self, node: _Node, error: _StaleConnection) -> None:
        """Gives a node another attempt on a new connection. Others go first.

        A timeout gets none, because the node may only be slow.
        """
        self.has_met_stale = True
        if self._untried or self._has_timed_out or not all(map(self._may_retry, self.pending)):
            node.fail(error)
        if not self._has_timed_out:
            self._untried.append(node)

    def _drop_unsafe_retries(self) -> None:
        self.pending = [n for n in self.pending if self._may_retry(n)]
        self._retried = True
        headers = {**self.headers, "Stint-Resent": "true"}
        headers.pop("Stint-Undecided", None)  # a node may have applied it
        self.headers = headers

    def _may_retry(self, n: int) -> bool:
        """Reports whether to retry an item that a node may have counted. That may have ignored its automatic ID."""
        return self._is_idempotent(n) or not (self._retried or _is_refund(self.items[n].fields))

    def _is_idempotent(self, n: int) -> bool:
        fields = self.items[n].fields
        return bool(fields.get("id") or fields.get("ticket")) or fields.get("hits") == 0


# --------------------------------------------------------------------------------------------------------------------------------
# fork.py: Keeps DNS lookups and forks apart.

_MAX_FORK_DELAY = 2.0  # seconds from the start of a lookup, because a resolver may be silent


class _ForkGuard:
    """A fork waits for the lookups that run, and new lookups wait for the fork.

    With glibc, a child's next thread takes over the resolver's socket from a thread that the fork has interrupted.
    The processes then read and discard each other's responses, until their lookups time out.
    """

    def __init__(self) -> None:
        self._reset()
        if hasattr(os, "register_at_fork"):  # Windows has no fork
            os.register_at_fork(before=self._hold_lookups, after_in_parent=self._release_lookups, after_in_child=self._reset)

    @contextlib.contextmanager
    def delaying_forks(self) -> Iterator[None]:
        ended = threading.Event()
        with self._forking:
            self._deadlines[ended] = time.monotonic() + _MAX_FORK_DELAY
        try:
            yield
        finally:
            self._deadlines.pop(ended, None)  # a greenlet survives a fork, and so the reset
            ended.set()

    def _hold_lookups(self) -> None:
        self._forking.acquire()
        for ended, deadline in self._deadlines.copy().items():
            ended.wait(max(deadline - time.monotonic(), 0))

    def _release_lookups(self) -> None:
        self._forking.release()

    def _reset(self) -> None:
        self._forking = threading.RLock()  # reentrant, because a signal handler or another greenlet may run while a fork waits
        self._deadlines: dict[threading.Event, float] = {}  # of the lookups that run, by the event of their end


_fork_guard = _ForkGuard()


# --------------------------------------------------------------------------------------------------------------------------------
# node.py: What a client knows of one node.


class _Node:
    """One node's address and health.

    A node that has failed is tried last. Once a probe has failed too, it is down, and no call waits for it.
    """

    def __init__(self, address: str, ip: str = "") -> None:
        self.host, self.port, self.https = _split_address(address)
        # What to connect to, in order. TLS and the Host header always have the host. It is empty until a name is resolved,
        # and once the node has left its name.
        self.ips: tuple[str, ...] = (ip or self.host,) if ip or _is_ip_address(self.host) else ()
        self.is_resolving = False  # a lookup runs, so the addresses may be about to change
        self.address = re.sub(r"[^/]*@|[?#].*", "", address)  # for messages, so it has no credentials
        if ip:
            self.address += f" at {ip}"
        self.name: object = None  # in its cluster, as its latest response to a check has it
        self.failures = 0  # since the last response
        self.last_error = ""
        self.down_until = 0.0  # it lapses if the probes stop, as they do after a fork
        self.draining_until = 0.0
        self.lacks_tickets_until = 0.0
        self.omits_auto_ids_until = 0.0  # a node of 0.9.0 uses every one, which costs it its leases and fills its table
        self.listened_until = 0.0

    def is_healthy(self, now: float) -> bool:
        return not self.failures and self.draining_until <= now

    def at(self, ip: str) -> _Node:
        """Returns the node at one address of a listed name."""
        return _Node(self.address, ip)

    def needs_poll(self) -> bool:
        return time.monotonic() < self.listened_until

    def fail(self, error: Exception) -> None:
        self.last_error = f"{self.address} failed: {str(error) or type(error).__name__}"
        if self.failures == 0:
            _log.warning("Stint node %s", self.last_error)
        self.failures += 1

    def recover(self) -> None:
        if self.down_until:
            _log.warning("Stint node %s responds again", self.address)
        self.failures, self.down_until = 0, 0.0


def _split_address(address: str) -> tuple[str, int, bool]:
    """Returns the host, the port, and whether to use TLS."""
    with contextlib.suppress(ValueError):  # its text may have a part of a token
        url = urlsplit(address if "://" in address else "http://" + address)
        if url.scheme in ("http", "https") and url.hostname and url.port:
            return url.hostname, url.port, url.scheme == "https"
    raise ValueError("invalid node address: use HOST:PORT, or https://HOST:PORT for TLS")


def _is_ip_address(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


# --------------------------------------------------------------------------------------------------------------------------------
# dns.py: Follows the addresses of each listed DNS name.

_MAX_NODES = 255  # a position must fit into a byte
_LOOKUP_PAUSE = 5
_URGENT_LOOKUP_PAUSE = 1  # while a node fails, because its replacement may have another address
_LOOKUP_LOST_SECONDS = 30  # a lookup that takes longer is replaced
_STALE_SECONDS = 2 * _LOOKUP_PAUSE  # without a lookup, which means that the client was idle
_GRACE_SHARE = 0.1  # of the timeout
_MAX_GRACE_SECONDS = 0.25


class _Name:
    """A listed name and its latest lookup."""

    def __init__(self, listed: _Node) -> None:
        self.listed = listed
        self.nodes = [listed]  # those that stand for it
        self.started = -math.inf
        self.running_in = 0  # the ID of a process, because a fork does not take the thread along
        self.is_slow = False  # it has had a grace period, and no lookup since has been quick enough for one

    def is_running(self, within: float) -> bool:
        return self.running_in == os.getpid() and time.monotonic() < self.started + within

    def set_running(self, is_running: bool) -> None:
        self.running_in = os.getpid() if is_running else 0
        for node in self.nodes:
            node.is_resolving = is_running


class _DNSNames:
    """A client connects to the addresses that it last resolved. A lookup that fails changes nothing.

    A name with several addresses stands for a node at each. One with a single address in each family stays one node.
    Calls start the lookups. Those run in threads, also for the asyncio client, whose event loop may end first.
    After an idle time, the old addresses may be silent. So that lookup gets a grace period, in which calls wait for it.
    """

    def __init__(self, nodes: list[_Node], timeout: float) -> None:
        self.names = {node: _Name(node) for node in nodes if not node.ips}
        # The nodes by position, from 1. Threads read it, so it is replaced and never changed.
        self.positions: dict[int, _Node] = dict(enumerate(nodes[:_MAX_NODES], 1))
        self.version = 0  # rises when an address changes
        self._grace = min(timeout * _GRACE_SHARE, _MAX_GRACE_SECONDS)
        self._grace_ends = -math.inf
        self._nodes = nodes  # the client's list, which a lookup changes in place
        self._listed = list(nodes)
        self._listeners: set[Callable[[], object]] = set()
        self._lock, self._pid = threading.Lock(), os.getpid()

    def refresh(self) -> None:
        """Starts the lookups that are due."""
        if self.names:
            pause = _URGENT_LOOKUP_PAUSE if any(node.failures for node in self._nodes) else _LOOKUP_PAUSE
            self.look_up(time.monotonic() - pause)

    def look_up(self, unless_since: float) -> None:
        """Starts a lookup of each name, unless one runs or has started since then."""
        def is_due(name: _Name) -> bool:
            return not unless_since <= name.started <= time.monotonic() and not name.is_running(_LOOKUP_LOST_SECONDS)

        for name in filter(is_due, self.names.values()):
            if self._pid != os.getpid():  # a thread of the parent may have held the lock
                self._lock, self._pid = threading.Lock(), os.getpid()
            with self._lock:
                if not is_due(name):
                    continue
                now = time.monotonic()
                if name.nodes[0].ips and not name.is_slow and now > name.started + _STALE_SECONDS:
                    self._grace_ends, name.is_slow = now + self._grace, True
                name.started = now
                name.set_running(True)
            try:
                threading.Thread(target=self._resolve, args=(name,), name="stint-dns", daemon=True).start()
            except RuntimeError:  # the interpreter is shutting down
                self._resolve(name)

    def is_running(self, within: float) -> bool:
        """Reports whether a lookup runs that is at most so many seconds old."""
        return any(name.is_running(within) for name in self.names.values())

    def grace_left(self) -> float:
        """Returns the seconds for which a call still waits before its first attempt."""
        seconds = self._grace_ends - time.monotonic()
        return seconds if seconds > 0 and self.is_running(self._grace) else 0

    @contextlib.contextmanager
    def listening(self, on_lookup: Callable[[], object]) -> Iterator[None]:
        """Calls a function after each lookup, from its thread."""
        self._listeners.add(on_lookup)
        try:
            yield
        finally:
            self._listeners.discard(on_lookup)

    def _resolve(self, name: _Name) -> None:
        result: Sequence[tuple[Any, ...]] = ()
        try:
            with _fork_guard.delaying_forks():
                result = socket.getaddrinfo(name.listed.host, name.listed.port, 0, socket.SOCK_STREAM)
        except Exception as error:  # tools that block the network raise errors of their own
            if not name.nodes[0].ips:
                name.listed.fail(error)
        with self._lock:
            if result and self._update(name, *_spread(result)):
                self._replace_nodes()
                self.version += 1
            if time.monotonic() < name.started + self._grace:
                name.is_slow = False
            name.set_running(False)
        for listener in self._listeners.copy():
            with contextlib.suppress(RuntimeError):  # its event loop is closed
                listener()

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


def _spread(result: Sequence[tuple[Any, ...]]) -> tuple[list[str], bool]:
    """Returns the addresses in a random order, and whether one family has several. The system's preferred family stays first."""
    by_family: dict[int, set[str]] = {}
    for family, *_, address in result:
        by_family.setdefault(family, set()).add(address[0])
    ips = [ip for family in by_family.values() for ip in random.sample(list(family), len(family))]
    return ips, len(ips) > len(by_family)


# --------------------------------------------------------------------------------------------------------------------------------
# key_prefix.py: Applies a URL's key_prefix. It goes into the name of the rule, so that operators still find a caller by its plain
# value.

_IN_CODE = "\x01code\x1f"  # starts the key of a limit in code, before its rule
_DIRECT_POLICY = "(direct)"


def _with_key_prefix(prefix: str, check: dict[str, Any]) -> dict[str, Any]:
    """Returns a check with the key that the nodes get. An empty key stays invalid."""
    key = prefix and _text(check.get("key"))
    if not key:
        return check
    if key.startswith(_IN_CODE):
        return {**check, "key": f"{_IN_CODE}{prefix}:{key.removeprefix(_IN_CODE)}"}
    return {**check, "key": f"\x01{_DIRECT_POLICY}\x1f{prefix}\x1f" + key}  # unlike a format, + takes the value of a str Enum


def _usage_scope(prefix: str, check: Mapping[str, Any]) -> Mapping[str, Any]:
    """Returns the policy and the rule whose usage lacks a check that has passed undecided."""
    if prefix and check.get("rule"):
        return {**check, "rule": f"{prefix}:{check['rule']}"}
    return {"policy": _DIRECT_POLICY, "rule": prefix} if prefix and "key" in check else check


# --------------------------------------------------------------------------------------------------------------------------------
# counters.py: The counters of local limits.

_SLOTS = 20  # of a local window: hits count for up to a twentieth longer
_FINE_SLOTS = 1000  # of a window that stands in for a node's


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


# --------------------------------------------------------------------------------------------------------------------------------
# share.py: Parses a limit into the share that one process enforces.


class _Share(NamedTuple):
    """The part of a limit that one process enforces. The clients for Go and JavaScript do the same.

    Every window slides, which never admits more, and needs no calendar. Exceeding a share does not prove that the limit
    was exceeded, so it starts no lockout.
    """

    text: str  # of the whole limit
    counter: str  # limits with the same window, algorithm and unit count together, however they are spelled
    kind: str  # "window", "token_bucket", "concurrent" or "distinct"
    seconds: float
    rate: int  # in so many seconds
    size: int  # the most at once
    whole_size: int
    counts_hits: bool  # otherwise each check costs 1


_MAX_COUNT = 2**32 - 1
_DAY_MS = 86_400_000
_CLOCK_WINDOWS = {"second": 1000, "minute": 60_000, "hour": 3_600_000}
_CALENDAR_WINDOWS = {"day": _DAY_MS, "week": 7 * _DAY_MS, "month": 31 * _DAY_MS}
_UNIT_MS = {"us": 1e-3, "µs": 1e-3, "μs": 1e-3, "ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": _DAY_MS, "w": 7 * _DAY_MS}
_DURATION_PART = rf"([0-9]+(?:\.[0-9]*)?|\.[0-9]+)({'|'.join(_UNIT_MS)})"
_LIMIT_WORDS = {
    "algorithm": "(sliding_window|fixed_window|first_hit_window|token_bucket)", "unit": "(requests|distinct)",
    "burst": "burst=([0-9]+)", "lockout": "lockout=(.+)", "time_zone": r"time_zone=([\w/+-]+)", "renews_on": "renews_on=([0-9]+)",
}


@functools.lru_cache(maxsize=1024)
def _parse_limit(text: str, instances: int) -> _Share:
    """Raises ValueError for what a node refuses, except for an unknown time zone. One table of cases tests all clients."""
    def require(is_valid: object, hint: str) -> None:
        if not is_valid:
            raise ValueError(f"limit {text!r}: {hint}")

    words = re.findall(r"[^ \t]+", text)
    match = re.fullmatch(r"([0-9]+)(?:/(\S+)(?: .+)?| concurrent max=(\S+))", " ".join(words))
    if not match or len(text.encode(errors="replace")) > 128:
        raise ValueError(f"limit {text!r}: use COUNT/WINDOW, such as 100/1m")
    count, window = int(match[1]), match[2] or match[3]
    options = {"unit": "concurrent"} if match[3] else {}
    for word in words[1:] if match[2] else ():
        found = {name: value[1] for name, form in _LIMIT_WORDS.items() if (value := re.fullmatch(form, word))}
        require(found and not found.keys() & options.keys(), f"unknown or repeated word {word!r}")
        options.update(found)
    algorithm, unit = options.get("algorithm", "sliding_window"), options.get("unit", "hits")
    size, is_fixed, is_month = int(options.get("burst", count)), algorithm == "fixed_window", window == "month"
    ms = _CLOCK_WINDOWS.get(window) or _CALENDAR_WINDOWS.get(window) or _whole_ms(window)

    require(0 < count <= _MAX_COUNT and 0 < size <= _MAX_COUNT, f"a count must be from 1 to {_MAX_COUNT}")
    require(100 <= ms <= 366 * _DAY_MS, "use COUNT/WINDOW with a window from 100ms to 366d, such as 100/1m")
    require(is_fixed or window not in _CALENDAR_WINDOWS, f"{window} applies only to fixed_window")
    require(algorithm == "token_bucket" or "burst" not in options, "burst applies only to token_bucket")
    if unit == "concurrent":
        require(count <= 1000 and 5000 <= ms <= _DAY_MS, "concurrent needs a count of at most 1000, and a max from 5s to 1d")
    if unit == "distinct":
        is_small = count <= 1000 and ms <= 31 * _DAY_MS
        require(is_small and algorithm == "sliding_window", "distinct needs a sliding window, and at most 1000/31d")
    if "lockout" in options:
        require(_is_lockout(options["lockout"]), "a lockout has up to four growing durations, such as 2m/1h/3d")
    if "time_zone" in options:
        require(is_fixed and (is_month or ms in (_DAY_MS, 7 * _DAY_MS)), "time_zone needs a fixed day, week or month")
    if "renews_on" in options:
        require(is_month and 1 <= int(options["renews_on"]) <= 31, "renews_on needs a fixed month, and a day from 1 to 31")

    kind = "token_bucket" if algorithm == "token_bucket" else "window"
    if unit in ("concurrent", "distinct"):
        kind = unit
    counter = f"{window if is_month else ms} {algorithm} {unit}"
    return _Share(text, counter, kind, ms / 1000, max(count // instances, 1), max(size // instances, 1), size, unit == "hits")


def _whole_ms(text: str) -> int:
    """Returns the milliseconds in a duration, or 0 if it is malformed or they are not whole."""
    if not re.fullmatch(f"(?:{_DURATION_PART})+", text):
        return 0
    ms = sum(float(number) * _UNIT_MS[unit] for number, unit in re.findall(_DURATION_PART, text))
    return round(ms) if abs(ms - round(ms)) < 1e-4 else 0


def _is_lockout(text: str) -> bool:
    durations = [_whole_ms(part) for part in text.removesuffix("+reset").split("/")]
    units = [_UNIT_MS[name] for name in "smhd"]  # a node stores up to 1023 of one of them
    return len(durations) <= 4 and all(
        previous < ms <= 365 * _DAY_MS and any(ms % unit == 0 and ms // unit <= 1023 for unit in units)
        for previous, ms in zip([0, *durations], durations)
    )


def _shares_of(limits: Iterable[object], instances: int) -> list[_Share]:
    """Returns one share for each counter. Of the limits that count together, the lowest applies. Raises ValueError."""
    shares: dict[str, _Share] = {}
    for text in limits:
        share = _parse_limit(str(text), instances)
        other = shares.get(share.counter, share)
        lowest = min(share, other, key=lambda candidate: candidate.whole_size)
        shares[share.counter] = lowest._replace(rate=min(share.rate, other.rate))
    return list(shares.values())


# --------------------------------------------------------------------------------------------------------------------------------
# local.py: Decides checks in this process, for on_error="local" and for memory://.

_MAX_LOCAL = 20_000  # counters of on_error="local"; it remembers as many denials, and as many jobs
_EVICTION_SAMPLE = 16
_REPEAT_SECONDS = 60  # how long checks with the same id count once


class _Local:
    """Decides the checks that no node has decided. It counts only those, and reports them to no node.

    Threads can share it. It keeps digests, so its memory does not depend on the length of a key.
    """

    def __init__(self, instances: int, is_like_node: bool = False) -> None:
        self._instances = instances
        self._is_like_node = is_like_node  # otherwise windows are coarser, and first-hit windows slide like all others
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
                counter.refund(now, -check["hits"] if share.counts_hits else 1, _own_part(share, check))


def _digest(*parts: object) -> bytes:
    return hashlib.blake2b(ascii(parts).encode(), digest_size=16).digest()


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


# --------------------------------------------------------------------------------------------------------------------------------
# memory.py: Stands in for the nodes of a client with the URL memory://.

_SLOT_POLL_MS = 10  # how often a waiter looks for a free slot, because nothing wakes it
_CHECK_FIELDS = (
    "key", "limits", "hits", "value", "id", "charge", "reserve", "settle", "renew", "receipt", "tenant", "weight", "headroom",
    "turn", "record", "rule", "pause_ms", "policy", "attributes", "render",
)


def _is_time_zone(name: str) -> bool:
    import zoneinfo  # it is slow to import, and rarely needed

    try:
        zoneinfo.ZoneInfo(name)
    except (KeyError, ValueError, OSError):
        return False
    return True


class _OnWallClock(_Local):
    """Every library that fakes time moves the wall clock, and not all move the monotonic one."""

    def _now(self) -> float:
        return time.time()


class _Memory:
    """Threads can share it."""

    _has_warned = False  # a test suite may have a client for each test

    def __init__(self) -> None:
        if not _Memory._has_warned:
            _log.warning("stint: memory:// counts only in this process: use it for tests and local development")
        _Memory._has_warned = True
        self.reset()

    def reset(self) -> None:
        self._local = _OnWallClock(1, is_like_node=True)

    def refuse(self, feature: str) -> NoReturn:
        raise NotImplementedError(f"memory:// cannot apply {feature}: start a node with `stint serve`, and use its URL")

    def decide_all(self, items: list[_Item]) -> list[Decision]:
        """Raises ValueError before it spends anything."""
        for item in items:
            self._validate(item.fields)
        decisions = [Decision(self._decide(item.fields), via="holder") for item in items]
        for item, decision in zip(items, decisions):
            if item.wait and not decision and "concurrent" in decision["by"]:
                decision["retry_ms"] = _SLOT_POLL_MS
        return decisions

    def _validate(self, check: Mapping[str, Any]) -> None:
        if check.get("attributes") is not None:
            self.refuse("a policy")
        if check.get("tenant"):
            self.refuse("fair share")
        if "lockout=" in str(check.get("limits")):
            self.refuse("a lockout")
        for name in check:
            if name not in _CHECK_FIELDS:
                raise ValueError(f'unknown field "{name}"; a check has {", ".join(_CHECK_FIELDS)}')
        if not check.get("key") or len(check["key"].encode(errors="replace")) > _MAX_KEY_BYTES:
            raise ValueError(f"a key must have 1 to {_MAX_KEY_BYTES} bytes")
        if check.get("pause_ms") is None:
            self._local.validate(check)
        for zone in re.findall(r"time_zone=([\w/+-]+)", str(check.get("limits"))):
            if not _is_time_zone(zone) and _is_time_zone("US/Eastern"):  # some systems lack the older names, or all
                raise ValueError(f"unknown time zone {zone!r}: use a name such as Europe/Berlin")

    def _decide(self, check: Mapping[str, Any]) -> Decision:
        undecided = Decision(allowed=False, via="unavailable")
        decision = self._local.complete(check, undecided)
        if decision is not undecided:
            return decision
        if check.get("renew"):  # a reset has taken its slot
            return Decision(allowed=False, never=True)
        if check.get("pause_ms") is not None:
            pause = self._local.known_denial(check)
            return Decision(allowed=True) if pause is None else pause
        state = self._local.replace({"key": check["key"], "limits": check["limits"], "hits": 0}, undecided)
        return Decision(state, allowed=True, retry_ms=0, settled=bool(check.get("settle")))


# --------------------------------------------------------------------------------------------------------------------------------
# parser.py: Parses the HTTP/1.1 response of a node, or of a proxy in front of it. It does no I/O.

_MAX_HEAD_BYTES = 64 << 10  # also of a line in a chunked body
_MAX_RESPONSE_BYTES = 64 << 20
_WHITE_SPACE = " \t\v\f\xa0"  # what the JavaScript package trims
_STATUS_LINE = re.compile(r"http/1\.[01] [1-9][0-9][0-9]( |\r|\Z)")
_HEADER_LINE = re.compile(r"\r\n(content-type|content-length|transfer-encoding|connection):([^\r]*)")
_CHUNK_SIZE = re.compile(rb"([0-9a-fA-F]{1,16})[ \t]*(;|\Z)")

_ParserState = Literal["head", "body", "until close", "chunk size", "chunk", "chunk end", "trailers", "done"]


class _Head(NamedTuple):
    status: int
    content_type: str
    closes: bool
    next_state: _ParserState
    size: int = 0  # the most bytes of the body to read in that state


class _ResponseParser:
    """Parses one response."""

    _head: _Head  # is set when the state leaves "head"

    def __init__(self) -> None:
        self._state: _ParserState = "head"
        self._unread = b""
        self._received = 0
        self._body = bytearray()
        self._missing = 0  # bytes of the body, or of the current chunk

    def push(self, part: bytes) -> _Response | None:
        """Returns the response once it is complete. As from a socket, an empty part is the end of the connection.

        Raises OSError if the response is malformed, incomplete or too large.
        """
        if not part:
            if self._state != "until close":
                raise OSError("the connection closed before the response was complete")
            self._state = "done"
        self._received = _bounded(self._received + len(part))
        self._unread += part
        while self._state != "done":
            has_advanced = self._read_content() if self._state in ("body", "chunk", "until close") else self._read_text()
            if not has_advanced:
                return None
        return _Response(self._head.status, self._head.content_type, bytes(self._body), self._head.closes)

    def is_reusable(self) -> bool:
        """Reports whether the connection can carry another request. Further bytes would pass for the response to that."""
        return self._state == "done" and not self._head.closes and not self._unread

    def _read_content(self) -> bool:
        part, self._unread = self._unread[:self._missing], self._unread[self._missing:]
        self._body += part
        self._missing -= len(part)
        if self._missing:
            return False
        self._state = "chunk end" if self._state == "chunk" else "done"
        return True

    def _read_text(self) -> bool:
        is_head = self._state == "head"
        text, ending, rest = self._unread.partition(b"\r\n\r\n" if is_head else b"\r\n")
        if len(text) + len(ending) > _MAX_HEAD_BYTES:
            raise _malformed("its headers are larger than 64 KiB")
        if is_head and not b"HTTP/1.".startswith(self._unread[:7]):
            raise _malformed("it is not HTTP/1")
        if not ending:
            return False
        self._unread = rest
        if is_head:
            self._head = _parse_head(text)
            self._state, self._missing = self._head.next_state, self._head.size
        else:
            self._read_chunk_line(text)
        return True

    def _read_chunk_line(self, line: bytes) -> None:
        if self._state == "trailers":
            if not line:
                self._state = "done"
        elif self._state == "chunk end":
            if line:
                raise _malformed("a chunk is longer than its size")
            self._state = "chunk size"
        elif size := _CHUNK_SIZE.match(line):
            self._missing = _bounded(int(size[1], 16))
            self._state = "chunk" if self._missing else "trailers"
        else:
            raise _malformed("the size of a chunk is invalid")


@functools.lru_cache(maxsize=16)  # a node's heads differ in little more than a few lengths
def _parse_head(head: bytes) -> _Head:
    text = head.lower().decode("latin-1")
    if not _STATUS_LINE.match(text):
        raise _malformed("its status line is invalid")
    if re.search(r"\r(?!\n)|(?<!\r)\n", text):
        raise _malformed("a header has a line break")
    headers: dict[str, str] = {}
    for name, value in _HEADER_LINE.findall(text):
        value = value.strip(_WHITE_SPACE)
        headers[name] = f"{headers[name]},{value}" if headers.get(name) else value
    status = int(text[9:12])
    content_type = headers.get("content-type", "")
    connection = headers.get("connection", "")
    closes = "keep-alive" not in connection if text.startswith("http/1.0") else "close" in connection

    if status < 200:  # the final response follows
        return _Head(status, content_type, closes, "head")
    if status in (204, 304):
        return _Head(status, content_type, closes, "done")
    if headers.get("transfer-encoding", "").endswith("chunked"):
        return _Head(status, content_type, closes, "chunk size")
    length = headers.get("content-length")
    if not length:
        return _Head(status, content_type, True, "until close", _MAX_RESPONSE_BYTES)
    if not re.fullmatch(r"[0-9]{1,16}", length):
        raise _malformed("its Content-Length is invalid")
    return _Head(status, content_type, closes, "body", _bounded(int(length)))


def _bounded(size: int) -> int:
    if size > _MAX_RESPONSE_BYTES:
        raise _malformed("it is larger than 64 MiB")
    return size


def _malformed(reason: str) -> OSError:
    return OSError(f"malformed response: {reason}")


# --------------------------------------------------------------------------------------------------------------------------------
# pool.py: Sends calls over blocking connections.

_IDLE_SECONDS = 60  # an idle connection is not reused after this time
_READ_BYTES = 64 << 10
_LATE_SHARE = 0.25  # of an attempt's time, after which its response is late
_LEAST_READ_SECONDS = 0.05  # for a later part of a response, because this thread may have been the slow one


class _Pool:
    """The blocking connections to one node."""

    def __init__(self, node: _Node, tls: ssl.SSLContext | None) -> None:
        self.idle: list[tuple[socket.socket, float, int]] = []  # with the time of last use and the pid
        self.node = node
        self.tls = tls
        self._writer = _RequestWriter(node)

    def post(self, request: _Request, seconds: float, on_late: Callable[[], None] | None = None) -> _Response:
        """Raises OSError if the node or the connection fails."""
        deadline = time.monotonic() + seconds
        if request.has_met_stale:
            self.close_idle()
        kept = self._reuse()
        connection = kept or self._connect(seconds)
        seconds = max(deadline - time.monotonic(), seconds / 2)  # this thread may have been the slow one
        try:
            connection.settimeout(seconds)
            connection.sendall(self._writer.encode(request, seconds))
            parser = _ResponseParser()
            response = parser.push(_read_first_part(connection, seconds, on_late))
            while response is None:
                connection.settimeout(max(deadline - time.monotonic(), _LEAST_READ_SECONDS))
                response = parser.push(connection.recv(_READ_BYTES))
            if kept:
                response.raise_if_idle_timeout()
        except BaseException as error:
            _discard_unsent(connection)
            connection.close()
            if kept and isinstance(error, OSError):
                self.close_idle()  # most are older, so they have probably met the same fate
                raise _StaleConnection(error) from error
            raise
        if parser.is_reusable():
            self.idle.append((connection, time.monotonic(), os.getpid()))
        else:
            connection.close()
        return response

    def _reuse(self) -> socket.socket | None:
        while True:
            try:
                connection, since, pid = self.idle.pop()
            except IndexError:
                return None
            if pid == os.getpid() and time.monotonic() - since < _IDLE_SECONDS and _is_open(connection):
                return connection
            connection.close()

    def _connect(self, seconds: float) -> socket.socket:
        """It does not use http.client, which tools such as VCR.py replace with classes that have no socket."""
        try:
            with contextlib.ExitStack() as on_failure:
                sock = on_failure.enter_context(self._open(seconds))
                with contextlib.suppress(OSError):  # some sandboxes lack it
                    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                if self.node.https:
                    tls = self.tls = self.tls or ssl._create_default_https_context()  # the hook that http.client obeys
                    sock = tls.wrap_socket(sock, server_hostname=self.node.host)
                on_failure.pop_all()
        except OSError as error:
            raise _Unreachable(str(error)) from error
        return sock

    def _open(self, seconds: float) -> socket.socket:
        """Divides the time among the node's addresses.

        A lookup cannot interrupt a connect to an address that is gone. So while one runs, each address gets two shorter tries.
        """
        deadline = time.monotonic() + seconds
        tries = (2 if self.node.is_resolving else 1) * self.node.ips
        failure = OSError("the name has no address")
        for n, ip in enumerate(tries):
            if ip not in self.node.ips:
                continue
            try:
                sock = socket.create_connection((ip, self.node.port), _seconds_until(deadline) / (len(tries) - n))
            except OSError as error:
                failure = error
                continue
            sock.settimeout(max(_seconds_until(deadline), seconds / 2))  # for TLS; this thread may have been the slow one
            return sock
        raise failure

    def close_idle(self) -> None:
        with contextlib.suppress(IndexError):  # another thread may take the last one
            while True:
                self.idle.pop()[0].close()

    def __del__(self) -> None:
        for connection, _, _ in self.idle:
            connection.close()


def _seconds_until(deadline: float) -> float:
    return max(deadline - time.monotonic(), 0.001)  # with 0, a socket would not block


def _discard_unsent(sock: socket.socket) -> None:
    """Makes close reset the connection. Otherwise the kernel could deliver the request after its retry has counted."""
    with contextlib.suppress(OSError):  # it is closed already
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


def _read_first_part(sock: socket.socket, seconds: float, on_late: Callable[[], None] | None) -> bytes:
    if on_late:
        sock.settimeout(seconds * _LATE_SHARE)
        try:
            return sock.recv(_READ_BYTES)
        except socket.timeout:
            on_late()
        sock.settimeout(seconds * (1 - _LATE_SHARE))
    return sock.recv(_READ_BYTES)


def _is_open(sock: socket.socket) -> bool:
    """Reports whether an idle connection is still usable."""
    sock.setblocking(False)
    try:
        sock.recv(1)
        return False  # closed by the node, or has unsolicited data
    except OSError as error:
        return isinstance(error, (BlockingIOError, ssl.SSLWantReadError))
    finally:
        sock.setblocking(True)  # with eventlet and TLS, settimeout would not undo it


# --------------------------------------------------------------------------------------------------------------------------------
# outages.py: Reports the requests that have passed without a node.

_OUTAGE_PAUSE = 0.5  # an outage is reported once nothing has passed undecided for so many seconds
_OUTAGE_SECONDS = 60  # or once it has lasted so long
_OUTAGE_GAP = 60  # a pause of so many seconds begins a new outage
_REPORT_AGAIN_SECONDS = 5  # after no node has taken a report
_MAX_OUTAGE_SCOPES = 16  # keys and rules whose outages are kept apart
_MAX_OUTAGE_AGE = 365 * 86400


class _Outage:
    """Requests that have passed without a node. `scope` has the policy, rule or key that all of them share."""

    def __init__(self, scope: dict[str, str]) -> None:
        self.fields: dict[str, Any] = {**scope, "id": uuid.uuid4().hex, "requests": 0, "timeouts": 0}
        self.first = self.last = time.monotonic()

    def item(self) -> _Item:
        now = time.monotonic()
        first_age, last_age = (int(min(max(now - at, 0), _MAX_OUTAGE_AGE) * 1000) for at in (self.first, self.last))
        return _Item.of({**self.fields, "first_age_ms": first_age, "last_age_ms": last_age})


class _Outages:
    """Tells a node how many requests have passed undecided, so that usage reports show them as a gap.

    It has a thread while there is something to report. The asyncio client uses it too: an outage can outlast its event loop.
    """

    def __init__(self, nodes: list[_Node], headers: Mapping[str, str], timeout: float, tls: ssl.SSLContext | None) -> None:
        self._nodes = nodes
        self._headers = headers
        self._timeout = timeout
        self._tls = tls
        self._start_anew()

    def _start_anew(self) -> None:
        self._lock = threading.Lock()
        self._open: dict[str, _Outage] = {}  # by scope
        self._closed: list[_Outage] = []  # these never change, because a node counts each ID once
        self._has_thread = False
        self._pid = os.getpid()

    def are_pending(self) -> bool:
        return bool(self._open or self._closed) and self._pid == os.getpid()

    def add(self, check: Mapping[str, Any], has_timed_out: bool) -> None:
        if self._pid != os.getpid():  # the parent of a fork reports its own
            self._start_anew()
        with self._lock:
            now = time.monotonic()
            self._close(lambda outage: now - outage.last >= _OUTAGE_GAP)
            scope = self._scope_of(check)
            outage = self._open.get(repr(scope)) or self._open.setdefault(repr(scope), _Outage(scope))
            outage.last = time.monotonic()
            outage.fields["requests"] += 1
            outage.fields["timeouts"] += has_timed_out
            if not self._has_thread:
                with contextlib.suppress(RuntimeError):  # the interpreter is shutting down
                    threading.Thread(target=self._run, name="stint-outages", daemon=True).start()
                    atexit.register(self.flush)
                    self._has_thread = True

    def flush(self) -> None:
        """Makes a last attempt, which takes about a second at most."""
        if not self.are_pending():
            return
        nodes = sorted(self._nodes, key=lambda node: node.failures)
        self._report(nodes, min(self._timeout, 1.0) / len(nodes), lambda _: True)

    def _scope_of(self, check: Mapping[str, Any]) -> dict[str, str]:
        """Returns the narrowest scope for which there is room."""
        key = _text(check.get("key"))
        if key:
            wide = {"rule": "inline"}
            narrow = {**wide, "key": key} if key.isprintable() and len(key.encode()) <= _MAX_KEY_BYTES else wide
        else:
            wide = {"policy": str(check["policy"])} if check.get("policy") else {}
            narrow = {**wide, "rule": check["rule"]} if check.get("rule") else wide
        for scope, room in ((narrow, _MAX_OUTAGE_SCOPES), (wide, 2 * _MAX_OUTAGE_SCOPES)):
            if repr(scope) in self._open or len(self._open) < room:
                return scope
        return {}

    def _close(self, is_due: Callable[[_Outage], bool]) -> None:
        for name, outage in list(self._open.items()):
            if is_due(outage) and len(self._closed) < _MAX_OUTAGES:
                self._closed.append(self._open.pop(name))

    def _run(self) -> None:
        def is_due(outage: _Outage) -> bool:
            return time.monotonic() >= min(outage.last + _OUTAGE_PAUSE, outage.first + _OUTAGE_SECONDS)

        while True:
            time.sleep(_OUTAGE_PAUSE)
            nodes = [node for node in self._nodes if not node.failures]  # the probes find the others
            if nodes and not self._report(nodes, self._timeout, is_due):
                time.sleep(_REPORT_AGAIN_SECONDS)
            with self._lock:
                if not self.are_pending():
                    atexit.unregister(self.flush)
                    self._has_thread = False
                    return

    def _report(self, nodes: list[_Node], seconds: float, is_due: Callable[[_Outage], bool]) -> bool:
        """Returns False if no node takes what is due. A gateway may not pass the route."""
        with self._lock:
            self._close(is_due)
            outages = list(self._closed)
        for node in nodes if outages else ():
            report = _OutageReport(self._headers, outages)
            try:
                response = _Pool(node, self._tls).post(report, seconds)
            except OSError:
                continue
            if response.status == 400:
                _log.warning("usage reports will not show an outage: %s", response.body.decode(errors="replace"))
            if response.status in (204, 400):
                with self._lock:
                    self._closed = [outage for outage in self._closed if outage not in outages]
                return True
        return not outages


class _OutageReport(_Request):
    route = _UNDECIDED

    def __init__(self, headers: Mapping[str, str], outages: list[_Outage]) -> None:
        self.headers = headers
        self._outages = outages

    def encode(self, seconds: float) -> bytes:
        return b'{"outages":[%s]}' % b",".join(outage.item().json for outage in self._outages)


# --------------------------------------------------------------------------------------------------------------------------------
# url.py: Reads a client's URL or its list of addresses. No error quotes them, because any part of a malformed one may be a token.

_ADDRESS_STARTS = {"stint": "", "http": "", "stints": "https://", "https": "https://", "memory": ""}
_HOST_AND_PORT = re.compile(r"(?:\[[^\]]+\]|[^\s:#\[\]]+):([0-9]{1,5})")
_ONLY_HOST = re.compile(r"\[[^\]]+\]|[A-Za-z0-9_.-]+")
_DEFAULT_PORT = 7070  # only with our own schemes, because http:// implies another
_NO_NODE = "list at least one node, such as 10.0.0.1:7070"


class _Target(NamedTuple):
    """What a URL says."""

    addresses: tuple[str, ...] = ()
    is_memory: bool = False
    token: str = ""
    timeout: float = 1.0
    key_prefix: str = ""


def _target_of(given: str | Sequence[str]) -> _Target:
    """Raises ValueError. One table of cases tests all clients."""
    if not given:
        raise ValueError(f"the URL or list of addresses is empty: {_NO_NODE}")
    if isinstance(given, str):
        targets = [_parse_url(given)]
    else:
        targets = [_parse_url(entry) if re.match(r"(?i)\s*(stints?|memory)://", entry) else _Target((entry,)) for entry in given]
    if len({target._replace(addresses=()) for target in targets}) > 1:
        raise _bad_url("the entries of the list have different settings, so pass one URL as a string")
    if not re.fullmatch(r"[A-Za-z0-9_.:/-]{0,32}", targets[0].key_prefix):  # the storage for `limits` takes any
        raise _bad_url("key_prefix must have up to 32 letters, digits and _.:/-")
    return targets[0]._replace(addresses=tuple(address for target in targets for address in target.addresses))


def _parse_url(url: str) -> _Target:
    url = url.strip()
    scheme, _, rest = (url if re.match(r"[^:/]*://", url) else f"stint://{url}").partition("://")
    if scheme.lower() not in _ADDRESS_STARTS:
        raise _bad_url("its scheme must be stint://, stints:// for TLS, or memory://")
    rest, _, query = rest.partition("?")
    credentials, _, location = rest.removesuffix("/").rpartition("@")
    options = dict(parse_qsl(query, keep_blank_values=True))
    if not options.keys() <= {"key_prefix", "timeout"}:
        raise _bad_url("its query takes only key_prefix and timeout")
    target = _Target(timeout=_timeout_of(options.get("timeout", 1.0)), key_prefix=options.get("key_prefix", ""))
    if scheme.lower() == "memory":
        if location or credentials:
            raise _bad_url("memory:// takes no address")
        return target._replace(is_memory=True)
    if "://" in credentials:
        raise _bad_url("it has one scheme and one token, before the first address")
    token = unquote(credentials.removeprefix(":"))  # a URL for Redis has the colon
    if not re.fullmatch(r"[ -~]*", token):
        raise _bad_url("its token must be printable ASCII")
    has_default_port = url.lower().startswith(("stint://", "stints://"))
    return target._replace(addresses=_addresses_in(scheme, location, has_default_port), token=token)


def _addresses_in(scheme: str, location: str, has_default_port: bool) -> tuple[str, ...]:
    hosts = [host.strip().removeprefix(f"{scheme}://") for host in location.split(",") if host.strip()]
    if not hosts:
        raise _bad_url(_NO_NODE)
    if has_default_port:
        hosts = [f"{host}:{_DEFAULT_PORT}" if _ONLY_HOST.fullmatch(host) else host for host in hosts]
    for number, host in enumerate(hosts, 1):
        if "/" in host:
            raise _bad_url("it has one scheme and no path")
        match = _HOST_AND_PORT.fullmatch(host)
        if not match or not 1 <= int(match[1]) <= 65535:
            raise _bad_url(f"address {number} is not HOST:PORT, such as 10.0.0.1:7070")
    return tuple(_ADDRESS_STARTS[scheme.lower()] + host for host in hosts)


def _timeout_of(seconds: str | float) -> float:
    with contextlib.suppress(ValueError):
        if 0 < float(seconds) < math.inf:
            return float(seconds)
    raise ValueError("Stint's timeout must be a positive number of seconds")


def _bad_url(reason: str) -> ValueError:
    return ValueError(f"invalid Stint URL: {reason}")


# --------------------------------------------------------------------------------------------------------------------------------
# cluster.py: The state that the blocking client, the asyncio client and the middleware work on.

_PROBE_SECONDS = 60  # how long the probes go on after the application's last call


class _Cluster:
    """A client's nodes, settings and counts."""

    def __init__(
        self,
        addresses: str | Sequence[str],
        token: str | None,
        timeout: float | None,
        on_error: str | None,
        trace_context: Callable[[dict[str, str]], object] | None,
        instances: int,
        tls: ssl.SSLContext | None,
    ) -> None:
        if on_error not in (None, "allow", "deny", "local"):
            raise ValueError(f'on_error must be "allow", "deny" or "local", got {on_error!r}')
        if not isinstance(instances, int) or instances < 1:
            raise ValueError(f"instances must be an integer of at least 1, got {instances!r}")
        target = _target_of(addresses)
        token = token or target.token
        self.nodes = random.sample([_Node(a) for a in target.addresses], len(target.addresses))  # spreads the load
        self.memory = _Memory() if target.is_memory else None  # replaces the nodes
        self.key_prefix = target.key_prefix
        self.headers = {"Content-Type": "application/json", **({"Stint-Token": token} if token else {})}
        self.timeout = target.timeout if timeout is None else timeout
        self.dns = _DNSNames(self.nodes, self.timeout)
        if len(self.nodes) > 1 or self.dns.names:
            self.headers["Stint-Holders"] = "true"
        self.holders = _Holders(self.dns)
        self.fail_open = on_error != "deny"  # "local" fails open where it knows no limit
        self.has_on_error = on_error is not None  # it then takes precedence over a policy's failure_mode
        self.is_local = on_error == "local"
        self.local = _Local(instances)  # a middleware's limits and fallback use it too
        self.outages = _Outages(self.nodes, self.headers, self.timeout, tls)
        self.waits: set[_Waiter] = set()
        self._name = uuid.uuid4().hex
        self._trace_context = trace_context
        self._last_call = 0.0
        self._counts = dict.fromkeys((*Stats._fields, "local_allowed", "local_denied"), 0)
        self._warned: set[str] = set()
        if tls and self.nodes and not any(node.https for node in self.nodes):
            self.warn_once("tls is set, but nothing is encrypted: start the URL with stints://, or each address with https://")

    def item_of(self, check: dict[str, Any]) -> _Item:
        return _Item.of_check(_with_key_prefix(self.key_prefix, check))

    def reset(self) -> None:
        if not self.memory:
            raise RuntimeError("reset() needs a memory:// client: in a cluster, run `stint reset`")
        self.memory.reset()

    def order(self, first: _Node | None) -> list[_Node]:
        """Returns the nodes to try, healthy ones first. If all are down, returns none so that calls fail fast."""
        now = self._last_call = time.monotonic()
        nodes = [node for node in self.nodes if node.down_until <= now]
        return sorted(nodes, key=lambda n: (n.failures > 0, n is not first, n.draining_until > now))

    @property
    def listener(self) -> str:
        """Names this client in its turns. A forked process must not take the wakes of its parent."""
        return f"{self._name}-{os.getpid()}"

    def needs_probe(self, node: _Node) -> bool:
        is_awaited = self.outages.are_pending() or time.monotonic() - self._last_call < _PROBE_SECONDS
        return node.failures > 0 and is_awaited and node in self.nodes

    def trace(self) -> dict[str, str]:
        """Returns the headers of the caller's trace."""
        headers: dict[str, str] = {}
        if not self._trace_context:
            return headers
        self._trace_context(headers)
        return {name: value for name, value in headers.items() if re.fullmatch(r"[ -~]*", value)}

    def undecided(self, error: str, has_timed_out: bool = False) -> Decision:
        decision = Decision(allowed=self.fail_open, via="unavailable", error=error)
        decision._unanswered = "timeout" if has_timed_out else "failure"
        return decision

    def refusal(self, error: ValueError) -> Decision:
        """Returns the decision for an item that a node has rejected. The cause may be user input, so it is not raised."""
        if re.match(r"checks\[\d+\]: (no policy is loaded|several policies are loaded|unknown policy)", str(error)):
            reason = str(error).partition(": ")[2]
            self.warn_once(f"on_error decides the checks: {reason}")  # the operator's mistake, not the caller's
            return self.undecided(reason)
        return _invalid(error)

    def warn_once(self, text: str) -> None:
        if text not in self._warned and len(self._warned) < 100:
            self._warned.add(text)
            _log.warning("stint: %s", text)  # without a configuration, logging prints only the message

    def has_paused(self, decision: Decision) -> bool:
        if decision["error"] and not decision["paused"]:
            _log.warning("cannot pause a key: %s", decision["error"])
        return bool(decision["paused"])

    def complete(self, check: Mapping[str, Any], decision: Decision) -> Decision:
        """Applies on_error="local" to the result of one attempt."""
        if self.is_local and check.get("attributes") is None:
            return self.local.complete(check, decision)
        if self.is_local and decision["via"] == "unavailable":
            self.warn_once('on_error="local" knows no limit for a check by attributes, so it is not enforced')
        return decision

    def finish(self, check: Mapping[str, Any], decision: Decision) -> Decision:
        """Completes and counts the only attempt of a check."""
        return self.count(check, self.complete(check, decision))

    def count(self, check: Mapping[str, Any], decision: Decision) -> Decision:
        """Counts the final decision of a check, and returns it."""
        if not check.get("settle") and not check.get("renew") and check.get("pause_ms") is None:
            self._counts["checks"] += 1
            if decision["via"] == "unavailable":
                self._counts["failed_open" if decision else "failed_closed"] += 1
            elif decision["via"] == "local":
                self._counts["local_allowed" if decision else "local_denied"] += 1
            if decision._unanswered and decision and _hits_of(check) > 0:
                self.outages.add(_usage_scope(self.key_prefix, check), decision._unanswered == "timeout")
        return decision

    def stats(self) -> Stats:
        stats = Stats(*(self._counts[name] for name in Stats._fields))
        stats.local_allowed, stats.local_denied = self._counts["local_allowed"], self._counts["local_denied"]
        return stats


# --------------------------------------------------------------------------------------------------------------------------------
# probe.py: The peeks that a client sends for its own sake. They do no I/O.

_PROBE_PAUSE = 0.25  # seconds between two probes of a node that has failed


class _Peek(_Batch):
    """A peek for one node that nobody waits for. The response has the node's name."""

    def __init__(self, cluster: _Cluster, key: object = "stint-client-probe-0", limits: Any = ("1/1s",)) -> None:
        super().__init__(cluster, _CHECK, [_Item.of({"key": key, "limits": limits, "hits": 0})])

    def record_response(self, node: _Node, response: _Response) -> None:
        with contextlib.suppress(ValueError):
            node.name = response.answers(_CHECK, 1).node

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


def _prompt_failover(batch: _Batch, start_peek: Callable[[_Peek, _Node], None]) -> None:
    """Peeks at a key through another node, because its holder is late.

    Only a forward shows the cluster that a holder hangs, and a failover that began with the retry would end too late.
    """
    others = [node for node in batch.cluster.order(None) if node is not batch.holder]
    check = batch.items[0].fields
    if others:
        start_peek(_Peek(batch.cluster, check.get("key"), check.get("limits")), others[0])


# --------------------------------------------------------------------------------------------------------------------------------
# wait.py: Keeps the place of a check in a node's queue. It does no I/O.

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
        self.item = item._replace(wait=self)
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


# --------------------------------------------------------------------------------------------------------------------------------
# client.py: The blocking client.


class Client:
    """Sends checks to the nodes of one cluster. It is safe for concurrent use.

    addresses:     a URL such as stint://10.0.0.1:7070,10.0.0.2:7070 or memory://, or a list of HOST:PORT and https://HOST:PORT
    token:         the token to send, if the nodes require one; by default, the URL's
    timeout:       the total time for a request in seconds, including failover; by default, the URL's or 1
    on_error:      the decision if no node responds: "allow" (fail open), "deny" (fail closed), or "local";
                   by default "allow", except that middleware follows a policy's failure_mode
    instances:     the number of processes that share the limits; with "local", each enforces its share by itself
    tls:           an ssl.SSLContext, if the system does not trust the nodes' CA
    trace_context: a function that writes the current trace's headers into a dict, such as opentelemetry.propagate.inject
    """

    def __init__(
        self,
        addresses: str | Sequence[str],
        token: str | None = None,
        timeout: float | None = None,
        on_error: Literal["allow", "deny", "local"] | None = None,
        tls: ssl.SSLContext | None = None,
        trace_context: Callable[[dict[str, str]], object] | None = None,
        instances: int = 1,
    ) -> None:
        self._cluster = _Cluster(addresses, token, timeout, on_error, trace_context, instances, tls)
        self._tls = tls
        self._pools = {node: _Pool(node, tls) for node in self._cluster.nodes}
        self._dns_version = 0  # of the pools
        self._probes: dict[_Node, threading.Thread] = {}
        self._polls: dict[_Node, threading.Thread] = {}
        self._starting_poll = threading.Lock()
        self._settling = threading.Semaphore(_MAX_SETTLING)

    def allow(self, key: object, *limits: str, hits: float = 1, wait: float = 0.0, **more: Any) -> Decision:
        """Spends hits under all limits or none. Waits up to `wait` seconds for its turn.

        Other keyword arguments are sent as fields of the check.
        """
        return self._decide({"key": key, "limits": limits, "hits": hits, **more}, wait)

    def check(
        self, attributes: Mapping[str, object], policy: str | None = None, render: bool = False, wait: float = 0.0
    ) -> Decision:
        """Checks a request against the nodes' policy, given its method, path, host, ip and other attributes."""
        return self._decide({"attributes": attributes, "policy": policy, "render": render}, wait)

    def acquire(self, key: object, *limits: str, hits: float = 1, wait: float = 0.0, **more: Any) -> Job:
        """Starts a job by reserving hits, or a slot under a limit such as "20 concurrent max=5m".

        Raises Denied if the limits do not allow it within `wait` seconds. Other keyword arguments, such as tenant,
        are sent as fields of the check.
        """
        check = {"key": key, "limits": limits, "id": uuid.uuid4().hex, **more}
        decision = self._decide({**check, "hits": hits, "reserve": True}, wait)
        if not decision:
            if decision["via"] in ("unavailable", "local"):  # a node may have made the reservation anyway
                self._settle({**check, "hits": 0})
            raise Denied(decision)
        return Job(self, check, decision)

    def pause(self, key: object, seconds: float) -> bool:
        """Makes the whole cluster deny a key for up to an hour, and spends nothing. The latest deadline wins.

        Returns whether the key is paused. If that has failed, the log says why.
        """
        return self._cluster.has_paused(self._decide(_pause_check(key, seconds)))

    def batch(self, checks: Iterable[dict[str, Any]]) -> list[Decision]:
        """Sends up to 1000 checks in the API's format. If one is invalid, raises ValueError and spends nothing."""
        batch = _Batch(self._cluster, _CHECK, [self._cluster.item_of(c) for c in checks], trace=self._cluster.trace())
        self._send(batch)
        return [self._cluster.finish(item.fields, decision) for item, decision in zip(batch.items, batch.decisions)]

    def stats(self) -> Stats:
        """Returns how many checks this client has decided, and how many of them without a node."""
        return self._cluster.stats()

    def reset(self) -> None:
        """Clears the counters, slots and pauses of a memory:// client. Any other client raises RuntimeError."""
        self._cluster.reset()

    def _decide(self, check: dict[str, Any], wait: float = 0.0) -> Decision:
        item, trace = self._cluster.item_of(check), self._cluster.trace()
        if wait > 0:
            return self._cluster.count(check, self._wait(item, trace, wait))
        return self._cluster.finish(item.fields, self._call(_Batch(self._cluster, _CHECK, [item], trace=trace)))

    def _wait(self, item: _Item, trace: dict[str, str], seconds: float) -> Decision:
        """Repeats a check until its decision is final."""
        woken = threading.Event()
        wait = _Wait(self._cluster, item, seconds, woken.set)
        try:
            while True:
                woken.clear()
                decision = wait.complete(self._call(_Batch(self._cluster, _CHECK, [wait.item], trace=trace)))
                pause = wait.record(decision)
                if pause is None:
                    return decision
                if decision._node:
                    self._listen(decision._node)
                woken.wait(pause)
        finally:
            if departure := wait.end():
                with contextlib.suppress(RuntimeError):  # the interpreter is shutting down
                    threading.Thread(target=self._call, args=(_Batch(self._cluster, _CHECK, [departure]),), daemon=True).start()

    def _listen(self, node: _Node) -> None:
        with self._starting_poll:
            if node.needs_poll() and not _is_alive(self._polls.get(node)):
                poll = self._polls[node] = threading.Thread(target=self._poll, args=(node,), name="stint-wakes", daemon=True)
                with contextlib.suppress(RuntimeError):  # the interpreter is shutting down
                    poll.start()

    def _poll(self, node: _Node) -> None:
        """Receives the wakes of all checks that wait through a node."""
        while node.needs_poll():
            poll = _Poll(self._cluster)
            self._attempt(poll, node, poll.time_left)
            if pause := poll.pause():
                time.sleep(pause)

    def _call(self, batch: _Batch) -> Decision:
        """Sends a batch of one item."""
        try:
            self._send(batch)
        except ValueError as error:
            return self._cluster.refusal(error)
        return batch.decisions[0]

    def _send(self, batch: _Batch) -> None:
        self._follow_names()
        if self._cluster.dns.grace_left():
            self._await_lookup(batch, self._cluster.dns.grace_left)
        while True:
            for node, seconds in batch.attempts():
                on_late = functools.partial(_prompt_failover, batch, self._start_peek) if node is batch.holder else None
                self._attempt(batch, node, seconds, on_late)
            if not batch.start_lookup():
                break
            self._await_lookup(batch, batch.time_for_lookup)
            if not batch.has_new_addresses():
                break
        if self._cluster.holders.take_identification() and len(self._cluster.nodes) > 1:
            for node in self._cluster.nodes:
                self._start_peek(_Peek(self._cluster), node)
        for node in self._cluster.nodes:
            if node.failures and not _is_alive(self._probes.get(node)):
                probe = self._probes[node] = threading.Thread(target=self._probe, args=(node,), name="stint-probe", daemon=True)
                with contextlib.suppress(RuntimeError):  # the interpreter is shutting down
                    probe.start()

    def _await_lookup(self, batch: _Batch, seconds_left: Callable[[], float]) -> None:
        ended = threading.Event()
        with self._cluster.dns.listening(ended.set):
            while seconds := seconds_left():
                began = time.monotonic()
                ended.wait(seconds)
                ended.clear()
                batch.time_left -= min(time.monotonic() - began, seconds)

    def _follow_names(self) -> None:
        dns = self._cluster.dns
        dns.refresh()
        if self._dns_version == dns.version:
            return
        self._dns_version = dns.version
        for gone in set(self._pools).difference(self._cluster.nodes):
            self._pools.pop(gone, None)
            self._probes.pop(gone, None)
            self._polls.pop(gone, None)

    def _start_peek(self, peek: _Peek, node: _Node) -> None:
        with contextlib.suppress(RuntimeError):  # the interpreter is shutting down
            threading.Thread(target=self._attempt, args=(peek, node, peek.time_left), name="stint-peek", daemon=True).start()

    def _attempt(self, batch: _Batch, node: _Node, seconds: float, on_late: Callable[[], None] | None = None) -> None:
        began = time.monotonic()
        pool = self._pools.get(node) or self._pools.setdefault(node, _Pool(node, self._tls))
        try:
            batch.record_response(node, pool.post(batch, seconds, on_late))
        except OSError as error:
            batch.record_failure(node, error)
        batch.time_left -= min(time.monotonic() - began, seconds)

    def _probe(self, node: _Node) -> None:
        """Finds out when a node responds again, so that no caller has to."""
        while self._cluster.needs_probe(node):
            self._follow_names()
            self._attempt(_Probe(self._cluster), node, self._cluster.timeout)
            if node.failures:
                time.sleep(_PROBE_PAUSE)

    def _settle(self, check: dict[str, Any]) -> Decision:
        """Settles a job. If no node can decide, retries in a background thread."""
        check = {**check, "settle": True}
        decision = self._decide(check)
        if decision["via"] == "unavailable" and self._settling.acquire(blocking=False):
            with contextlib.suppress(RuntimeError):  # the interpreter is shutting down
                threading.Thread(target=self._settle_later, args=(check,), daemon=True).start()
        return decision

    def _settle_later(self, check: dict[str, Any]) -> None:
        """Retries for a minute. After that, the reserved hits stay spent and the slot expires."""
        deadline = time.monotonic() + _SETTLE_SECONDS
        while time.monotonic() < deadline:
            time.sleep(1)
            if self._decide(check)["via"] != "unavailable":
                break
        self._settling.release()


def _is_alive(thread: threading.Thread | None) -> bool:
    return thread is not None and thread.is_alive()
