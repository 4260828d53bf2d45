"""Sends calls over blocking connections."""

from __future__ import annotations

import http.client
import os
import socket
import time
from collections.abc import Callable
from typing import TYPE_CHECKING

from stint._core.parser import _ResponseParser
from stint._core.request import _RequestWriter
from stint._core.response import _NothingSpent, _Response

if TYPE_CHECKING:
    import ssl

    from stint._core.batch import _Batch
    from stint._core.node import _Node

_IDLE_SECONDS = 60  # an idle connection is not reused after this time
_READ_BYTES = 64 << 10
_LATE_SHARE = 0.25  # of an attempt's time, after which its response is late
_LEAST_READ_SECONDS = 0.05  # for a later part of a response, because this thread may have been the slow one


class _Pool:
    """The blocking connections to one node."""

    def __init__(self, node: _Node, tls: ssl.SSLContext | None) -> None:
        self.idle: list[tuple[socket.socket, float, int]] = []  # with the time of last use and the pid
        self.node = node
        self.tls = tls
        self._writer = _RequestWriter(node)

    def post(self, batch: _Batch, seconds: float, on_late: Callable[[], None] | None = None) -> _Response:
        """Sends the batch's pending items. Raises OSError if the node fails."""
        deadline = time.monotonic() + seconds
        connection = self._reuse() or self._connect(seconds)
        seconds = max(deadline - time.monotonic(), seconds / 2)  # this thread may have been the slow one
        try:
            connection.settimeout(seconds)
            connection.sendall(self._writer.encode(batch, seconds))
            parser = _ResponseParser()
            response = parser.push(_read_first_part(connection, seconds, on_late))
            while response is None:
                connection.settimeout(max(deadline - time.monotonic(), _LEAST_READ_SECONDS))
                response = parser.push(connection.recv(_READ_BYTES))
        except BaseException:
            connection.close()
            raise
        if parser.is_reusable():
            self.idle.append((connection, time.monotonic(), os.getpid()))
        else:
            connection.close()
        return response

    def _reuse(self) -> socket.socket | None:
        while True:
            try:
                connection, since, pid = self.idle.pop()
            except IndexError:
                return None
            if pid == os.getpid() and time.monotonic() - since < _IDLE_SECONDS and _is_open(connection):
                return connection
            connection.close()

    def _connect(self, seconds: float) -> socket.socket:
        """http.client knows the defaults for TLS. It only connects, because it parses slower than a node decides."""
        connection: http.client.HTTPConnection
        if self.node.https:
            connection = http.client.HTTPSConnection(self.node.host, self.node.port, timeout=seconds, context=self.tls)
        else:
            connection = http.client.HTTPConnection(self.node.host, self.node.port, timeout=seconds)
        try:
            connection.connect()
        except OSError as error:
            connection.close()
            raise _NothingSpent(str(error)) from error
        sock: socket.socket = connection.sock
        return sock

    def __del__(self) -> None:
        for connection, _, _ in self.idle:
            connection.close()


def _read_first_part(sock: socket.socket, seconds: float, on_late: Callable[[], None] | None) -> bytes:
    if on_late:
        sock.settimeout(seconds * _LATE_SHARE)
        try:
            return sock.recv(_READ_BYTES)
        except socket.timeout:
            on_late()
        sock.settimeout(seconds * (1 - _LATE_SHARE))
    return sock.recv(_READ_BYTES)


def _is_open(sock: socket.socket) -> bool:
    """Reports whether an idle connection is still usable."""
    sock.setblocking(False)
    try:
        socket.socket.recv(sock, 1, socket.MSG_PEEK)
        return False  # closed by the node, or has unsolicited data
    except OSError as error:
        return isinstance(error, BlockingIOError)
