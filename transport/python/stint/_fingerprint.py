"""Tells apart the callers of the nodes' policy, well enough to remember the holder of each.

Only a node knows a request's keys. It names the parts of a request that they are made from. A fingerprint only selects a
node, so two callers that share one cost forwards, and never a wrong decision.
"""

from collections.abc import Mapping
from typing import Any

from stint._targets import header_lines, query_values


class Fingerprint:
    """Takes the field `callers` of a verdict."""

    def __init__(self, described: Mapping[str, Any]) -> None:
        self._parts: list[tuple[str, str, str]] = [part.partition(":") for part in described.get("fingerprint", ())]
        self._proxy_headers = described.get("proxy_headers", ())

    def of(self, request: Mapping[str, Any]) -> int:
        """Takes a request for /v1/begin. A caller that has none of the parts is known by its address."""
        values = [self._value(request, kind, name) for kind, _, name in self._parts]
        caller = values if any(values) else self._address(request)
        return hash((request.get("policy"), str(caller)))

    def _value(self, request: Mapping[str, Any], kind: str, name: str) -> object:
        match kind:
            case "header":
                return request["headers"].get(name)
            case "attribute":
                return request.get("attributes", {}).get(name)
            case "cookie":
                pairs = (pair.strip() for line in header_lines(request, "cookie") for pair in line.split(";"))
                return [pair for pair in pairs if pair.startswith(name + "=")]
            case "query":
                return query_values(request, name)
            case "path":
                return request["path"].partition("?")[0]
            case "address":
                return self._address(request)
        return None  # a newer node may know more kinds

    def _address(self, request: Mapping[str, Any]) -> object:
        """A forged header only selects a node, so it is neither parsed nor checked."""
        if supplied := request.get("attributes", {}).get("ip"):
            return supplied
        for name in self._proxy_headers:
            if name in request["headers"]:
                return request["headers"][name]
        return request["peer"]
