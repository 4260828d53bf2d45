"""A client for Stint, a distributed rate limiter. Install the package, or copy stint.py into your project.

It requires Python 3.9 or later and has no dependencies.

    import stint

    limiter = stint.Client(["10.0.0.1:7070", "10.0.0.2:7070"])  # create one per process; it is thread-safe
    decision = limiter.allow("account:42", "100/1m")
    if not decision:
        print(f"too many requests: retry in {decision.retry_after} s")

The package adds an asyncio client (stint.aio) and middleware (stint.asgi, stint.wsgi).
"""

from __future__ import annotations

import contextlib
import http.client
import json
import logging
import math
import os
import random
import re
import socket
import threading
import time
import uuid
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Literal, NamedTuple
from urllib.parse import urlsplit

if TYPE_CHECKING:
    import ssl

_log = logging.getLogger("stint")

_IDLE_SECONDS = 60  # an idle connection is not reused after this time
_SETTLE_SECONDS = 60  # how long a failed settlement is retried
_MAX_SETTLING = 100  # settlements that are retried at once


class Decision(dict[str, Any]):
    """The result of one check: a dict with the API's response fields. It is truthy if the check is allowed.

    Every field is present. If no limit applied, for example because no node responded, the numbers are 0.
    """

    def __init__(self, fields: Mapping[str, Any] | Iterable[tuple[str, Any]] = (), **more: Any) -> None:
        super().__init__(via="", limit=0, remaining=0, reset_ms=0, retry_ms=0, by="", rule="", current=0)
        self.update(never=False, repeat=False, settled=False, shadow=[], receipt="", error="")
        self.update(status=0, headers={}, body="")
        self.update(fields, **more)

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
    """Raised by Client.acquire if the limits do not allow the job to start."""

    @property
    def decision(self) -> Decision:
        decision: Decision = self.args[0]
        return decision


class Client:
    """Sends checks to the nodes of one cluster. It is safe for concurrent use.

    addresses: HOST:PORT of some or all nodes, or https://HOST:PORT for TLS
    token:     the token to send, if the nodes require one
    timeout:   the total time for a request in seconds, including failover
    on_error:  the decision if no node responds: "allow" (fail open) or "deny" (fail closed)
    tls:       an ssl.SSLContext, if the system does not trust the nodes' CA
    """

    def __init__(
        self,
        addresses: Sequence[str],
        token: str | None = None,
        timeout: float = 1.0,
        on_error: Literal["allow", "deny"] = "allow",
        tls: ssl.SSLContext | None = None,
    ) -> None:
        self._cluster = _Cluster(addresses, token, timeout, on_error)
        self._pools = {node: _Pool(node, tls) for node in self._cluster.nodes}
        self._settling = threading.Semaphore(_MAX_SETTLING)

    def allow(self, key: str, *limits: str, hits: int = 1, wait: float = 0.0, **more: Any) -> Decision:
        """Spends hits under all limits or none. Retries a denial for up to `wait` seconds.

        Other keyword arguments are sent as fields of the check.
        """
        return self._decide({"key": key, "limits": limits, "hits": hits, **more}, wait)

    def check(
        self, attributes: Mapping[str, str | None], policy: str | None = None, render: bool = False, wait: float = 0.0
    ) -> Decision:
        """Checks a request against the nodes' policy, given its method, path, host, ip and other attributes."""
        return self._decide({"attributes": dict(attributes), "policy": policy, "render": render}, wait)

    def acquire(self, key: str, *limits: str, hits: int = 1, wait: float = 0.0) -> Job:
        """Starts a job by reserving hits, or a slot under a limit such as "20 concurrent max=5m".

        Raises Denied if the limits do not allow it within `wait` seconds.
        """
        check = {"key": key, "limits": limits, "id": uuid.uuid4().hex}
        decision = self._decide({**check, "hits": hits, "reserve": True}, wait)
        if not decision:
            if decision["via"] == "unavailable":  # a node may have made the reservation anyway
                self._settle({**check, "hits": 0})
            raise Denied(decision)
        return Job(self, check, decision)

    def batch(self, checks: Iterable[dict[str, Any]]) -> list[Decision]:
        """Sends up to 1000 checks in the API's format. If one is invalid, raises ValueError and spends nothing."""
        batch = _Batch(self._cluster, checks)
        for node, deadline in batch.attempts():
            try:
                batch.record_response(node, self._pools[node].post(batch, deadline))
            except (OSError, http.client.HTTPException) as error:
                batch.record_failure(node, error)
        return batch.decisions

    def _decide(self, check: dict[str, Any], wait: float = 0.0) -> Decision:
        deadline = time.monotonic() + wait
        while True:
            try:
                decision = self.batch([check])[0]
            except ValueError as error:
                return _deny_invalid(error)
            pause = _retry_pause(decision, deadline)
            if pause is None:
                return decision
            time.sleep(pause)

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


