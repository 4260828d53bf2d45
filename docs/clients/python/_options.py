# Generated from transport/python/stint/_options.py by `.ci/clients/python/generate`. Do not edit.
"""Validates the options that all middleware has, and begins the admission of each request by them."""

from __future__ import annotations

from collections.abc import Callable, MutableMapping, Sequence
from typing import Any

from stint import _Cluster
from stint._fallback import Fallback
from stint._limits import WHOLE_APPLICATION, Limits
from stint._middleware import Admission, LimitsAdmission, PolicyAdmission, Supplied


class Options:
    """A middleware applies either its own limits or the nodes' policies. Threads can share it."""

    def __init__(
        self,
        cluster: _Cluster,
        proxy_hint: str,
        *,
        limits: str | Sequence[str] | None = None,
        key: Callable[..., Any] | None = None,
        name: str | None = None,
        policy: str | None = None,
        attributes: Callable[..., Any] | None = None,
        fallback: str | Sequence[str] | None = None,
        fallback_by: str | None = None,
    ) -> None:
        if limits is None and (key or name):
            raise ValueError('key and name need limits, such as limits="5/1m"')
        if limits is not None and any((policy, attributes, fallback, fallback_by)):
            raise ValueError("limits replaces policy, attributes, fallback and fallback_by: for both, add a second middleware")
        self.function = key or attributes  # the application's, which the middleware calls in its framework's way
        self._cluster = cluster
        self._limits = None if limits is None else Limits(cluster, limits, name, proxy_hint)
        self._policy = policy
        self._fallback = Fallback(cluster, fallback, fallback_by, attributes is not None)
        self._supplied = Supplied()

    def begin(
        self,
        request: dict[str, Any],
        result: Any,
        state: MutableMapping[str, Any],
        route: Callable[[], str] = lambda: WHOLE_APPLICATION,
    ) -> Admission:
        """Takes a request for /v1/begin, the result of `function`, and the request's environ or scope."""
        if self._limits:
            return LimitsAdmission(self._limits, route(), state, request, result, self._cluster.trace())
        attributes = self._supplied.complete(result) if self.function else None
        return PolicyAdmission(self._cluster, request, attributes, self._policy, self._fallback)
