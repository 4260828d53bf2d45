"""Finds the rules and exemptions whose patterns a request may match, without visiting the others."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from stint._targets import Pattern, Target

Selection = Mapping[str, Any]  # a rule or an exemption

_ANY = None  # the step for a wildcard


class _Branch:
    """The patterns that begin with the same steps. The first step is the host, and each further one a segment."""

    def __init__(self) -> None:
        self.patterns: list[tuple[int, int]] = []  # those that end here: the index of the selection, and that in its `match`
        self.next: dict[str | None, _Branch] = {}


class RouteIndex:
    """It may find too much, and never too little. So `matches` alone says what a pattern means."""

    def __init__(self, selections: Sequence[Selection]) -> None:
        self._selections = selections
        self._without_match = [selection for selection in selections if "match" not in selection]
        self._root = _Branch()
        for n, selection in enumerate(selections):
            for m, pattern in enumerate(selection.get("match", ())):
                branch = self._root
                for step in _steps_of(pattern):
                    branch = branch.next.get(step) or branch.next.setdefault(step, _Branch())
                branch.patterns.append((n, m))

    def candidates(self, targets: Iterable[Target]) -> list[Selection]:
        """Returns the selections that may match a target, in no order. Each has only the patterns that may."""
        found: set[tuple[int, int]] = set()
        for target in targets:
            for path in filter(None, (target.with_root, target.without_root)):
                found.update(self._patterns_along([target.host, *map(_stem, path.segments)]))
        patterns: dict[int, list[Pattern]] = {}
        for n, m in found:
            patterns.setdefault(n, []).append(self._selections[n]["match"][m])
        return [*self._without_match, *({**self._selections[n], "match": match} for n, match in patterns.items())]

    def _patterns_along(self, steps: Iterable[str]) -> Iterator[tuple[int, int]]:
        branches = [self._root]
        for step in steps:
            branches = [branch.next[key] for branch in branches for key in (step, _ANY) if key in branch.next]
            for branch in branches:
                yield from branch.patterns


def _steps_of(pattern: Pattern) -> Iterator[str | None]:
    host = pattern.get("host", "")
    yield host if host and not host.startswith("*") else _ANY
    for texts in pattern["segments"]:
        yield _stem(texts[0]) if len(texts) == 1 else _ANY


def _stem(segment: str) -> str:
    """Returns what all spellings of a segment share, such as login for Login.json."""
    return segment.partition(".")[0].casefold()