class Job(contextlib.AbstractContextManager["Job"]):
    """A running job, returned by Client.acquire. End it by leaving its `with` block or calling settle()."""

    def __init__(self, client: Client, check: dict[str, Any], decision: Decision) -> None:
        self.decision = decision
        self.cost: int | None = None  # the actual cost in hits; None charges the reserved amount
        self.lost = False  # if true, the slot has expired and another job may hold it: stop the work
        self._client = client
        self._check = check
        self._ended = threading.Event()
        slot = _Slot(check["limits"], decision)
        if slot.lifetime:
            threading.Thread(target=self._renew, args=(slot,), daemon=True).start()

    def settle(self, cost: int | None = None) -> Decision:
        """Reports the actual cost and releases the slot. If no node responds, retries for a minute."""
        self._ended.set()
        return self._client._settle({**self._check, "hits": self.cost if cost is None else cost})

    def _renew(self, slot: _Slot) -> None:
        while not self.lost and not self._ended.wait(slot.renewal_interval):
            sent = time.monotonic()
            self.lost = not slot.record_renewal(sent, self._client._decide({**self._check, "renew": True}))

    def __exit__(self, *_: object) -> None:
        self.settle()


class _Pool:
    """The blocking connections to one node."""

    def __init__(self, node: _Node, tls: ssl.SSLContext | None) -> None:
        self.idle: list[tuple[http.client.HTTPConnection, float, int]] = []  # with the time of last use and the pid
        self.node = node
        self.tls = tls

    def post(self, batch: _Batch, deadline: float) -> _Response:
        connection = self._reuse() or self._connect(deadline - time.monotonic())
        try:
            connection.sock.settimeout(max(deadline - time.monotonic(), 0.001))
            connection.request("POST", "/v1/check", batch.body(deadline), batch.cluster.headers)
            response = connection.getresponse()
            body = response.read()
        except BaseException:
            connection.close()
            raise
        if not response.will_close:
            self.idle.append((connection, time.monotonic(), os.getpid()))
        return _Response(response.status, response.headers.get("Content-Type", ""), body)

    def _reuse(self) -> http.client.HTTPConnection | None:
        while True:
            try:
                connection, since, pid = self.idle.pop()
            except IndexError:
                return None
            if pid == os.getpid() and time.monotonic() - since < _IDLE_SECONDS and _is_open(connection.sock):
                return connection
            connection.close()

    def _connect(self, seconds: float) -> http.client.HTTPConnection:
        connection: http.client.HTTPConnection
        if self.node.https:
            connection = http.client.HTTPSConnection(self.node.host, self.node.port, timeout=seconds, context=self.tls)
        else:
            connection = http.client.HTTPConnection(self.node.host, self.node.port, timeout=seconds)
        try:
            connection.connect()
        except OSError as error:
            raise _NothingSpent(str(error)) from error
        return connection

    def __del__(self) -> None:
        for connection, _, _ in self.idle:
            connection.close()


def _is_open(sock: socket.socket) -> bool:
    """Reports whether an idle connection is still usable."""
    sock.setblocking(False)
    try:
        socket.socket.recv(sock, 1, socket.MSG_PEEK)
        return False  # closed by the node, or has unsolicited data
    except OSError as error:
        return isinstance(error, BlockingIOError)


# The rest of this file does no I/O. The asyncio client shares it.


class _NothingSpent(OSError):
    """A failure after which the node has certainly not counted the checks."""


class _Response(NamedTuple):
    status: int
    content_type: str
    body: bytes

    def decisions(self, count: int) -> list[Decision]:
        """Raises ValueError if a check is invalid, and OSError if the node failed."""
        try:
            fields = json.loads(self.body) if "json" in self.content_type else {}  # or a proxy's error page
            decisions = [Decision(d) for d in fields.get("decisions", ())]
        except (ValueError, TypeError, AttributeError) as error:
            raise OSError(f"malformed response: {error}") from error
        if len(decisions) == count:
            return decisions
        problem = fields.get("detail") or f"unexpected status {self.status} {http.client.responses.get(self.status, '')}"
        if self.status in (400, 413):
            raise ValueError(problem)
        if 300 <= self.status < 500 or self.status == 503:
            raise _NothingSpent(problem)
        raise OSError(problem)


class _Node:
    """One node's address and backoff state."""

    def __init__(self, address: str) -> None:
        url = urlsplit(address if "://" in address else "http://" + address)
        if url.scheme not in ("http", "https") or not url.hostname or not url.port:
            raise ValueError(f"invalid node address {address!r}: use HOST:PORT or https://HOST:PORT")
        self.address = address
        self.host: str = url.hostname
        self.port: int = url.port
        self.https = url.scheme == "https"
        self.failures = 0  # since the last response
        self.last_error = ""
        self.backoff_until = 0.0

    def fail(self, error: Exception) -> None:
        """Backs off from the node for a second."""
        self.last_error = f"{self.address} failed: {str(error) or type(error).__name__}"
        if self.failures == 0:
            _log.warning(self.last_error)
        self.failures += 1
        self.backoff_until = time.monotonic() + 1


