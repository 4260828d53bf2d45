"""The asyncio client."""

import asyncio
import threading
import time
import unittest
import warnings
from typing import Any
from unittest import mock

import stint
import stint.aio
from support import (
    ALLOWED, NODE, PATIENCE, QUEUED, FakeNode, SilentNode, fail_first_settlement, refusing_node, response, trusted_context,
    unique, waking_node,
)

ONE_SLOT = "1 concurrent max=5m"


class AsyncTest(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        asyncio.get_running_loop().set_debug(False)  # it records a stack for each task of a burst

    def client(self, *addresses: str, timeout: float = PATIENCE, **options: Any) -> stint.aio.Client:
        client = stint.aio.Client(addresses, timeout=timeout, **options)
        self.addAsyncCleanup(client.aclose)
        return client

    async def test_tasks_share_a_client(self) -> None:
        limiter, key = self.client(NODE), unique()
        decisions = await asyncio.gather(*(limiter.allow(key, "100/1h") for _ in range(200)))
        self.assertEqual(sorted(d["remaining"] for d in decisions if d), list(range(100)))

    async def test_a_burst_allows_exactly_the_limit(self) -> None:
        limiter, key = self.client(NODE, timeout=1), unique()
        decisions = await asyncio.gather(*(limiter.allow(key, "100/1h") for _ in range(5000)))
        self.assertEqual((sum(map(bool, decisions)), limiter.stats()), (100, stint.Stats(checks=5000)))

    async def test_a_stalled_loop_is_no_failure(self) -> None:
        for turns in range(12):  # the stall hits each step of a first request
            limiter = self.client(NODE, timeout=0.3)
            call = asyncio.ensure_future(limiter.allow(unique(), "1/1h"))
            for _ in range(turns):
                await asyncio.sleep(0)
            time.sleep(0.35)
            self.assertEqual((await call)["via"], "holder")

    async def test_an_invalid_check_fails_only_its_caller(self) -> None:
        limiter, key = self.client(NODE), unique()
        with self.assertLogs("stint"):
            decisions = await asyncio.gather(*(limiter.allow("k" * 513 if n == 7 else key, "100/1h") for n in range(20)))
        self.assertEqual([d["remaining"] for d in decisions if d], list(range(99, 80, -1)))
        self.assertEqual(decisions[7]["status"], 400)

    async def test_a_denial_is_cached_until_a_refund(self) -> None:
        denied = response(b'{"decisions":[{"allowed":false,"via":"holder","by":"1/1h","retry_ms":9000}]}')
        node = FakeNode(self, lambda _: denied)
        limiter = self.client(node.address)
        with mock.patch("stint._denials._MAX_SECONDS", PATIENCE):
            calls = [("1/1h", 2), ("1/1h", 3), ("1/1h", 1), ("1/1h", 1), ("1/1h", -1), ("1/1h", 1), ("2/1h", 1)]
            cached = [(await limiter.allow("a", limit, hits=hits))["via"] == "denied-cache" for limit, hits in calls]
        self.assertEqual(cached, [False, True, False, True, False, False, False])

    async def test_cancellation_propagates(self) -> None:
        limiter = self.client(NODE)
        for n in range(200):
            task = asyncio.ensure_future(limiter.allow(unique(), "1/1h", wait=n % 2))
            for _ in range(n // 2):
                await asyncio.sleep(0)
            was_running = task.cancel()
            await asyncio.wait([task])
            self.assertEqual(task.cancelled(), was_running)

    async def test_a_canceled_check_of_middleware_still_finds_a_failed_node(self) -> None:
        replies = iter([response(ALLOWED)])
        node = FakeNode(self, lambda _: next(replies, b""))
        async with stint.aio.Client([node.address], timeout=PATIENCE) as client:
            item = client._cluster.item_of({"key": "a", "limits": ["1/1m"]})
            self.assertTrue(await client._sender.check(item, None))
            alone = asyncio.ensure_future(client._sender.check(item, None))
            await asyncio.sleep(0)
            alone.cancel()
            with self.assertRaises(asyncio.CancelledError):
                await alone
        self.assertGreater(client._cluster.nodes[0].failures, 0)

    async def test_only_probes_wait_for_a_frozen_node(self) -> None:
        thawed = threading.Event()
        self.addCleanup(thawed.set)
        node = FakeNode(self, lambda _: response(ALLOWED) if thawed.wait() else b"")
        limiter = self.client(node.address, timeout=0.2, on_error="deny")
        await limiter.allow("a", "1/1m")
        for _ in range(2):  # the second follows the failure of the first
            await asyncio.to_thread(node.probes.get, timeout=PATIENCE)
        self.assertFalse(await limiter.allow("a", "1/1m"))
        self.assertEqual((node.checks.qsize(), limiter.stats()), (1, stint.Stats(checks=2, failed_closed=2)))
        thawed.set()
        deadline = time.monotonic() + PATIENCE
        while not await limiter.allow("a", "1/1m"):
            self.assertLess(time.monotonic(), deadline, "the client has not noticed that the node is back")
            await asyncio.sleep(0.01)

    async def test_connections_are_reused_and_bounded(self) -> None:
        node = FakeNode(self, lambda _: response(ALLOWED))
        limiter = self.client(node.address, token="s3cret")
        calls = []
        for _ in range(200):
            calls.append(asyncio.ensure_future(limiter.allow("a", "1/1m")))
            await asyncio.sleep(0)
        await asyncio.gather(*calls, *(limiter.allow("a", "1/1m") for _ in range(800)))
        checks = [node.next_check() for _ in range(1000)]
        self.assertLessEqual(len({check["port"] for check in checks}), 4)
        self.assertLessEqual(node.requests, 201)
        self.assertEqual({check["token"] for check in checks}, {"s3cret"})

    async def test_invalid_check(self) -> None:
        limiter = self.client(NODE)
        with self.assertLogs("stint"):
            self.assertEqual((await limiter.allow("k" * 513, "1/1m", wait=3600)).answer()[0], 400)
        with self.assertRaises(ValueError):
            await limiter.batch([{"key": "a", "limits": ["10/60"]}])

    async def test_job_waits_for_a_slot(self) -> None:
        limiter, key = self.client(NODE), unique()
        first = await limiter.acquire(key, ONE_SLOT)
        with self.assertRaises(stint.Denied):
            await limiter.acquire(key, ONE_SLOT)
        second, _ = await asyncio.gather(limiter.acquire(key, ONE_SLOT, wait=PATIENCE), first.settle())
        self.assertTrue((await second.settle())["settled"])

    async def test_wake_ends_the_pause(self) -> None:
        limiter = self.client(waking_node(self).address)
        with mock.patch("stint._core.wait._TURN_PAUSE", 3600):
            self.assertTrue(await asyncio.wait_for(limiter.allow("a", "1/1h", wait=7200), PATIENCE))

    async def test_canceled_waiter_leaves_the_queue(self) -> None:
        node = FakeNode(self, lambda _: response(QUEUED))
        task = asyncio.ensure_future(self.client(node.address).allow("a", "1/1h", wait=7200))
        for _ in range(2):  # the second follows the response to the first
            check = await asyncio.to_thread(node.next_check)
        waiter = check["turn"]["id"]
        task.cancel()
        while check["hits"] != 0:
            check = await asyncio.to_thread(node.next_check)
        self.assertEqual((check["key"], check["turn"]["id"], check["turn"]["wait_ms"]), ("a", waiter, 0))

    async def test_canceled_job_releases_its_slot(self) -> None:
        limiter, key, running = self.client(NODE), unique(), asyncio.Event()

        async def work() -> None:
            async with limiter.acquire(key, ONE_SLOT):
                running.set()
                await asyncio.Event().wait()

        task = asyncio.create_task(work())
        await running.wait()
        while not task.done():  # also cancels the wait for the settlement
            task.cancel()
            await asyncio.sleep(0)
        await limiter.aclose()
        async with self.client(NODE).acquire(key, ONE_SLOT) as job:
            self.assertTrue(job.decision)

    async def test_canceled_reservation_is_refunded_on_another_connection(self) -> None:
        release = threading.Event()
        self.addCleanup(release.set)
        node = FakeNode(self, lambda check: response(ALLOWED) if check.get("settle") or release.wait() else b"")
        task = asyncio.ensure_future(self.client(node.address).acquire("a", ONE_SLOT))
        reserved = await asyncio.to_thread(node.next_check)
        task.cancel()
        settled = await asyncio.to_thread(node.next_check)
        self.assertEqual((settled["id"], settled["hits"], settled["settle"]), (reserved["id"], 0, True))
        self.assertNotEqual(settled["port"], reserved["port"])

    async def test_slot_is_renewed_until_it_is_lost(self) -> None:
        lost = response(b'{"decisions":[{"allowed":false,"never":true,"via":"holder"}]}')
        node = FakeNode(self, lambda check: lost if check.get("renew") else response(ALLOWED))
        async with self.client(node.address).acquire("a", "1 concurrent max=30ms") as job:
            async def until_lost() -> None:
                while not job.lost:
                    await asyncio.sleep(0.01)

            await asyncio.wait_for(until_lost(), PATIENCE)
        self.assertTrue(node.next_check()["reserve"] and node.next_check()["renew"] and node.next_check()["settle"])

    async def test_settlement_is_retried(self) -> None:
        node = FakeNode(self, fail_first_settlement())
        job = await self.client(node.address).acquire("a", "100/1m", hits=30)
        self.assertEqual((await job.settle(8))["via"], "unavailable")
        self.assertEqual([(await asyncio.to_thread(node.next_check))["hits"] for _ in range(3)], [30, 8, 8])

    async def test_failover(self) -> None:
        dropping = FakeNode(self, lambda _: b"")
        for _ in range(10):  # each client has its own order of nodes
            limiter = self.client(refusing_node(self), dropping.address, NODE)
            self.assertEqual((await limiter.allow(unique(), "1/1h"))["via"], "holder")

    async def test_refund_is_sent_once(self) -> None:
        node = FakeNode(self, lambda _: b"")
        await self.client(node.address, node.address).allow("a", "1/1m", hits=-1)
        self.assertEqual(node.checks.qsize(), 1)

    async def test_timeout_fails_open_or_closed(self) -> None:
        for on_error in ("allow", "deny"):
            decision = await self.client(SilentNode(self).address, timeout=0.1, on_error=on_error).allow("a", "1/1m")
            self.assertEqual((decision["allowed"], decision["via"]), (on_error == "allow", "unavailable"))
            self.assertIn("timed out", decision["error"])

    async def test_response_framing(self) -> None:
        head = b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n"
        chunks = b"5;x=y\r\n%s\r\n%x\r\n%s\r\n0\r\nTrailer: 1\r\n\r\n" % (ALLOWED[:5], len(ALLOWED) - 5, ALLOWED[5:])
        for name, reply, keep_alive, via in (
            ("chunked", head + b"Transfer-Encoding: chunked\r\n\r\n" + chunks, True, "holder"),
            ("until close", head + b"\r\n" + ALLOWED, False, "holder"),
            ("truncated", response(ALLOWED)[:-1], False, "unavailable"),
            ("not HTTP", b"hello\r\n\r\n", True, "unavailable"),
            ("proxy error", b"HTTP/1.1 502 Bad Gateway\r\nContent-Length: 2\r\n\r\nno", True, "unavailable"),
        ):
            with self.subTest(name):
                limiter = self.client(FakeNode(self, lambda _: reply, keep_alive).address)
                self.assertEqual([(await limiter.allow("a", "1/1m"))["via"] for _ in range(2)], [via, via])

    async def test_closed_connection_is_not_reused(self) -> None:
        node = FakeNode(self, lambda _: response(ALLOWED), keep_alive=False)
        limiter = self.client(node.address)
        for _ in range(3):
            self.assertEqual((await limiter.allow("a", "1/1m", hits=-1))["via"], "holder")
            self.assertTrue(node.closed.acquire(timeout=PATIENCE))
            await asyncio.sleep(0)  # the event loop polls, and finds the end of the connection
            await asyncio.sleep(0)  # it tells the client

    async def test_tls(self) -> None:
        node = FakeNode(self, lambda _: response(ALLOWED), tls=True)
        self.assertEqual((await self.client(node.address, tls=trusted_context()).allow("a", "1/1m"))["via"], "holder")
        self.assertIn("CERTIFICATE_VERIFY_FAILED", (await self.client(node.address).allow("a", "1/1m"))["error"])


class EventLoopTest(unittest.TestCase):
    def test_client_outlives_its_event_loop(self) -> None:
        warnings.simplefilter("ignore", ResourceWarning)  # a closed loop cannot close its connections
        limiter, key = stint.aio.Client([NODE], timeout=PATIENCE), unique()
        self.assertEqual([asyncio.run(limiter.allow(key, "3/1h"))["remaining"] for _ in range(2)], [2, 1])
        asyncio.run(limiter.aclose())
