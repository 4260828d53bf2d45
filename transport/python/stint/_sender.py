"""How the asyncio client reaches the nodes: batches, a bounded number of connections, probes, and polls for wakes."""

import asyncio
import ssl
from collections import deque
from collections.abc import Callable
from typing import NamedTuple

from stint import Decision
from stint._aiopool import Pool, Stopwatch
from stint._core.batch import _Batch
from stint._core.cluster import _Cluster
from stint._core.item import _Item
from stint._core.node import _Node
from stint._core.probe import _PROBE_PAUSE, _Peek, _Probe, _late_handler
from stint._core.routes import _BEGIN, _CHECK, _Route
from stint._core.wait import _Poll

MAX_IN_FLIGHT = 4  # batches of one lane, each with at most one connection to a node
_MAX_BATCH_BYTES = 256 << 10


class _Call(NamedTuple):
    item: _Item
    trace: dict[str, str] | None
    answer: asyncio.Future[Decision]


class _Lane:
    """The calls that may share a request. No timer is involved: those that arrive together leave together."""

    def __init__(self, route: _Route, first: _Node | None) -> None:
        self.route = route
        self.first = first
        self.queue: deque[_Call] = deque()
        self.workers = 0
        self.is_starting = False  # a worker has yet to take its first calls

    def take(self) -> list[_Call]:
        calls: list[_Call] = []
        size = 0
        while self.queue and len(calls) < self.route.max_items:
            size += len(self.queue[0].item.json) + self.queue[0].item.weight
            if calls and size > _MAX_BATCH_BYTES:
                break
            call = self.queue.popleft()
            if not call.answer.cancelled():
                calls.append(call)
        return calls


