"""What the table of DNS faults in the Go tests lacks. Both clients run each test."""

from __future__ import annotations

import asyncio
import socket
import threading
import unittest
from typing import Any
from unittest import mock

import stint
import stint.aio
from support import ALLOWED, PATIENCE, FakeNode, response


class BlockingTest(unittest.TestCase):
    def connect(self, *hosts: str, timeout: float = PATIENCE) -> None:
        """The name dual.test has two families, of which the node listens on the second. silent.test never resolves."""
        port = FakeNode(self, lambda _: response(ALLOWED)).address.rpartition(":")[2]
        self.has_ended = threading.Event()
        self.addCleanup(self.has_ended.set)
        patch = mock.patch("socket.getaddrinfo", self.getaddrinfo)
        patch.start()
        self.addCleanup(patch.stop)
        self.client = self.new_client([f"{host}:{port}" for host in hosts], timeout)

    def getaddrinfo(self, host: str, *args: Any, original: Any = socket.getaddrinfo, **more: Any) -> Any:
        if host == "silent.test":
            self.has_ended.wait()
        if host == "dual.test":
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

    def test_the_error_says_what_the_lookup_did(self) -> None:
        self.connect("unknown.test")
        self.assertIn("no such host", self.allow()["error"])
        self.connect("silent.test", timeout=0.05)
        self.assertIn("not resolved in time", self.allow()["error"])


class AsyncioTest(BlockingTest):
    def new_client(self, addresses: list[str], timeout: float) -> Any:
        return stint.aio.Client(addresses, timeout=timeout)

    def allow(self) -> Any:
        async def allow_and_close() -> Any:
            async with self.client:
                return await self.client.allow("a", "5/1m")

        return asyncio.run(allow_and_close())
