"""Sends calls over blocking connections."""

from __future__ import annotations

import http.client
import os
import socket
import time
from typing import TYPE_CHECKING

from stint._core.response import _NothingSpent, _Response

if TYPE_CHECKING:
    import ssl

    from stint._core.batch import _Batch
    from stint._core.node import _Node

_IDLE_SECONDS = 60  # an idle connection is not reused after this time


class _Pool:
    """The blocking connections to one node."""

    def __init__(self, node: _Node, tls: ssl.SSLContext | None) -> None:
        self.idle: list[tuple[http.client.HTTPConnection, float, int]] = []  # with the time of last use and the pid
        self.node = node
        self.tls = tls

    def post(self, batch: _Batch, seconds: float) -> _Response:
        began = time.monotonic()
        connection = self._reuse() or self._connect(seconds)
        seconds = max(seconds - (time.monotonic() - began), seconds / 2)  # this thread may have been the slow one
        try:
            body = batch.encode(seconds)
            connection.sock.settimeout(seconds)
            connection.request("POST", batch.route.path, body, batch.headers)
            response = connection.getresponse()
            body = response.read()
        except BaseException:
            connection.close()
            raise
        if not response.will_close:
            self.idle.append((connection, time.monotonic(), os.getpid()))
        return _Response(response.status, response.headers.get("Content-Type", ""), body, response.will_close)

    def _reuse(self) -> http.client.HTTPConnection | None:
        while True:
            try:
                connection, since, pid = self.idle.pop()
            except IndexError:
                return None
            if pid == os.getpid() and time.monotonic() - since < _IDLE_SECONDS and _is_open(connection.sock):
                return connection
            connection.close()

    def _connect(self, seconds: float) -> http.client.HTTPConnection:
        connection: http.client.HTTPConnection
        if self.node.https:
            connection = http.client.HTTPSConnection(self.node.host, self.node.port, timeout=seconds, context=self.tls)
        else:
            connection = http.client.HTTPConnection(self.node.host, self.node.port, timeout=seconds)
        try:
            connection.connect()
        except OSError as error:
            raise _NothingSpent(str(error)) from error
        return connection

    def __del__(self) -> None:
        for connection, _, _ in self.idle:
            connection.close()


def _is_open(sock: socket.socket) -> bool:
    """Reports whether an idle connection is still usable."""
    sock.setblocking(False)
    try:
        socket.socket.recv(sock, 1, socket.MSG_PEEK)
        return False  # closed by the node, or has unsolicited data
    except OSError as error:
        return isinstance(error, BlockingIOError)
