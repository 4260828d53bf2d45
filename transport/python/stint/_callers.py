"""Tells the callers of the nodes' policy apart while no node can be asked."""

import ipaddress
import re
from collections.abc import Mapping
from typing import Any

from stint._keys import Address, address_key, parse_address
from stint._targets import header_lines

# What is assumed until a node has described its policy.
_ASSUMED = {
    "trusted_proxies": "10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 127.0.0.0/8 169.254.0.0/16 ::1/128 fe80::/10 fc00::/7".split(),
    "proxy_headers": ["x-forwarded-for"],
    "ipv6_prefix": 64,
    "reads_query": True,
}
_DIFFERS_EACH_TIME = re.compile(r"trace|span|request-?(id|start)|correlation|retry|baggage|^cf-ray$|^content-length$")


class Callers:
    """Has the field `callers` of a verdict. Its methods take a request for /v1/begin."""

    def __init__(self, described: Mapping[str, Any] = _ASSUMED) -> None:
        self._described = described
        self._trusted = [ipaddress.ip_network(text, strict=False) for text in described.get("trusted_proxies", ())]

    def key(self, request: Mapping[str, Any], by: str | None) -> str:
        """Returns the first of the policy's keys that the application supplies, or else the client's address."""
        attributes = request.get("attributes", {})
        values = {**attributes, "ip": address_key(attributes.get("ip") or self.address(request), self._described["ipv6_prefix"])}
        for names in [[by]] if by else self._described.get("keys", ()):
            if all(values.get(name) for name in names):
                return ascii([(name, values[name]) for name in names])
        return ascii([("ip", values["ip"])])

    def identity(self, request: Mapping[str, Any]) -> str:
        """Returns all that the policy can have read of a request, except its body.

        The client does not know by what a denying rule counts, or which other routes it matches.
        """
        headers = request["headers"]
        names = self._described.get("reads_headers") or [name for name in headers if not _DIFFERS_EACH_TIME.search(name)]
        target = request["path"] if self._described.get("reads_query") else request["path"].partition("?")[0]
        supplied = sorted(pair for pair in request.get("attributes", {}).items() if pair[1] and not pair[0].startswith("("))
        sent = [(name, headers.get(name)) for name in sorted(names)]
        return ascii([self.key(request, "ip"), request["method"], target, supplied, sent])

    def trusts_peer(self, request: Mapping[str, Any]) -> bool:
        return self._trusts(parse_address(request["peer"] or "127.0.0.1"), hop=1)

    def address(self, request: Mapping[str, Any]) -> str:
        """Reads the proxies' list from the right, as a node does. A client can forge what stands left of its own address."""
        peer: str = request["peer"] or "127.0.0.1"  # the peer of a Unix socket is local
        client = parse_address(peer)
        if client is None or not self._trusts(client, hop=1):
            return peer
        lists = (forwarded_addresses(request["headers"], name) for name in self._described.get("proxy_headers", ()))
        entries: list[str] = next((found for found in lists if found), [])
        for hop, entry in enumerate(reversed(entries), start=2):
            address = parse_address(entry)
            client = address or client
            if not self._trusts(address, hop):
                break
        return str(client)

    def _trusts(self, address: Address | None, hop: int) -> bool:
        hops: int = self._described.get("trusted_hops", 0)
        if hops:
            return hop <= hops
        return address is not None and any(address in network for network in self._trusted)


def forwarded_addresses(headers: Mapping[str, Any], name: str) -> list[str]:
    """Returns the entries of a header such as x-forwarded-for. The headers are in the API's format."""
    lines = header_lines({"headers": headers}, name)
    entries = [entry.strip() for entry in ",".join(lines).split(",") if entry.strip()]
    return [_forwarded_for(entry) for entry in entries] if name == "forwarded" else entries


def _forwarded_for(element: str) -> str:
    for pair in element.split(";"):
        name, _, value = pair.partition("=")
        if name.strip().lower() == "for":
            return value.strip(' \t"').partition(":_")[0]  # without an obfuscated port
    return ""
