"""Which node gets a request that the nodes' policy decides."""

import asyncio
import functools
import json
import threading
import time
import unittest
from typing import Any

import stint
import stint.aio
import stint.asgi
import stint.wsgi
from stint._fingerprint import Fingerprint
from support import PATIENCE, FakeNode, response
from test_middleware import call_wsgi

CALLERS = {"ipv6_prefix": 64, "fingerprint": ["header:x-user"]}


class FingerprintTest(unittest.TestCase):
    def fingerprint(self, parts: list[str], **fields: Any) -> int:
        request = {"method": "GET", "path": "/", "headers": {}, "peer": "192.0.2.1", **fields}
        return Fingerprint({"fingerprint": parts, "proxy_headers": ["x-forwarded-for"]}).of(request)

    def test_a_part_tells_callers_apart_and_the_rest_does_not(self) -> None:
        requests: dict[str, Any] = {
            "header:x-key": lambda caller, noise: {"headers": {"x-key": [caller, {"latin1": "\xff"}]}, "peer": noise},
            "attribute:user": lambda caller, noise: {"attributes": {"user": caller, "cost": noise}, "peer": noise},
            "cookie:sid": lambda caller, noise: {"headers": {"cookie": f"xsid={noise}; sid={caller}"}, "peer": noise},
            "query:token": lambda caller, noise: {"path": f"/{noise}?page={noise}&token={caller}", "peer": noise},
            "path": lambda caller, noise: {"path": f"/{caller}?page={noise}", "peer": noise},
            "address": lambda caller, noise: {"headers": {"x-forwarded-for": caller}, "peer": noise},
            "header:absent": lambda caller, noise: {"peer": caller, "path": f"/{noise}"},
            "unknown:kind": lambda caller, noise: {"attributes": {"ip": caller}, "peer": noise},
        }
        for part, request in requests.items():
            with self.subTest(part):
                first = self.fingerprint([part], **request("ann", "1"))
                self.assertEqual(self.fingerprint([part], **request("ann", "2")), first)
                self.assertNotEqual(self.fingerprint([part], **request("bob", "1")), first)
                self.assertNotEqual(self.fingerprint([part], **request("ann", "1"), policy="other"), first)


class Cluster(unittest.TestCase):
    """The nodes a, b and c each hold the user of their name. A decision's rule is the node that has made it."""

    def connect(self, addresses: list[str], **options: Any) -> None:
        raise NotImplementedError

    def receiver_of(self, user: str, path: str = "/") -> str:
        raise NotImplementedError

    def start(self, timeout: float = PATIENCE, **options: Any) -> None:
        self.holders = {name: name for name in "abc"}
        self.hanging = self.failing = ""
        self.peeked = threading.Event()
        self.nodes = {name: FakeNode(self, functools.partial(self.respond, name)) for name in "abc"}
        self.connect([node.address for node in self.nodes.values()], timeout=timeout, **options)
        self.own = self.receiver_of("a")
        self.other, self.third = set("abc") - {self.own}
        deadline = time.monotonic() + PATIENCE
        for name in (self.third, self.other):  # two callers may share a slot, so the tests use only the last
            while self.receiver_of(name) != name:
                self.assertLess(time.monotonic(), deadline, f"no request has reached the holder {name}")

    def respond(self, name: str, item: dict[str, Any]) -> bytes:
        if name == self.failing:
            return b""
        answer: dict[str, Any] = {"allowed": True, "via": "holder", "rule": name}
        if "key" in item:
            return response(json.dumps({"decisions": [answer], "node": name, "holders": [""]}).encode())
        user = item["attributes"]["user"] if item["route"] == "/v1/check" else item["headers"]["x-user"]
        if not user:  # the middleware's first request withholds it
            return response(json.dumps({"verdicts": [{"allowed": False, "status": 204}], "node": name}).encode())
        if name == self.hanging:
            self.peeked.wait(PATIENCE)
        elif user == self.hanging and (item.get("peek") or item.get("hits") == 0):
            self.peeked.set()
        if item["route"] == "/v1/check":
            return response(json.dumps({"decisions": [answer], "node": name, "holders": [self.holders[user]]}).encode())
        if "(callers)" in item["headers"]:
            answer["callers"] = CALLERS
        holders = [None if item["path"] == "/health" else self.holders[user]]
        return response(json.dumps({"verdicts": [answer], "node": name, "holders": holders}).encode())


