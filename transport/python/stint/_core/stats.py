"""The counts that a client reports."""

from __future__ import annotations

from typing import Any, NamedTuple


class _StatsTuple(NamedTuple):
    checks: int
    failed_open: int  # allowed because no node could decide
    failed_closed: int  # denied for that reason


class Stats(_StatsTuple):
    """What a client has decided since it was created. Requests through middleware count as checks.

    The local decisions are not items of the tuple, because programs unpack it.
    """

    local_allowed = 0
    local_denied = 0

    def _asdict(self) -> dict[str, Any]:
        return {**super()._asdict(), "local_allowed": self.local_allowed, "local_denied": self.local_denied}

    def __repr__(self) -> str:
        return f"{super().__repr__()[:-1]}, local_allowed={self.local_allowed}, local_denied={self.local_denied})"
