"""The real node that the Go test started, and fake nodes that fail in ways a real one cannot be made to."""

from __future__ import annotations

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
UNAVAILABLE = b'{"decisions":[{"allowed":true,"via":"unavailable"}]}'


def unique() -> str:
    return uuid.uuid4().hex


def response(body: bytes) -> bytes:
    return b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body)


def trusted_context() -> ssl.SSLContext:
    return ssl.create_default_context(cafile=os.environ["TLS_CA"])


def refusing_node(test: unittest.TestCase) -> str:
    sock = socket.socket()
    test.addCleanup(sock.close)
    sock.bind(("127.0.0.1", 0))
    return "%s:%d" % sock.getsockname()


class SilentNode:
    """Accepts connections and never responds."""

    def __init__(self, test: unittest.TestCase) -> None:
        self._socket = socket.create_server(("127.0.0.1", 0))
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
        self, test: unittest.TestCase, respond: Callable[[dict[str, Any]], bytes], keep_alive: bool = True, tls: bool = False
    ) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.respond = respond
        self.keep_alive = keep_alive
        self.checks: queue.Queue[dict[str, Any]] = queue.Queue()  # each with its request's token, timeout and client port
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
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        check = request["checks"][0]
        details = {"token": self.headers["Stint-Token"], "timeout_ms": request["timeout_ms"], "port": self.client_address[1]}
        self.server.checks.put({**check, **details})
        reply = self.server.respond(check)
        self.wfile.write(reply)
        self.close_connection = not reply or not self.server.keep_alive


def fail_first_settlement() -> Callable[[dict[str, Any]], bytes]:
    settlements = iter([UNAVAILABLE])
    return lambda check: response(next(settlements, ALLOWED) if check.get("settle") else ALLOWED)
