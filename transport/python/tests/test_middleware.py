"""What the manual's examples do not show of the ASGI and WSGI middleware. The Go test runs those on real servers."""

import asyncio
import io
import threading
import unittest
from collections.abc import Iterable, MutableMapping
from typing import Any
from wsgiref.util import setup_testing_defaults
from wsgiref.validate import validator

import stint
import stint.aio
import stint.asgi
import stint.wsgi
from support import NODE, PATIENCE, FakeNode, refusing_node, response, ticket_node, unique

Message = MutableMapping[str, Any]

# A status without a standard phrase, and text outside Latin-1.
UNUSUAL_DENIAL = response('{"verdicts":[{"allowed":false,"status":420,"headers":{"Content-Type":"a/€"},"body":"€"}]}'.encode())

TICKET = {"allowed": True, "ticket": "t", "renew_ms": 20_000, "via": "holder"}


def wsgi_app(environ: dict[str, Any], start_response: Any) -> Iterable[bytes]:
    start_response("200 OK", [("Content-Type", "text/plain"), ("x-ratelimit-limit", "mine")])
    return [environ["stint.decision"]["via"].encode()]


def call_wsgi(app: stint.wsgi.RateLimitMiddleware, **environ: Any) -> tuple[str, list[tuple[str, str]], bytes]:
    environ = {"SCRIPT_NAME": "", "PATH_INFO": "/", "QUERY_STRING": "", "REMOTE_ADDR": "203.0.113.1", **environ}
    setup_testing_defaults(environ)
    started: list[Any] = []
    checked: Any = validator(app)
    written: list[bytes] = []

    def start_response(*args: Any) -> Any:
        started.extend(args)
        return written.append

    chunks = checked(environ, start_response)
    written.extend(chunks)
    chunks.close()
    return started[0], started[1], b"".join(written)


class WSGITest(unittest.TestCase):
    def test_application_keeps_its_headers_and_sees_the_decision(self) -> None:
        app = stint.wsgi.RateLimitMiddleware(wsgi_app, stint.Client([NODE], timeout=PATIENCE))
        _, headers, body = call_wsgi(app)
        self.assertEqual([value for name, value in headers if name.lower() == "x-ratelimit-limit"], ["mine"])
        self.assertIn("X-RateLimit-Remaining", dict(headers))
        self.assertEqual(body, b"holder")

    def test_request_and_denial(self) -> None:
        node = FakeNode(self, lambda _: UNUSUAL_DENIAL)
        client = stint.Client([node.address], timeout=PATIENCE)
        app = stint.wsgi.RateLimitMiddleware(wsgi_app, client, policy="p", attributes=lambda _: {"ip": "192.0.2.1"})
        status, headers, body = call_wsgi(app, SCRIPT_NAME="/v1", PATH_INFO="/a?%\xff", QUERY_STRING="_method=%41\xff")
        self.assertEqual((status, body), ("420 Denied", "€".encode()))
        self.assertEqual(dict(headers)["Content-Type"].encode("latin-1"), "a/€".encode())
        check = node.next_check()
        self.assertEqual(check["path"], "/v1/a%3F%25%FF?_method=%41%FF")
        self.assertEqual((check["policy"], check["attributes"]["ip"]), ("p", "192.0.2.1"))
        self.assertEqual(call_wsgi(app, REQUEST_METHOD="HEAD")[2], b"")

    def test_fails_open_or_closed(self) -> None:
        down = [refusing_node(self)]
        self.assertEqual(call_wsgi(stint.wsgi.RateLimitMiddleware(wsgi_app, stint.Client(down)))[0], "200 OK")
        closed = stint.wsgi.RateLimitMiddleware(wsgi_app, stint.Client(down, on_error="deny"))
        self.assertEqual(call_wsgi(closed)[0], "503 Service Unavailable")

    def test_a_missing_policy_follows_on_error(self) -> None:
        for on_error, want in (("allow", "200 OK"), ("deny", "503 Service Unavailable")):
            client = stint.Client([NODE], timeout=PATIENCE, on_error=on_error)  # type: ignore[arg-type]
            with self.assertLogs("stint"):
                self.assertEqual(call_wsgi(stint.wsgi.RateLimitMiddleware(wsgi_app, client, policy="other"))[0], want)

    def test_a_long_body_stays_with_the_application(self) -> None:
        def echo(environ: dict[str, Any], start_response: Any) -> Iterable[bytes]:
            start_response("200 OK", [("Content-Type", "text/plain")])(b"<")
            return [environ["wsgi.input"].read(6)]

        node = ticket_node(self, {"allowed": False, "send_body": 3}, TICKET)
        app = stint.wsgi.RateLimitMiddleware(echo, stint.Client([node.address], timeout=PATIENCE))
        environ = {"wsgi.input": io.BytesIO(b"abcdef"), "wsgi.input_terminated": True, "HTTP_TRANSFER_ENCODING": "chunked"}
        self.assertEqual(call_wsgi(app, **environ)[2], b"<abcdef")
        _, again, end = (node.next_check() for _ in range(3))
        self.assertEqual((again["too_long"], again["attachment"]), (True, b""))
        self.assertEqual((end["ending"], end["status"], end["sent"], end["received"]), ("answered", 200, 7, 6))

    def test_an_exception_ends_the_request(self) -> None:
        def broken(environ: dict[str, Any], start_response: Any) -> Iterable[bytes]:
            raise KeyError

        node = ticket_node(self, TICKET)
        with self.assertRaises(KeyError):
            call_wsgi(stint.wsgi.RateLimitMiddleware(broken, stint.Client([node.address], timeout=PATIENCE)))
        self.assertEqual([node.next_check().get("ending") for _ in range(2)], [None, "cut"])

    def test_a_node_without_room_does_not_fail_open(self) -> None:
        node = FakeNode(self, lambda _: response(b'{"detail":"too many concurrent large requests"}', 503))
        app = stint.wsgi.RateLimitMiddleware(wsgi_app, stint.Client([node.address], timeout=PATIENCE))
        self.assertEqual(call_wsgi(app)[0], "503 Service Unavailable")

    def test_needs_the_blocking_client(self) -> None:
        with self.assertRaisesRegex(TypeError, "stint.Client"):
            stint.wsgi.RateLimitMiddleware(wsgi_app, stint.aio.Client([NODE]))  # type: ignore[arg-type]


