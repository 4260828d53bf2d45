"""The keys of limits in code, and the checks that reset them. The nodes take them as the rules of a policy named "code"."""

import uuid
from collections.abc import Iterable, Sequence
from typing import Any

from stint._core.check import _MAX_HITS, _text
from stint._core.share import _parse_limit
from stint._keys import value_key

POLICY = "code"


def key_in_code(rule: str, caller: str) -> str:
    return f"\x01{POLICY}\x1f{rule}\x1f{caller}"


def reset_of(key: str, limits: Sequence[str]) -> dict[str, Any]:
    """Returns the check that clears a key's hits and lockouts. With its ID, it is safe to resend."""
    return {"key": key, "limits": limits, "hits": -_MAX_HITS, "id": uuid.uuid4().hex}


def resets_of_caller(name: str, limits: str | Sequence[str], caller: object) -> list[dict[str, Any]]:
    """Older nodes count a value and its hash apart, so both are reset."""
    text = _text(caller)
    if not text:
        raise ValueError("reset_caller needs a caller: pass what the limit's key returns, or the client's address")
    rates = rates_of("limits", limits)
    keys = dict.fromkeys((value_key(text), value_key(text, is_secret=True)))
    return [reset_of(key_in_code(name, key), rates) for key in keys]


def rates_of(option: str, limits: str | Sequence[str]) -> list[str]:
    """Raises ValueError unless middleware can enforce the limits without a policy."""
    if callable(limits):
        raise ValueError(f'{option} must be a rate: for a function, write limits="100/1m", limits_for=function')
    texts = [limits] if isinstance(limits, str) or not isinstance(limits, Iterable) else list(limits)
    for text in texts:
        if not isinstance(text, str) or _parse_limit(text, 1).kind in ("concurrent", "distinct"):
            raise ValueError(f"{option} must be a rate such as 100/1m, got {text!r}")
    return texts
