"""What the table of DNS faults in the Go tests lacks. Both clients run each test."""

import asyncio
import itertools
import math
import os
import socket
import subprocess
import sys
import threading
import time
import unittest
import warnings
from collections.abc import Callable
from typing import Any
from unittest import mock

import stint
import stint.aio
from support import ALLOWED, PATIENCE, FakeNode, response

LONG_TIMEOUT = 8.0  # a test waits for a quarter or a half of it
OLD_IP = "127.0.0.2"


def holds_in_a_fork(condition: Callable[[], bool]) -> bool:
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # about a fork with threads
        child = os.fork()
    if child == 0:
        status = 1
        try:
            status = 0 if condition() else 1
        finally:
            os._exit(status)
    return os.waitpid(child, 0)[1] == 0


class BlockingTest(unittest.TestCase):
    def connect(self, *hosts: str, timeout: float = PATIENCE) -> None:
        """The name dual.test has two families, of which the node listens on the second. silent.test never resolves."""
        port = FakeNode(self, lambda _: response(ALLOWED)).address.rpartition(":")[2]
        self.aliases: dict[str, str] = {}
        self.has_ended = threading.Event()
        self.addCleanup(self.has_ended.set)
        patch = mock.patch("socket.getaddrinfo", self.getaddrinfo)
        patch.start()
        self.addCleanup(patch.stop)
        self.client = self.new_client([f"{host}:{port}" for host in hosts], timeout)

    def getaddrinfo(self, host: str, *args: Any, original: Any = socket.getaddrinfo, **more: Any) -> Any:
        host = self.aliases.get(host, host)
        if host == "silent.test":
            self.has_ended.wait()
        if host == "slow.test":
            self.has_ended.wait(0.05)
        if host in ("dual.test", "slow.test"):
            return [*original("::1", *args, **more), *original("127.0.0.1", *args, **more)]
        if host.endswith(".test"):
            raise socket.gaierror("no such host")
        return original(host, *args, **more)

    def new_client(self, addresses: list[str], timeout: float) -> Any:
        return stint.Client(addresses, timeout=timeout)

    def allow(self) -> Any:
        return self.client.allow("a", "5/1m")

    def test_one_address_in_each_family_is_one_node(self) -> None:
        self.connect("dual.test")
        self.assertEqual(self.allow()["error"], "")
        self.assertEqual([node.last_error for node in self.client._cluster.nodes], [""])

    def test_a_name_holds_up_no_other(self) -> None:
        self.connect("silent.test", "unknown.test", "dual.test")
        self.assertEqual(self.allow()["error"], "")

    def idle(self) -> None:
        for name in self.client._cluster.dns.names.values():
            name.started -= 35

    def test_after_an_idle_time_a_call_avoids_the_old_address(self) -> None:
        self.connect("dual.test")
        dns = self.client._cluster.dns
        dns._grace = PATIENCE
        self.allow()
        self.aliases["dual.test"] = "slow.test"
        for _ in range(2):
            (node,) = self.client._cluster.nodes
            node.ips = ("::1",)  # it would refuse the call
            for pool in getattr(self.client, "_pools", {}).values():
                pool.close_idle()
            self.idle()
            with mock.patch.object(node, "fail", wraps=node.fail) as fail:
                self.assertEqual(self.allow()["error"], "")
            fail.assert_not_called()
            self.assertEqual(set(node.ips), {"::1", "127.0.0.1"})

    def test_a_silent_lookup_gets_one_grace_period(self) -> None:
        self.connect("dual.test")
        self.allow()
        self.aliases["dual.test"] = "silent.test"
        dns, ends = self.client._cluster.dns, []
        for _ in range(2):
            self.idle()
            self.assertEqual(self.allow()["error"], "")
            ends.append(dns._grace_ends)
        self.assertGreater(ends[0], 0)
        self.assertEqual(ends[0], ends[1])

    def test_the_error_says_what_the_lookup_did(self) -> None:
        self.connect("unknown.test")
        self.assertIn("no such host", self.allow()["error"])
        self.connect("silent.test", timeout=0.05)
        self.assertIn("not resolved in time", self.allow()["error"])

    def hold_lookups(self, count: int) -> threading.Event:
        """Makes the next lookups last until the test ends. The returned event is set once one runs."""
        is_running, has_ended, numbers = threading.Event(), self.has_ended, itertools.count()

        def held(*args: Any, **more: Any) -> Any:
            if next(numbers) < count:
                is_running.set()
                has_ended.wait()
            return self.getaddrinfo(*args, **more)

        self.enterContext(mock.patch("socket.getaddrinfo", held))
        return is_running

    def test_a_late_lookup_is_repeated(self) -> None:
        self.connect("dual.test", timeout=0.2)
        self.client._cluster.timeout = PATIENCE  # the lookups keep their intervals
        self.hold_lookups(2)
        self.assertEqual(self.allow()["error"], "")

    def test_a_failed_lookup_does_not_affect_the_next_call(self) -> None:
        self.connect("unknown.test")
        self.assertIn("no such host", self.allow()["error"])
        self.client._cluster.nodes[0].down_until = math.inf  # as after its probe
        self.aliases["unknown.test"] = "dual.test"
        self.assertEqual(self.allow()["error"], "")

    def test_calls_stop_waiting_for_silent_lookups(self) -> None:
        self.connect("silent.test", timeout=0.05)
        (name,) = self.client._cluster.dns.names.values()
        deadline = time.monotonic() + PATIENCE
        while not name.is_silent:
            self.assertLess(time.monotonic(), deadline, "the name never counts as silent")
            self.allow()
        self.assertGreaterEqual(len(name.running()), 4)
        self.client._cluster.timeout = PATIENCE * 10
        self.assertIn("not resolved in time", self.allow()["error"])

    def test_a_stall_is_not_blamed_on_dns(self) -> None:
        self.connect("slow.test", timeout=LONG_TIMEOUT)
        real, readings = time.time, itertools.count()
        with mock.patch("time.time", lambda: real() + next(readings) * LONG_TIMEOUT):
            self.assertEqual(self.allow()["error"], "")

    @unittest.skipUnless(hasattr(os, "fork"), "needs fork")
    def test_a_fork_waits_for_no_lookup(self) -> None:
        self.connect("dual.test")
        is_running = self.hold_lookups(1)
        self.client._cluster.dns.refresh()
        self.assertTrue(is_running.wait(PATIENCE))
        self.assertTrue(holds_in_a_fork(lambda: self.allow()["error"] == ""), "the child's check has failed")

    def test_the_import_registers_no_hook(self) -> None:
        program = "import atexit, os; os.register_at_fork = atexit.register = print; import stint._core.dns"
        program = "import logging, random, threading, uuid; " + program  # these have hooks of their own
        self.assertEqual(subprocess.run([sys.executable, "-c", program], capture_output=True, check=True).stdout, b"")

    def start_at_old_address(self, respond: Callable[[Any], bytes]) -> FakeNode:
        """The name moving.test leads to a second node, until the test changes its alias."""
        self.connect("moving.test", timeout=LONG_TIMEOUT)
        self.aliases["moving.test"] = OLD_IP
        return FakeNode(self, respond, at=(OLD_IP, self.client._cluster.nodes[0].port))

    def run_calls(self, *steps: Callable[[], object]) -> list[str]:
        """Runs each step and then a check, all over the same pools. Returns the checks' errors."""
        return [(step(), self.allow())[1]["error"] for step in steps]

    def move(self) -> None:
        self.aliases["moving.test"] = "127.0.0.1"

    def test_a_connection_ends_with_its_address(self) -> None:
        old = self.start_at_old_address(lambda _: response(ALLOWED))
        self.client._cluster.dns._grace = PATIENCE

        def move_while_idle() -> None:
            self.move()
            self.idle()

        self.assertEqual(self.run_calls(lambda: None, move_while_idle), ["", ""])
        self.assertEqual(old.checks.qsize(), 1)

    def test_a_silent_connection_starts_a_lookup(self) -> None:
        def respond(_: object) -> bytes:
            if self.aliases["moving.test"] != OLD_IP:
                self.has_ended.wait()
            return response(ALLOWED)

        self.start_at_old_address(respond)
        self.assertEqual(self.run_calls(lambda: None, self.move), ["", ""])

    def test_a_silent_address_starts_a_lookup(self) -> None:
        self.connect("moving.test", timeout=LONG_TIMEOUT)
        (node,) = self.client._cluster.nodes
        full = self.enterContext(socket.create_server((OLD_IP, node.port), backlog=0))
        self.enterContext(socket.create_connection(full.getsockname()))  # the kernel drops the next SYN
        node.ips = (OLD_IP,)
        self.client._cluster.dns.names[node].started = time.time() - 0.1
        self.assertEqual(self.run_calls(self.move), [""])

    def test_a_connection_is_not_reused_after_a_suspension(self) -> None:
        old = self.start_at_old_address(lambda _: response(ALLOWED))
        later = time.time() + 3600
        self.run_calls(lambda: None, lambda: None, lambda: self.enterContext(mock.patch("time.time", lambda: later)))
        first, second, third = (old.next_check()["port"] for _ in range(3))
        self.assertEqual(first, second)
        self.assertNotEqual(second, third)


class AsyncioTest(BlockingTest):
    def new_client(self, addresses: list[str], timeout: float) -> Any:
        return stint.aio.Client(addresses, timeout=timeout)

    def allow(self) -> Any:
        async def allow_and_close() -> Any:
            async with self.client:
                return await self.client.allow("a", "5/1m")

        return asyncio.run(allow_and_close())

    def run_calls(self, *steps: Callable[[], object]) -> list[str]:
        async def run() -> list[str]:
            async with self.client:
                return [(step(), await self.client.allow("a", "5/1m"))[1]["error"] for step in steps]

        return asyncio.run(run())