async def asgi_app(scope: Message, receive: Any, send: Any) -> None:
    kind = {"http": "http.response.start", "websocket": "websocket.accept", "lifespan": "lifespan.startup.complete"}
    await send({"type": kind[scope["type"]], "status": 200, "headers": [(b"x-ratelimit-limit", b"mine")]})


async def call_asgi(app: stint.asgi.RateLimitMiddleware, **scope: Any) -> list[Message]:
    sent: list[Message] = []

    async def receive() -> Message:
        return {"type": "websocket.connect"}

    async def send(message: Message) -> None:
        sent.append(message)

    await app({"type": "http", "path": "/", "headers": [], "client": None, **scope}, receive, send)
    return sent


class ASGITest(unittest.IsolatedAsyncioTestCase):
    def middleware(self, address: str, on_error: Any = "allow", **options: Any) -> stint.asgi.RateLimitMiddleware:
        client = stint.aio.Client([address], timeout=PATIENCE, on_error=on_error)
        self.addAsyncCleanup(client.aclose)
        return stint.asgi.RateLimitMiddleware(asgi_app, client, **options)

    async def test_async_attributes_and_headers(self) -> None:
        async def identify(_: Message) -> dict[str, str]:
            return {"api_key": unique()}

        for kind in ("http", "websocket"):
            (start,) = await call_asgi(self.middleware(NODE, attributes=identify), type=kind)
            self.assertEqual([value for name, value in start["headers"] if name == b"x-ratelimit-limit"], [b"mine"])
            self.assertIn((b"x-ratelimit-remaining", b"99"), start["headers"])

    async def test_request_and_denial(self) -> None:
        node = FakeNode(self, lambda _: UNUSUAL_DENIAL)
        start, body = await call_asgi(self.middleware(node.address, policy="p"), path="/a?%é", query_string=b"_method=%41\xff")
        self.assertEqual((start["status"], body["body"]), (420, "€".encode()))
        self.assertIn((b"content-type", "a/€".encode()), start["headers"])
        check = node.next_check()
        self.assertEqual((check["policy"], check["path"]), ("p", "/a%3F%25%C3%A9?_method=%41%FF"))

    async def test_denied_websocket(self) -> None:
        app = self.middleware(FakeNode(self, lambda _: UNUSUAL_DENIAL).address)
        self.assertEqual(await call_asgi(app, type="websocket"), [{"type": "websocket.close"}])
        start, _ = await call_asgi(app, type="websocket", extensions={"websocket.http.response": {}})
        self.assertEqual((start["type"], start["status"]), ("websocket.http.response.start", 420))

    async def test_fails_open_or_closed_but_passes_lifespan(self) -> None:
        self.assertEqual((await call_asgi(self.middleware(refusing_node(self))))[0]["status"], 200)
        closed = self.middleware(refusing_node(self), on_error="deny")
        self.assertEqual((await call_asgi(closed))[0]["status"], 503)
        self.assertEqual((await call_asgi(closed, type="lifespan"))[0]["type"], "lifespan.startup.complete")

    async def test_a_canceled_request_gives_its_ticket_back(self) -> None:
        node, release = ticket_node(self, TICKET), threading.Event()
        respond = node.respond
        node.respond = lambda item: respond(item) if release.wait() else b""
        task = asyncio.ensure_future(call_asgi(self.middleware(node.address)))
        await asyncio.to_thread(node.next_check)
        task.cancel()
        release.set()
        self.assertEqual((await asyncio.to_thread(node.next_check))["ending"], "not_forwarded")
        self.assertTrue(task.cancelled())

    async def test_a_client_that_leaves_frees_its_turn(self) -> None:
        node = ticket_node(self, *[{"allowed": False, "queued": True, "ticket": "q"}] * 5)
        messages: list[Message] = [{"type": "http.request"}, {"type": "http.disconnect"}]

        async def receive() -> Message:
            return messages.pop(0)

        async def send(message: Message) -> None:
            self.fail(f"the middleware sent {message}")

        await self.middleware(node.address)({"type": "http", "path": "/", "headers": []}, receive, send)
        while (last := await asyncio.to_thread(node.next_check))["route"] != "/v1/end":
            pass
        self.assertEqual((last["ticket"], last["ending"]), ("q", "not_forwarded"))

    async def test_a_request_that_loses_its_turn_begins_again(self) -> None:
        node = ticket_node(self, {"allowed": False, "queued": True, "ticket": "q"}, {"allowed": True, "error": "gone"}, TICKET)
        await call_asgi(self.middleware(node.address), type="websocket")
        calls = [node.next_check() for _ in range(4)]
        self.assertEqual([call["route"] for call in calls], ["/v1/begin", "/v1/wait", "/v1/begin", "/v1/end"])
        self.assertEqual((calls[3]["status"], calls[3]["ending"]), (101, "answered"))

    def test_needs_the_asyncio_client(self) -> None:
        with self.assertRaisesRegex(TypeError, "stint.aio.Client"):
            stint.asgi.RateLimitMiddleware(asgi_app, stint.Client([NODE]))  # type: ignore[arg-type]
