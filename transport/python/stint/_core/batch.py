"""Decides where a call goes next, and what may be retried. It does no I/O."""

import os
import time
from collections.abc import Iterator, Mapping

from stint._core.check import _is_refund
from stint._core.decision import Decision
from stint._core.item import _Item
from stint._core.request import _Request
from stint._core.response import _Busy, _NothingSpent, _StaleConnection, _Unreachable, _Unsupported
from stint._core.routes import _BEGIN, _CHECK

lazy from stint._core.cluster import _Cluster
lazy from stint._core.node import _Node
lazy from stint._core.response import _Response
lazy from stint._core.routes import _Route

_NO_ROUTE_SECONDS = 10  # how long a gateway in front of a node is taken to pass only checks
_DRAINING_SECONDS = 10  # how long other nodes are preferred to one that shuts down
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
        self.holder = cluster.holders.find(items)  # of all its keys
        self.is_busy = False  # a node has had no room for the call
        self._answers: dict[int, Decision] = {}
        self._error = cluster.nodes[0].last_error if cluster.nodes else ""
        self._untried: list[_Node] = []
        self._first = first or self.holder
        self._retried = False
        self._is_asked_for_plain_keys = False  # by the node of its latest attempt, which also gets the next one
        self._set_aside: list[int] = []  # what that node could not decide, while it gets the plain keys
        self._lacks_route = False
        self._has_timed_out = False  # in its latest failure
        self._began = time.time()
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

    def steps(self) -> Iterator[tuple[_Node | None, float]]:
        """Yields each node to try, with its seconds. None in its place means to sleep for those."""
        if self.cluster.dns.names:
            yield from ((None, pause) for pause in self._pauses_for_refresh())
        while True:
            yield from self._attempts()
            if not self.cluster.dns.names or not self.pending or self._has_response or self.time_left < 0.001:
                return
            yield from ((None, pause) for pause in self._pauses_for_lookup())
            if not self._has_new_addresses():
                return

    def _attempts(self) -> Iterator[tuple[_Node, float]]:
        """Yields a node and its seconds for as long as items are pending and time remains."""
        if self.cluster.memory:
            self._answers = dict(enumerate(self.cluster.memory.decide_all(self.items)))
            return
        self._dns_version = self.cluster.dns.version
        nodes = self.cluster.order(self._first)
        self._lacks_address = bool(self.cluster.dns.names) and not all(node.ips for node in self.cluster.nodes)
        if self.route is _BEGIN:
            with_route = [node for node in nodes if node.lacks_tickets_until <= time.monotonic()]
            self._lacks_route = len(with_route) < len(nodes)
            nodes = with_route
        self._untried = [node for node in nodes if node.ips]
        while self._untried and self.pending:
            node = self._untried.pop(0)
            if not node.ips:  # it has left its name meanwhile
                self._end_attempt(may_have_counted=False)
                continue
            seconds = self.time_left
            if self._untried or self._lacks_address:
                seconds *= 0.25 if node.failures else 0.75  # leave time for failover
            if seconds < 0.001:
                return
            self._offer_plain_keys()
            yield node, seconds

    def _offer_plain_keys(self) -> None:
        """Tells the next node which plain keys it can ask for. Nodes of 0.12.0 never do, and would refuse the field."""
        digits = "".join(["1" if self.items[n].fields.get("plain_key") else "0" for n in self.pending])
        if "1" in digits or "Stint-Plain-Keys" in self.headers:
            self.headers = {**self.headers, "Stint-Plain-Keys": digits}

    def _pauses_for_refresh(self) -> Iterator[float]:
        """Yields the seconds to sleep before the attempts, while the addresses may be out of date."""
        dns = self.cluster.dns
        for pause in dns.pauses(dns.grace_left()):
            if not dns.is_running():
                return
            self.time_left -= pause
            yield pause

    def _pauses_for_lookup(self) -> Iterator[float]:
        """Looks the names up, and yields the seconds to sleep until that has ended or the time is up."""
        dns = self.cluster.dns
        if not self._lacks_address and not self._is_refused:
            return
        for pause in dns.pauses(self.time_left):
            if self._has_new_addresses():
                return
            dns.look_up(unless_since=self._began)
            if not dns.is_running():
                return
            self.time_left -= pause
            yield pause
        dns.note_silence()

    def doubt_addresses(self) -> None:
        """Call it if a node is late. Its name may have moved, and left the old address silent."""
        self.cluster.dns.look_up(unless_since=self._began)

    def _has_new_addresses(self) -> bool:
        return self.cluster.dns.version != self._dns_version

    def encode(self, seconds: float) -> bytes:
        """Returns the body of an attempt."""
        texts, attached = [], []
        for n in self.pending:
            item = self.items[n]
            text = item.with_plain_key() if self._is_asked_for_plain_keys else item.json
            texts.append(item.wait.encode() if item.wait else text)
            attached.append(item.attached)
        timeout_ms = min(max(int(seconds * 900), 1), 10000)  # the node must time out before the client
        text = b'{"%s":[%s],"timeout_ms":%d}\n' % (self.route.items.encode(), b",".join(texts), timeout_ms)
        return b"".join([text, *attached])

    def record_response(self, node: _Node, response: _Response) -> None:
        answers, name, holders = response.answers(self.route, len(self.pending))
        self._has_response = True
        if name:
            node.name = name
            self.cluster.holders.learn(self.items, holders)
        node.recover()
        if response.closes:
            node.draining_until = time.monotonic() + _DRAINING_SECONDS
        answered, self.pending = zip(self.pending, answers), []
        asked = []
        for n, answer in answered:
            if answer.get("send_plain_key"):  # nothing was spent
                asked.append(n)
                continue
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
        if self.route is not _CHECK:
            return
        if asked and not self._is_asked_for_plain_keys:  # the repeat belongs to this attempt, so it uses no retry
            self._is_asked_for_plain_keys = True
            self._set_aside, self.pending = self.pending, asked
            self._untried.insert(0, node)
            replaces_undecided = "Stint-Undecided" in self.headers
        else:
            self._end_attempt(may_have_counted=bool(self.pending))
            replaces_undecided = bool(self.pending)
        if replaces_undecided:
            undecided = map(self._answers.get, self.pending)
            digits = "".join("1" if answer and "unrecorded" not in answer else "0" for answer in undecided)
            self.headers = {**self.headers, "Stint-Undecided": digits}  # so that the retry replaces them in the usage

    def record_failure(self, node: _Node, error: Exception) -> None:
        cause = error.cause if isinstance(error, _StaleConnection) else error
        self._has_timed_out = isinstance(cause, TimeoutError)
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
        self._end_attempt(may_have_counted=not isinstance(error, _NothingSpent))

    def _record_stale(self, node: _Node, error: _StaleConnection) -> None:
        """Gives a node another attempt on a new connection. Others go first.

        A timeout gets none, because the node may only be slow.
        """
        self.has_met_stale = True
        if self._untried or self._has_timed_out or not all(map(self._may_retry, self.pending)):
            node.fail(error)
        if not self._has_timed_out:
            self._untried.append(node)

    def _end_attempt(self, *, may_have_counted: bool) -> None:
        """Leaves pending what the next node may get."""
        if may_have_counted or self._set_aside:
            self.pending = sorted(self.pending + self._set_aside)
            self._drop_unsafe_retries()
        self._is_asked_for_plain_keys, self._set_aside = False, []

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