class Sender:
    """Sends the calls of one event loop. Time in its queues counts against no timeout, so a flood never fails open."""

    def __init__(self, cluster: _Cluster, tls: ssl.SSLContext | None) -> None:
        self.loop = asyncio.get_running_loop()
        self._cluster = cluster
        self._tls = tls
        self._pools: dict[_Node, Pool] = {}
        self._lanes: dict[tuple[_Route, _Node | None, bool], _Lane] = {}
        self._workers: set[asyncio.Task[None]] = set()
        self._probes: dict[_Node, asyncio.Task[None]] = {}
        self._polls: dict[_Node, asyncio.Task[None]] = {}
        self._peeks: set[asyncio.Task[None]] = set()
        self._dns_version = cluster.dns.version  # of the pools
        self._whole_batches = asyncio.Semaphore(MAX_IN_FLIGHT)

    def submit(
        self, route: _Route, item: _Item, first: _Node | None = None, trace: dict[str, str] | None = None
    ) -> asyncio.Future[Decision]:
        """Queues an item. If the future is canceled in time, the item is not sent."""
        key = (route, first, route is _BEGIN and item.weight > 0)  # uploads must not hold up other requests
        lane = self._lanes.get(key) or self._lanes.setdefault(key, _Lane(route, first))
        call = _Call(item, trace, self.loop.create_future())
        lane.queue.append(call)
        if not lane.is_starting and lane.workers < MAX_IN_FLIGHT:
            lane.is_starting = True
            lane.workers += 1
            worker = self.loop.create_task(self._work(lane))
            self._workers.add(worker)
            worker.add_done_callback(self._workers.discard)
        return call.answer

    async def check(self, item: _Item, trace: dict[str, str] | None) -> Decision:
        """Like `submit`, but a check that is alone needs no worker. That saves a task and two turns of the event loop."""
        lane = self._lanes.get((_CHECK, None, False))
        if lane is None or lane.workers:
            return await self.submit(_CHECK, item, None, trace)
        call = _Call(item, trace, self.loop.create_future())
        lane.workers += 1
        try:
            await self._deliver(lane, [call])
        except asyncio.CancelledError:
            self.submit(_CHECK, _Peek(self._cluster).items[0])  # otherwise an impatient caller would never fail over
            raise
        finally:
            lane.workers -= 1
        return call.answer.result()

    async def send_whole(self, batch: _Batch) -> None:
        """Sends a batch that the application has made. Raises ValueError if an item is invalid."""
        async with self._whole_batches:
            await self._send(batch)

    def listen(self, node: _Node) -> None:
        """Receives the wakes of all checks that wait through a node."""
        if node.needs_poll() and (node not in self._polls or self._polls[node].done()):
            self._polls[node] = self.loop.create_task(self._poll(node))

    async def close(self) -> None:
        """Finishes the calls that are queued."""
        while self._workers:
            await asyncio.wait(self._workers)
        background = [*self._probes.values(), *self._polls.values(), *self._peeks]
        for task in background:
            task.cancel()
        await asyncio.gather(*background, return_exceptions=True)
        for pool in self._pools.values():
            pool.close()

    async def _work(self, lane: _Lane) -> None:
        lane.is_starting = False
        calls: list[_Call] = []
        try:
            while calls := lane.take():
                try:
                    if parts := self._divide(lane, calls):
                        await asyncio.gather(*(self._deliver(lane, part) for part in parts))
                    else:
                        await self._deliver(lane, calls)
                except Exception as error:
                    for call in calls:
                        if not call.answer.done():
                            call.answer.set_exception(error)
        except asyncio.CancelledError:  # the loop is shutting down
            for call in [*calls, *lane.queue]:
                call.answer.cancel()
            raise
        finally:
            lane.workers -= 1

    def _divide(self, lane: _Lane, calls: list[_Call]) -> list[list[_Call]]:
        if len(calls) == 1 or lane.first:
            return []
        parts = self._cluster.holders.divide([call.item for call in calls], is_ordered=lane.route is _CHECK)
        return [[calls[n] for n in part] for part in parts]

    async def _deliver(self, lane: _Lane, calls: list[_Call]) -> None:
        """A node rejects a request as a whole. It is then halved, so that one caller's input never fails another's."""
        trace = next((call.trace for call in calls if call.trace), None)
        batch = _Batch(self._cluster, lane.route, [call.item for call in calls], lane.first, trace)
        refusal = None
        try:
            await self._send(batch)
        except ValueError as error:
            refusal = error
        if not refusal and not batch.is_busy:
            for call, decision in zip(calls, batch.decisions):
                if not call.answer.done():
                    call.answer.set_result(decision)
            return
        again = batch.pending if len(calls) > 1 else []
        decisions = [self._cluster.refusal(refusal)] if refusal and len(calls) == 1 else batch.decisions
        undecided = set(again)
        for n, call in enumerate(calls):
            if n not in undecided and not call.answer.done():
                call.answer.set_result(decisions[n])
        for half in (again[:len(again) // 2], again[len(again) // 2:]):
            if half:
                await self._deliver(lane, [calls[n] for n in half])

    async def _send(self, batch: _Batch) -> None:
        if self._cluster.dns.names:
            self._follow_names()
        for node, seconds in batch.steps():
            if node:
                await self._attempt(batch, node, seconds, _late_handler(batch, node, self._start_peek))
            else:
                await asyncio.sleep(seconds)
        if self._cluster.holders.take_identification() and len(self._cluster.nodes) > 1:
            for node in self._cluster.nodes:
                self._start_peek(_Peek(self._cluster), node)
        for node in self._cluster.nodes:
            if node.failures and (node not in self._probes or self._probes[node].done()):
                self._probes[node] = self.loop.create_task(self._probe(node))

    def _start_peek(self, peek: _Peek, node: _Node) -> None:
        task = self.loop.create_task(self._attempt(peek, node, peek.time_left))
        self._peeks.add(task)
        task.add_done_callback(self._peeks.discard)

    def _follow_names(self) -> None:
        dns = self._cluster.dns
        dns.refresh()
        if self._dns_version != dns.version:
            self._dns_version = dns.version
            self._forget(set(self._pools).difference(self._cluster.nodes))

    def _forget(self, gone: set[_Node]) -> None:
        for node in gone:
            self._pools.pop(node).close()
            for task in filter(None, (self._probes.pop(node, None), self._polls.pop(node, None))):
                task.cancel()
        self._lanes = {key: lane for key, lane in self._lanes.items() if lane.first not in gone}

    async def _attempt(self, batch: _Batch, node: _Node, seconds: float, on_late: Callable[[], None] | None = None) -> None:
        stopwatch = Stopwatch(on_late)
        pool = self._pools.get(node) or self._pools.setdefault(node, Pool(node, self._tls))
        try:
            batch.record_response(node, await pool.post(batch, seconds, stopwatch))
        except OSError as error:
            batch.record_failure(node, error)
        batch.time_left -= min(stopwatch.seconds, seconds)

    async def _probe(self, node: _Node) -> None:
        """Finds out when a node responds again, so that no caller has to."""
        while self._cluster.needs_probe(node):
            self._cluster.dns.refresh()
            await self._attempt(_Probe(self._cluster), node, self._cluster.timeout)
            if node.failures:
                await asyncio.sleep(_PROBE_PAUSE)

    async def _poll(self, node: _Node) -> None:
        while node.needs_poll():
            poll = _Poll(self._cluster)
            await self._attempt(poll, node, poll.time_left)
            await asyncio.sleep(poll.pause())
