"""Sends calls over blocking connections."""

import contextlib
import os
import socket
import ssl
import struct
import time
from collections.abc import Callable
from typing import NamedTuple

from stint._core.parser import _ResponseParser
from stint._core.request import _Request, _RequestWriter
from stint._core.response import _Response, _StaleConnection, _Unreachable
from stint._core.timers import _LATE_SHARE, _TICKS

lazy from stint._core.node import _Node

_READ_BYTES = 64 << 10
_LEAST_READ_SECONDS = 0.05  # for a later part of a response, because this thread may have been the slow one
# A lookup cannot interrupt a connect. So a name gets several tries, each with a share of the time and its latest addresses.
_CONNECT_SHARES = (_LATE_SHARE, _LATE_SHARE, 1 - 2 * _LATE_SHARE)


class _Idle(NamedTuple):
    connection: socket.socket
    ip: str
    since: float
    pid: int


class _Pool:
    """The blocking connections to one node."""

    def __init__(self, node: _Node, tls: ssl.SSLContext | None) -> None:
        self.idle: list[_Idle] = []
        self.node = node
        self.tls = tls
        self._writer = _RequestWriter(node)

    def post(self, request: _Request, seconds: float, on_late: Callable[[], None] | None = None) -> _Response:
        """Raises OSError if the node or the connection fails."""
        deadline = time.monotonic() + seconds
        if request.has_met_stale:
            self.close_idle()
        kept = self._reuse()
        connection, ip = kept or self._connect(seconds, on_late)
        seconds = max(deadline - time.monotonic(), seconds / 2)  # this thread may have been the slow one
        try:
            connection.settimeout(seconds)
            connection.sendall(self._writer.encode(request, seconds))
            parser = _ResponseParser()
            response = parser.push(self._read_first_part(connection, ip, seconds, on_late))
            while response is None:
                connection.settimeout(max(deadline - time.monotonic(), _LEAST_READ_SECONDS))
                response = parser.push(connection.recv(_READ_BYTES))
            if kept:
                response.raise_if_idle_timeout()
        except BaseException as error:
            _discard_unsent(connection)
            connection.close()
            if kept and isinstance(error, OSError):
                self.close_idle()  # most are older, so they have probably met the same fate
                raise _StaleConnection(error) from error
            raise
        if parser.is_reusable():
            self.idle.append(_Idle(connection, ip, time.time(), os.getpid()))
        else:
            connection.close()
        return response

    def _reuse(self) -> tuple[socket.socket, str] | None:
        while True:
            try:
                connection, ip, since, pid = self.idle.pop()
            except IndexError:
                return None
            if pid == os.getpid() and self.node.may_reuse(ip, since) and _is_open(connection):
                return connection, ip
            connection.close()

    def _connect(self, seconds: float, on_late: Callable[[], None] | None) -> tuple[socket.socket, str]:
        """It does not use http.client, which tools such as VCR.py replace with classes that have no socket."""
        try:
            with contextlib.ExitStack() as on_failure:
                sock, ip = self._open(seconds, on_late)
                on_failure.enter_context(sock)
                with contextlib.suppress(OSError):  # some sandboxes lack it
                    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                if self.node.https:
                    tls = self.tls = self.tls or ssl._create_default_https_context()  # the hook that http.client obeys
                    sock = tls.wrap_socket(sock, server_hostname=self.node.host)
                on_failure.pop_all()
        except OSError as error:
            raise _Unreachable(str(error)) from error
        return sock, ip

    def _open(self, seconds: float, on_late: Callable[[], None] | None) -> tuple[socket.socket, str]:
        """Divides the time among the node's addresses."""
        deadline = time.monotonic() + seconds
        failure = OSError("the name has no address")
        for share in _CONNECT_SHARES if on_late and self.node.has_name else (1,):
            ips, is_late = self.node.ips, False
            for ip in ips:
                try:
                    sock = socket.create_connection((ip, self.node.port), seconds * share / len(ips))
                except OSError as error:
                    failure = error
                    is_late = is_late or isinstance(error, TimeoutError)
                    continue
                sock.settimeout(max(deadline - time.monotonic(), seconds / 2))  # for TLS; this thread may have been the slow one
                return sock, ip
            if not is_late or not on_late:
                break
            on_late()
        raise failure

    def _read_first_part(self, sock: socket.socket, ip: str, seconds: float, on_late: Callable[[], None] | None) -> bytes:
        if not on_late:
            return sock.recv(_READ_BYTES)
        sock.settimeout(seconds * _LATE_SHARE)
        try:
            return sock.recv(_READ_BYTES)
        except TimeoutError:
            on_late()
        sock.settimeout(seconds * (1 - _LATE_SHARE) / _TICKS)
        for _ in range(_TICKS):
            with contextlib.suppress(TimeoutError):
                return sock.recv(_READ_BYTES)
            if ip not in self.node.ips:
                raise OSError("its address has changed")
        raise TimeoutError("timed out")

    def close_idle(self) -> None:
        with contextlib.suppress(IndexError):  # another thread may take the last one
            while True:
                self.idle.pop().connection.close()

    def __del__(self) -> None:
        for idle in self.idle:
            idle.connection.close()


def _discard_unsent(sock: socket.socket) -> None:
    """Makes close reset the connection. Otherwise the kernel could deliver the request after its retry has counted."""
    with contextlib.suppress(OSError):  # it is closed already
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


def _is_open(sock: socket.socket) -> bool:
    """Reports whether an idle connection is still usable."""
    sock.setblocking(False)
    try:
        sock.recv(1)
        return False  # closed by the node, or has unsolicited data
    except OSError as error:
        return isinstance(error, (BlockingIOError, ssl.SSLWantReadError))
    finally:
        sock.setblocking(True)  # with eventlet and TLS, settimeout would not undo it
