"""The asyncio client. It has the methods and the failover of stint.Client, and uses no threads.

    import stint.aio

    async with stint.aio.Client(["10.0.0.1:7070", "10.0.0.2:7070"]) as limiter:
        decision = await limiter.allow("account:42", "100/1m")
"""

from __future__ import annotations

import asyncio
import ssl
import time
import uuid
from collections.abc import Coroutine, Generator, Iterable, Mapping, Sequence
from typing import Any, Literal, TypeVar

from stint import _MAX_SETTLING, _SETTLE_SECONDS, Decision, Denied, _Batch, _Cluster, _deny_invalid, _Node, _retry_pause, _Slot
from stint._aiopool import Pool

__all__ = ["Acquisition", "Client", "Job"]

_T = TypeVar("_T")


class Client:
    """Sends checks to the nodes of one cluster. The tasks of one event loop can share it.

    The arguments are those of stint.Client. You can create the client before the event loop runs.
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
        if tls is None and any(node.https for node in self._cluster.nodes):
            tls = ssl.create_default_context()  # reads files, so it must not run for each connection
        self._tls = tls
        self._pools: dict[_Node, Pool] = {}
        self._settlements: set[asyncio.Task[Decision]] = set()
        self._retries: set[asyncio.Task[None]] = set()
        self._renewals: set[asyncio.Task[None]] = set()

    async def allow(self, key: str, *limits: str, hits: int = 1, wait: float = 0.0, **more: Any) -> Decision:
        """Spends hits under all limits or none. Retries a denial for up to `wait` seconds.

        Other keyword arguments are sent as fields of the check.
        """
        return await self._decide({"key": key, "limits": limits, "hits": hits, **more}, wait)

    async def check(
        self, attributes: Mapping[str, str | None], policy: str | None = None, render: bool = False, wait: float = 0.0
    ) -> Decision:
        """Checks a request against the nodes' policy, given its method, path, host, ip and other attributes."""
        return await self._decide({"attributes": dict(attributes), "policy": policy, "render": render}, wait)

    def acquire(self, key: str, *limits: str, hits: int = 1, wait: float = 0.0) -> Acquisition:
        """Starts a job by reserving hits, or a slot under a limit such as "20 concurrent max=5m".

        Use the result with `async with` or `await`. Raises Denied if the limits do not allow the job within
        `wait` seconds.
        """
        return Acquisition(self._acquire({"key": key, "limits": limits, "id": uuid.uuid4().hex}, hits, wait))

    async def batch(self, checks: Iterable[dict[str, Any]]) -> list[Decision]:
        """Sends up to 1000 checks in the API's format. If one is invalid, raises ValueError and spends nothing."""
        batch = _Batch(self._cluster, checks)
        for node, deadline in batch.attempts():
            try:
                batch.record_response(node, await self._pool(node).post(batch, deadline))
            except OSError as error:
                batch.record_failure(node, error)
        return batch.decisions

    async def aclose(self) -> None:
        """Waits for settlements in flight, stops renewals and retries, and closes the idle connections."""
        await asyncio.gather(*self._settlements, return_exceptions=True)
        background = self._retries | self._renewals
        for task in background:
            task.cancel()
        await asyncio.gather(*background, return_exceptions=True)
        for pool in self._pools.values():
            pool.close()
        self._pools.clear()

    async def __aenter__(self) -> Client:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    def _pool(self, node: _Node) -> Pool:
        # Connections belong to one event loop, and test runners start a new loop for each test.
        pool = self._pools.get(node)
        if pool is None or pool.loop is not asyncio.get_running_loop():
            pool = self._pools[node] = Pool(node, self._tls)
        return pool

    async def _decide(self, check: dict[str, Any], wait: float = 0.0) -> Decision:
        deadline = time.monotonic() + wait
        while True:
            try:
                decision = (await self.batch([check]))[0]
            except ValueError as error:
                return _deny_invalid(error)
            pause = _retry_pause(decision, deadline)
            if pause is None:
                return decision
            await asyncio.sleep(pause)

    async def _acquire(self, check: dict[str, Any], hits: int, wait: float) -> Job:
        try:
            decision = await self._decide({**check, "hits": hits, "reserve": True}, wait)
        except asyncio.CancelledError:
            self._settle({**check, "hits": 0})  # a node may have made the reservation
            raise
        if not decision:
            if decision["via"] == "unavailable":  # a node may have made the reservation anyway
                await self._settle({**check, "hits": 0})
            raise Denied(decision)
        return Job(self, check, decision)

    def _settle(self, check: dict[str, Any]) -> asyncio.Future[Decision]:
        """Settles a job in a task of its own, so that canceling the caller does not leak the slot."""
        return asyncio.shield(_start(self._settlements, self._settle_now({**check, "settle": True})))

    async def _settle_now(self, check: dict[str, Any]) -> Decision:
        decision = await self._decide(check)
        if decision["via"] == "unavailable" and len(self._retries) < _MAX_SETTLING:
            _start(self._retries, self._settle_later(check))
        return decision

    async def _settle_later(self, check: dict[str, Any]) -> None:
        """Retries for a minute. After that, the reserved hits stay spent and the slot expires."""
        deadline = time.monotonic() + _SETTLE_SECONDS
        while time.monotonic() < deadline:
            await asyncio.sleep(1)
            if (await self._decide(check))["via"] != "unavailable":
                return


class Job:
    """A running job, returned by Client.acquire. End it by leaving its `async with` block or awaiting settle()."""

    def __init__(self, client: Client, check: dict[str, Any], decision: Decision) -> None:
        self.decision = decision
        self.cost: int | None = None  # the actual cost in hits; None charges the reserved amount
        self.lost = False  # if true, the slot has expired and another job may hold it: stop the work
        self._client = client
        self._check = check
        slot = _Slot(check["limits"], decision)
        self._renewal = _start(client._renewals, self._renew(slot)) if slot.lifetime else None

    async def settle(self, cost: int | None = None) -> Decision:
        """Reports the actual cost and releases the slot. If no node responds, retries for a minute."""
        if self._renewal:
            self._renewal.cancel()
        return await self._client._settle({**self._check, "hits": self.cost if cost is None else cost})

    async def _renew(self, slot: _Slot) -> None:
        while not self.lost:
            await asyncio.sleep(slot.renewal_interval)
            sent = time.monotonic()
            self.lost = not slot.record_renewal(sent, await self._client._decide({**self._check, "renew": True}))

    async def __aenter__(self) -> Job:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.settle()


class Acquisition:
    """The result of Client.acquire. `await` returns the job, and `async with` also settles it."""

    def __init__(self, acquiring: Coroutine[Any, Any, Job]) -> None:
        self._acquiring = acquiring

    def __await__(self) -> Generator[Any, None, Job]:
        return self._acquiring.__await__()

    async def __aenter__(self) -> Job:
        self._job = await self._acquiring
        return self._job

    async def __aexit__(self, *_: object) -> None:
        await self._job.settle()


def _start(tasks: set[asyncio.Task[_T]], coroutine: Coroutine[Any, Any, _T]) -> asyncio.Task[_T]:
    """Starts a task and keeps it in `tasks` until it ends. The event loop holds only a weak reference."""
    task = asyncio.create_task(coroutine)
    tasks.add(task)
    task.add_done_callback(tasks.discard)
    return task