class _Cluster:
    """A client's nodes and settings."""

    def __init__(self, addresses: Sequence[str], token: str | None, timeout: float, on_error: str) -> None:
        if on_error not in ("allow", "deny"):
            raise ValueError(f'on_error must be "allow" or "deny", got {on_error!r}')
        if not addresses:
            raise ValueError("addresses is empty: list at least one node, such as 10.0.0.1:7070")
        self.nodes = random.sample([_Node(a) for a in addresses], len(addresses))  # spreads the load
        self.headers = {"Content-Type": "application/json", **({"Stint-Token": token} if token else {})}
        self.timeout = timeout
        self.fail_open = on_error == "allow"

    def order(self) -> list[_Node]:
        """Returns the nodes to try, healthy ones first. If all are down, returns none so that calls fail fast."""
        now = time.monotonic()
        nodes = sorted(self.nodes, key=lambda n: n.backoff_until > now)
        if nodes[0].backoff_until > now and all(n.failures > 2 for n in nodes):
            return []
        nodes[0].backoff_until = now + 1 if nodes[0].failures else 0  # only one caller probes a failed node
        return nodes


class _Batch:
    """The failover state of one request: which checks are still to be sent, and to which node."""

    def __init__(self, cluster: _Cluster, checks: Iterable[dict[str, Any]]) -> None:
        self.cluster = cluster
        self.checks = [{"id": uuid.uuid4().hex, **c} if c.get("charge") else c for c in checks]
        error = cluster.nodes[0].last_error
        self.decisions = [Decision(allowed=cluster.fail_open, via="unavailable", error=error) for _ in self.checks]
        self.pending = list(range(len(self.checks)))  # the indexes of checks without a decision
        self.retried = False

    def attempts(self) -> Iterator[tuple[_Node, float]]:
        """Yields a node and a deadline for as long as checks are pending and time remains."""
        deadline = time.monotonic() + self.cluster.timeout
        nodes = self.cluster.order()
        for node in nodes:
            now = time.monotonic()
            seconds = deadline - now
            if node is not nodes[-1]:
                seconds *= 0.25 if node.failures else 0.75  # leave time for failover
            if not self.pending or seconds < 0.001:
                return
            yield node, now + seconds

    def body(self, deadline: float) -> bytes:
        milliseconds = int((deadline - time.monotonic()) * 900)  # the node must time out before the client
        checks = [self.checks[n] for n in self.pending]
        return json.dumps({"checks": checks, "timeout_ms": min(max(milliseconds, 1), 10000)}).encode()

    def record_response(self, node: _Node, response: _Response) -> None:
        for n, decision in zip(self.pending, response.decisions(len(self.pending))):
            self.decisions[n] = decision
        node.failures = 0
        self.pending = [n for n in self.pending if self.decisions[n]["via"] == "unavailable"]
        self._drop_unsafe_retries()

    def record_failure(self, node: _Node, error: Exception) -> None:
        node.fail(error)
        for n in self.pending:
            self.decisions[n]["error"] = node.last_error
        if not isinstance(error, _NothingSpent):
            self._drop_unsafe_retries()

    def _drop_unsafe_retries(self) -> None:
        self.pending = [n for n in self.pending if self._may_retry(self.checks[n])]
        self.retried = True

    def _may_retry(self, check: dict[str, Any]) -> bool:
        """Reports whether to retry a check that a node may have counted."""
        if check.get("id") or check.get("hits") == 0:  # it counts only once, or not at all
            return True
        is_refund = (check.get("hits") or 1) < 0
        return not self.retried and not is_refund


class _Slot:
    """The expiry of a job's concurrency slot. The lifetime is 0 if the job holds none."""

    def __init__(self, limits: Sequence[str], decision: Decision) -> None:
        lifetimes = [_parse_duration(text) for text in re.findall(r"concurrent\s+max=(\S+)", "\n".join(limits))]
        self.lifetime = 0.0 if decision["via"] in ("unavailable", "full") else min(lifetimes, default=0.0)
        self.renewal_interval = self.lifetime / 3
        self.expires = time.monotonic() + self.lifetime

    def record_renewal(self, sent: float, decision: Decision) -> bool:
        """Returns whether the job still holds the slot."""
        if decision and decision["via"] != "unavailable":
            self.expires = sent + self.lifetime
        return not decision["never"] and time.monotonic() < self.expires


def _parse_duration(text: str) -> float:
    """Returns the seconds in a duration such as 1h30m or 1.5h."""
    units = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400, "w": 604800}
    return sum(float(number) * units[unit] for number, unit in re.findall(r"([\d.]+)(ms|[smhdw])", text))


def _deny_invalid(error: ValueError) -> Decision:
    """Returns the denial of an invalid check. The cause may be user input, so the client does not raise."""
    _log.warning("invalid check denied: %s", error)
    return Decision(allowed=False, never=True, error=str(error), status=400, headers={}, body="bad request\n")


def _retry_pause(decision: Decision, deadline: float) -> float | None:
    """Returns the seconds to wait before a denied check is retried, or None if the decision is final."""
    pause: float = (decision["retry_ms"] or 1000) / 1000
    if decision or decision["never"] or time.monotonic() + pause > deadline:
        return None
    return pause
