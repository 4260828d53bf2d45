"""The blocking client."""

import contextlib
import threading
import time
import uuid
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Literal

from stint._code_keys import resets_of_caller
from stint._core.batch import _Batch
from stint._core.check import _pause_check
from stint._core.cluster import _Cluster
from stint._core.decision import Denied
from stint._core.item import _Item
from stint._core.job import _MAX_SETTLING, _SETTLE_SECONDS, Job
from stint._core.pool import _Pool
from stint._core.probe import _PROBE_PAUSE, _Peek, _Probe, _late_handler
from stint._core.routes import _CHECK
from stint._core.wait import _Poll, _Wait

lazy import ssl
lazy from stint._core.decision import Decision
lazy from stint._core.node import _Node
lazy from stint._core.stats import Stats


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
        self._is_closed = False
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

    def reset_caller(self, name: str, limits: str | Sequence[str], caller: object) -> bool:
        """Clears a caller's hits and lockouts under a limit in code, and returns whether a node has done so.

        `caller` is what the limit's key function returns, or the client's address.
        """
        checks = resets_of_caller(name, limits, caller)
        return self._cluster.has_reset(checks, self.batch(checks))

    def close(self) -> None:
        """Reports an outage if one is pending, and closes the connections. Calls that still come keep none open."""
        self._is_closed = True
        self._cluster.stop_probes()
        self._cluster.outages.flush()
        for pool in list(self._pools.values()):
            pool.close_idle()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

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
                _start_thread("stint-leave", self._call, _Batch(self._cluster, _CHECK, [departure]))

    def _listen(self, node: _Node) -> None:
        with self._starting_poll:
            if node.needs_poll() and not _is_alive(self._polls.get(node)):
                self._polls[node] = _start_thread("stint-wakes", self._poll, node)

    def _poll(self, node: _Node) -> None:
        """Receives the wakes of all checks that wait through a node."""
        while node.needs_poll():
            poll = _Poll(self._cluster)
            self._attempt(poll, node, poll.time_left)
            if pause := poll.pause():
                time.sleep(pause)

    def _call(self, batch: _Batch) -> Decision:
        """Sends a batch, and returns the decision of its first item."""
        try:
            self._send(batch)
        except ValueError as error:
            return self._cluster.refusal(error)
        return batch.decisions[0]

    def _send(self, batch: _Batch) -> None:
        if self._cluster.dns.names:
            self._follow_names()
        for node, seconds in batch.steps():
            if node:
                self._attempt(batch, node, seconds, _late_handler(batch, node, self._start_peek))
            else:
                threading.Event().wait(seconds)  # an application's tests may have replaced time.sleep
        if self._cluster.holders.take_identification() and len(self._cluster.nodes) > 1:
            for node in self._cluster.nodes:
                self._start_peek(_Peek(self._cluster), node)
        for node in self._cluster.nodes:
            if node.failures and not _is_alive(self._probes.get(node)):
                self._probes[node] = _start_thread("stint-probe", self._probe, node)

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
        _start_thread("stint-peek", self._attempt, peek, node, peek.time_left)

    def _attempt(self, batch: _Batch, node: _Node, seconds: float, on_late: Callable[[], None] | None = None) -> None:
        began = time.monotonic()
        pool = self._pools.get(node) or self._pools.setdefault(node, _Pool(node, self._tls))
        try:
            batch.record_response(node, pool.post(batch, seconds, on_late))
        except OSError as error:
            batch.record_failure(node, error)
        batch.time_left -= min(time.monotonic() - began, seconds)
        if self._is_closed:
            pool.close_idle()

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
            _start_thread("stint-settle", self._settle_later, check)
        return decision

    def _settle_later(self, check: dict[str, Any]) -> None:
        """Retries for a minute. After that, the reserved hits stay spent and the slot expires."""
        deadline = time.monotonic() + _SETTLE_SECONDS
        while time.monotonic() < deadline:
            time.sleep(1)
            if self._decide(check)["via"] != "unavailable":
                break
        self._settling.release()


def _start_thread(name: str, target: Callable[..., object], *args: object) -> threading.Thread:
    thread = threading.Thread(target=target, args=args, name=name, daemon=True)
    with contextlib.suppress(RuntimeError):  # the interpreter is shutting down
        thread.start()
    return thread


def _is_alive(thread: threading.Thread | None) -> bool:
    return thread is not None and thread.is_alive()
