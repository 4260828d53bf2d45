"""Writes the keys of middleware as a policy does, so that an operator names a caller in the same way.

One table of cases tests all clients.
"""

import hashlib
import ipaddress
import re
from typing import Any

type Address = ipaddress.IPv4Address | ipaddress.IPv6Address

MAX_VALUE_BYTES = 128
_NAT64 = ipaddress.IPv6Network("64:ff9b::/96")
_PRIVATE = re.compile(r"ip=(127\.|10\.|192\.168\.|172\.(1[6-9]|2[0-9]|3[01])\.|::1/|f[cd][0-9a-f]{2}:)")
_BARE = re.compile(r"[A-Za-z0-9._@~:+/-]+")  # more than in a policy, so that key=user:42 needs no quotes in a shell
_INVISIBLE = re.compile(r"[\x00-\x1f\x7f-\x9f\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ud800-\udfff]")
_OCTET = "(?:25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])"
_IPV4 = re.compile(r"\.".join([_OCTET] * 4))  # many times as fast as the module ipaddress
_MAYBE_IPV6 = re.compile(r"[0-9a-fA-F]*:[0-9a-fA-F]*:[0-9a-fA-F:.]*")
_WITH_PORT = re.compile(r"\[(.*)\](?::[0-9]{1,5})?|([^:]*):[0-9]{1,5}")
_PLAIN_IN_CODE = re.compile(r'(\x01code\x1f[^\x1f]*\x1fkey=)(?!sha256:[0-9a-f]{16}$)(?:"(.+)"|(.+))')
_ESCAPE = re.compile(rb"\\(?:x([0-9a-f]{2})|(.))")


def parse_address(text: str) -> Address | None:
    """Reads an address as proxies write it, with an optional port, brackets and zone."""
    if match := _WITH_PORT.fullmatch(text):
        text = match[1] or match[2] or ""
    try:
        address = ipaddress.ip_address(text.partition("%")[0])
    except ValueError:
        return None
    if isinstance(address, ipaddress.IPv6Address) and (address.ipv4_mapped or address in _NAT64):
        return ipaddress.IPv4Address(address.packed[12:])
    return address


def address_key(text: str, ipv6_prefix: int = 64) -> str:
    """Returns a key such as ip=203.0.113.9. An IPv6 client has a whole network."""
    if _IPV4.fullmatch(text):
        return f"ip={text}"
    address = parse_address(text)
    if address is None:  # a Unix socket has none, and a test client has a name
        return f"ip={_written(text or 'unknown')}"
    if address.version == 6:
        return f"ip={ipaddress.IPv6Network((address, ipv6_prefix), strict=False)}"
    return f"ip={address}"


def is_private(text: str) -> bool:
    """Reports whether an address is a loopback address, or in a private network."""
    return bool(_PRIVATE.match(address_key(text, 128)))


def value_key(text: str, is_secret: bool = False) -> str:
    """Returns a key such as key=42 for the result of a key function. An address followed by anything else is no address.

    An address is never hashed. A client could otherwise send its own as a credential, and get a second counter.
    """
    is_address = (_MAYBE_IPV6.fullmatch(text) and parse_address(text)) if ":" in text else _IPV4.fullmatch(text)
    if is_address:
        return address_key(text)
    return f"key={_hashed(_utf8(text)) if is_secret else _written(text)}"


def counted_key(key: Any) -> Any:
    """Returns the same for the keys of a limit in code that have a value and its hash, because they are one caller."""
    match = _PLAIN_IN_CODE.fullmatch(key) if isinstance(key, str) else None
    if not match:
        return key
    value = _ESCAPE.sub(lambda escape: escape[2] or bytes.fromhex(escape[1].decode()), _utf8(match[2] or match[3]))
    return match[1] + _hashed(value)


def _hashed(value: bytes) -> str:
    return "sha256:" + hashlib.sha256(value).hexdigest()[:16]


def _written(value: str) -> str:
    written = value
    if not _BARE.fullmatch(value):
        escaped = value.replace("\\", "\\\\").replace('"', '\\"')
        written = '"' + _INVISIBLE.sub(lambda match: "".join(f"\\x{byte:02x}" for byte in _utf8(match[0])), escaped) + '"'
    if len(written.encode()) > MAX_VALUE_BYTES:
        return _hashed(_utf8(value))
    return written


def _utf8(text: str) -> bytes:
    return text.encode(errors="surrogatepass")
