"""The real node that the Go test started, and fake nodes that fail in ways a real one cannot be made to."""

import http.server
import json
import os
import queue
import socket
import ssl
import threading
import unittest
import uuid
from collections.abc import Callable
from typing import Any

NODE = os.environ["NODE_ADDRESS"]
PATIENCE = 30.0  # a timeout that no passing test reaches

ALLOWED = b'{"decisions":[{"allowed":true,"via":"holder","new":1}]}'
QUEUED = b'{"decisions":[{"allowed":false,"via":"holder","queued":true,"retry_ms":3600000}]}'
UNAVAILABLE = b'{"decisions":[{"allowed":true,"via":"unavailable"}]}'

_used_ports: set[int] = set()


def unique() -> str:
    return uuid.uuid4().hex


def response(body: bytes, status: int = 200) -> bytes:
    return b"HTTP/1.1 %d OK\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body)


def trusted_context() -> ssl.SSLContext:
    return ssl.create_default_context(cafile=os.environ["TLS_CA"])


def _bind_new_port() -> socket.socket:
    """The clients of earlier tests still probe their nodes, and would report their outages to a node that reuses a port."""
    while True:
        sock = socket.socket()
        sock.bind(("127.0.0.1", 0))
        port = sock.getsockname()[1]
        if port not in _used_ports:
            _used_ports.add(port)
            return sock
        sock.close()


def refusing_node(test: unittest.TestCase) -> str:
    sock = _bind_new_port()
    test.addCleanup(sock.close)
    return "%s:%d" % sock.getsockname()


class SilentNode:
    """Accepts connections and never responds."""

    def __init__(self, test: unittest.TestCase) -> None:
        self._socket = _bind_new_port()
        self._socket.listen()
        test.addCleanup(self._socket.close)
        self.address = "%s:%d" % self._socket.getsockname()

    def connections(self) -> int:
        self._socket.setblocking(False)
        count = 0
        while True:
            try:
                self._socket.accept()[0].close()
            except BlockingIOError:
                return count
            count += 1


class FakeNode(http.server.ThreadingHTTPServer):
    """Responds to each check with the bytes that `respond` returns. If they are empty, it drops the connection."""

    request_queue_size = 128

    def __init__(
        self, test: unittest.TestCase, respond: Callable[[dict[str, Any]], bytes], keep_alive: bool = True, tls: bool = False,
        at: tuple[str, int] = ("127.0.0.1", 0),
    ) -> None:
        self._at = at
        super().__init__(at, _Handler)
        self.respond = respond
        self.keep_alive = keep_alive
        self.checks: queue.Queue[dict[str, Any]] = queue.Queue()  # each with its request's token, timeout and client port
        self.probes: queue.Queue[dict[str, Any]] = queue.Queue()
        self.outages: queue.Queue[dict[str, Any]] = queue.Queue()
        self.outage_statuses: list[int] = []  # of the first reports; later ones are accepted
        self.requests = 0
        self.woken: Callable[[str], list[str]] = lambda _: []  # the response to a listener's poll
        self.closed = threading.Semaphore(0)  # released for each closed connection
        self.address = f"127.0.0.1:{self.server_port}"
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(os.environ["TLS_CERT"], os.environ["TLS_KEY"])
            self.socket = context.wrap_socket(self.socket, server_side=True)
            self.address = "https://" + self.address
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()
        test.addCleanup(self.server_close)
        test.addCleanup(self.shutdown)

    def server_bind(self) -> None:
        if self._at[1]:
            super().server_bind()
            return
        self.socket.close()
        self.socket = _bind_new_port()
        self.server_address = self.socket.getsockname()
        self.server_port = self.server_address[1]

    def next_check(self) -> dict[str, Any]:
        return self.checks.get(timeout=PATIENCE)

    def shutdown_request(self, request: Any) -> None:
        super().shutdown_request(request)
        self.closed.release()

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Clients reset their connections on purpose."""


class _Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: FakeNode

    def do_POST(self) -> None:
        text, _, attached = self.rfile.read(int(self.headers["Content-Length"])).partition(b"\n")
        request = json.loads(text)
        if self.path == "/v1/wakes":
            self.wfile.write(response(json.dumps({"woken": self.server.woken(request["listener"])}).encode()))
            return
        if self.path == "/v1/undecided":
            for outage in request["outages"]:
                self.server.outages.put(outage)
            self.wfile.write(response(b"", self.server.outage_statuses.pop(0) if self.server.outage_statuses else 204))
            return
        items = next(value for value in request.values() if isinstance(value, list))
        details = {
            "route": self.path, "token": self.headers["Stint-Token"], "traceparent": self.headers["traceparent"],
            "timeout_ms": request["timeout_ms"], "port": self.client_address[1], "attachment": attached,
            "undecided": self.headers["Stint-Undecided"], "plain_keys": self.headers["Stint-Plain-Keys"],
        }
        checks = [{**(item if isinstance(item, dict) else {"ticket": item}), **details} for item in items]
        self.server.requests += 1
        for check in checks:
            (self.server.probes if check.get("key", "").startswith("stint-client-probe") else self.server.checks).put(check)
        replies = [self.server.respond(check) for check in checks]
        reply = replies[0] if len(replies) == 1 or not replies[0] else _combined(replies)
        self.wfile.write(reply)
        self.close_connection = not reply or not self.server.keep_alive


def _combined(replies: list[bytes]) -> bytes:
    bodies = [json.loads(reply.partition(b"\r\n\r\n")[2]) for reply in replies]
    lists = {name: [body[name][0] for body in bodies] for name, value in bodies[0].items() if isinstance(value, list)}
    return response(json.dumps({**bodies[0], **lists}).encode())


def ticket_node(test: unittest.TestCase, *verdicts: dict[str, Any]) -> FakeNode:
    """Returns a node that gives these verdicts in turn, and accepts all reports."""
    rest = iter(verdicts)

    def respond(item: dict[str, Any]) -> bytes:
        answer = {"results": [{"state": "ended"}]} if item["route"] == "/v1/end" else {"verdicts": [next(rest)]}
        return response(json.dumps(answer).encode())

    node = FakeNode(test, respond)
    return node


def waking_node(test: unittest.TestCase) -> FakeNode:
    """Returns a node that queues a check for an hour, wakes it at the first poll, and then allows it."""
    turns: dict[str, str] = {}
    polled = threading.Event()

    def respond(check: dict[str, Any]) -> bytes:
        turns[check["turn"]["listener"]] = check["turn"]["id"]
        return response(ALLOWED if polled.is_set() else QUEUED)

    def woken(listener: str) -> list[str]:
        ids = [] if polled.is_set() else [turns[listener]]
        polled.set()
        return ids

    node = FakeNode(test, respond)
    node.woken = woken
    return node


def fail_first_settlement() -> Callable[[dict[str, Any]], bytes]:
    settlements = iter([UNAVAILABLE])
    return lambda check: response(next(settlements, ALLOWED) if check.get("settle") else ALLOWED)
