"""What a client knows of one node."""

from __future__ import annotations

import time
from urllib.parse import urlsplit

from stint._core.log import _log


class _Node:
    """One node's address and health.

    A node that has failed is tried last. Once a probe has failed too, it is down, and no call waits for it.
    """

    def __init__(self, address: str) -> None:
        url = urlsplit(address if "://" in address else "http://" + address)
        if url.scheme not in ("http", "https") or not url.hostname or not url.port:
            raise ValueError(f"invalid node address {address!r}: use HOST:PORT or https://HOST:PORT")
        self.address = address
        self.host: str = url.hostname
        self.port: int = url.port
        self.https = url.scheme == "https"
        self.name: object = None  # in its cluster, as its latest response to a check has it
        self.failures = 0  # since the last response
        self.last_error = ""
        self.down_until = 0.0  # it lapses if the probes stop, as they do after a fork
        self.draining_until = 0.0
        self.lacks_tickets_until = 0.0
        self.listened_until = 0.0

    def needs_poll(self) -> bool:
        return time.monotonic() < self.listened_until

    def fail(self, error: Exception) -> None:
        self.last_error = f"{self.address} failed: {str(error) or type(error).__name__}"
        if self.failures == 0:
            _log.warning("Stint node %s", self.last_error)
        self.failures += 1

    def recover(self) -> None:
        if self.down_until:
            _log.warning("Stint node %s responds again", self.address)
        self.failures, self.down_until = 0, 0.0
