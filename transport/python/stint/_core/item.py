"""Encodes the entries of a call."""

import json
import os
import uuid
from collections.abc import Mapping
from typing import Any, NamedTuple, Protocol

from stint._core.check import _MAX_ATTRIBUTES, _has_receipt, _hits_of, _text, _texts, _whole
from stint._core.holders import _caller_of


class _Waiter(Protocol):
    """A check that waits for its turn."""

    id: str

    def encode(self) -> bytes:
        """Returns the check for an attempt that starts now."""

    def wake(self) -> None:
        """Starts the next attempt early."""


class _Item(NamedTuple):
    """One entry of a call's list."""

    fields: dict[str, Any]
    json: bytes  # may also have an automatic ID
    attached: bytes = b""  # follows the call's JSON
    weight: int = 0  # the bytes of a body that the node has to read
    wait: _Waiter | None = None  # adds a turn to each attempt
    caller: int | None = None  # the hash under which its holder is remembered; None keeps it with the client's own node

    def with_plain_key(self) -> bytes:
        """Returns the JSON for a node that has asked for plain keys."""
        plain_key = self.fields.get("plain_key")
        return b'%s,"plain_key":%s}' % (self.json[:-1], _encode_json(plain_key).encode()) if plain_key else self.json

    @staticmethod
    def of(fields: dict[str, Any], attached: bytes | None = None, weight: int = 0, caller: int | None = None) -> _Item:
        if attached is None:
            return _Item(fields, _encode_json(fields).encode(), caller=caller)
        text = _encode_json({**fields, "attached": len(attached)})
        return _Item(fields, text.encode(), attached, weight or len(attached), caller=caller)

    @staticmethod
    def of_check(check: dict[str, Any]) -> _Item:
        """Converts the values of a check to the API's types."""
        check = dict(check)
        for name in ("key", "id", "tenant", "value"):
            if name in check:
                check[name] = _text(check[name])
        for name in ("hits", "weight", "pause_ms"):
            if name in check and type(check[name]) is not int:
                check[name] = _whole(check[name])
        if isinstance(check.get("attributes"), Mapping):
            check["attributes"] = _texts(check["attributes"])
        if (check.get("charge") or _has_receipt(check)) and not check.get("id"):  # so that a retry counts once
            check["id"] = uuid.uuid4().hex
        sent = check.copy()
        sent.pop("plain_key", None)  # it may be a secret, so a _Batch adds it only if a node asks
        return _Item(check, _encode_json(_with_automatic_id(sent)).encode(), caller=_caller_of(check))


def _automatic_id() -> str:
    """Lets a check count once if it is resent. Unlike the application's ID, it costs a hot key no leases."""
    return "(auto)" + os.urandom(8).hex()  # an application may have seeded `random` alike in all its processes


def _with_automatic_id(check: dict[str, Any]) -> dict[str, Any]:
    is_job = check.get("id") is not None or check.get("reserve") or check.get("settle") or check.get("renew")
    if is_job or _hits_of(check) <= 0:
        return check
    attributes = check.get("attributes")
    if attributes is None:
        return {**check, "id": _automatic_id()}
    if isinstance(attributes, dict) and len(attributes) < _MAX_ATTRIBUTES:
        return {**check, "attributes": {**attributes, "(id)": _automatic_id()}}
    return check


_encode_json = json.JSONEncoder(separators=(",", ":"), default=str).encode