class AttributesTest(Cluster):
    def connect(self, addresses: list[str], **options: Any) -> None:
        self.client = stint.Client(addresses, **options)

    def receiver_of(self, user: str, path: str = "/") -> str:
        return self.client.check({"user": user, "path": path}).rule

    def test_a_caller_moves_and_then_becomes_hot(self) -> None:
        self.start()
        self.holders[self.other] = self.third
        self.assertEqual([self.receiver_of(self.other, path) for path in ("/a", "/b")], [self.other, self.third])
        self.holders[self.other] = ""
        self.assertEqual([self.receiver_of(self.other) for _ in range(2)], [self.third, self.own])

    def test_a_client_that_fails_closed_learns_too(self) -> None:
        self.start(on_error="deny")
        self.assertEqual(self.receiver_of(self.other), self.other)

    def test_a_holder_that_has_failed_gets_no_more_requests(self) -> None:
        self.start()
        self.failing = self.other
        before = self.nodes[self.other].checks.qsize()
        with self.assertLogs("stint"):
            self.assertEqual([self.receiver_of(self.other) for _ in range(3)], [self.own] * 3)
        self.assertEqual(self.nodes[self.other].checks.qsize() - before, 1)

    def test_a_late_holder_causes_a_peek_but_no_retry(self) -> None:
        self.start(timeout=8)
        self.hanging = self.other
        self.assertEqual(self.receiver_of(self.other), self.other)


class WSGITest(AttributesTest):
    def connect(self, addresses: list[str], **options: Any) -> None:
        def app(environ: dict[str, Any], start_response: Any) -> list[bytes]:
            start_response("200 OK", [("Content-Type", "text/plain")])
            return [environ["stint.decision"]["rule"].encode()]

        self.wsgi = stint.wsgi.RateLimitMiddleware(app, stint.Client(addresses, **options))

    def receiver_of(self, user: str, path: str = "/") -> str:
        return call_wsgi(self.wsgi, PATH_INFO=path, HTTP_X_USER=user)[2].decode()

    def test_a_request_that_no_rule_counts_keeps_the_holder(self) -> None:
        self.start()
        self.receiver_of(self.other, "/health")
        self.assertEqual(self.receiver_of(self.other), self.other)


class ASGITest(WSGITest):
    def connect(self, addresses: list[str], **options: Any) -> None:
        async def app(*_: object) -> None:
            """The scope has the decision."""

        client = stint.aio.Client(addresses, **options)
        self.asgi = stint.asgi.RateLimitMiddleware(app, client)
        self.loop = asyncio.new_event_loop()
        self.addCleanup(self.loop.close)
        self.addCleanup(self.loop.run_until_complete, client.aclose())

    async def call(self, user: str, path: str = "/") -> str:
        scope: dict[str, Any] = {"type": "http", "method": "GET", "path": path, "headers": [(b"x-user", user.encode())]}
        messages: asyncio.Queue[Any] = asyncio.Queue()
        await self.asgi(scope, messages.get, messages.put)
        return str(scope["stint.decision"]["rule"])

    def receiver_of(self, user: str, path: str = "/") -> str:
        return self.loop.run_until_complete(self.call(user, path))

    def test_concurrent_requests_are_divided(self) -> None:
        async def together(*users: str) -> list[str]:
            return await asyncio.gather(*map(self.call, users))

        self.start()
        self.holders["hot"] = ""
        receivers = self.loop.run_until_complete(together(self.other, "hot", self.other))
        self.assertEqual(receivers, [self.other, self.own, self.other])
