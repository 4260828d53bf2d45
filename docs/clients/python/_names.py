# Generated from transport/python/stint/_names.py by `.ci/clients/python/generate`. Do not edit.
"""Names the rule of a limit in code. The JavaScript package follows the same steps.

A name comes from declarations, and never from what a request has passed, so all processes agree on it:

  1. A limit with the option `name` has that name.
  2. The first limit that the framework shows on a route has the route's name, such as "POST /login".
  3. Later ones have their position too: "POST /login #2". Removing an earlier one moves them, so they get a warning.
  4. A limit inside another function has no position. If it could share a counter with another, it has its rates
     instead, and gets a warning: "POST /login (5/1m)".

If two different limits still arrive at one name, they get a warning too.
"""

from __future__ import annotations

import hashlib
import re
import sys
import weakref
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from typing import Any, NamedTuple, TypeVar
from urllib.parse import quote

from stint import _Cluster
from stint import _parse_limit

WHOLE_APPLICATION = "all"
MAX_NAME = 64
NOT_IN_NAME = re.compile(r'[^ -~]|["\\]')

_MAX_REMEMBERED = 10_000  # a program may declare a limit for each request
_MAX_WRAPPERS = 100
_MARK = "_stint_limit_"

_Marked = TypeVar("_Marked")


class Place(NamedTuple):
    """Where a limit runs, as the framework has it from declarations."""

    route: str  # has nothing that a client can vary
    shown: Sequence[Declaration]  # the limits without a name that the framework shows there, in their order
    shown_anywhere: Callable[[], Iterable[Declaration]] = tuple  # those that it shows in the whole application
    caveat: str = ""  # why `route` changes if another limit is removed


class _Kind(NamedTuple):
    """What declarations have in common if nothing but their place tells them apart."""

    framework: str
    description: str  # such as "5/1m by key"
    counters: frozenset[str]


class _Registry:
    """What one client knows of its limits."""

    def __init__(self) -> None:
        self.total = 0  # of the declarations without a name
        self.unnamed: Counter[_Kind] = Counter()
        self.owners: dict[str, Declaration] = {}  # the first limit that has used each name


_registries: weakref.WeakKeyDictionary[_Cluster, _Registry] = weakref.WeakKeyDictionary()


class Declaration:
    """One decorator, dependency or middleware with `limits`. Threads can share it."""

    def __init__(self, cluster: _Cluster, framework: str, limits: Sequence[str], has_key: bool, name: str | None) -> None:
        self.name = name
        self.framework = framework
        self.stack: Sequence[Declaration] = (self,)  # for middleware, all that are around one application
        self._cluster = weakref.proxy(cluster)  # the registry must not keep its own key alive
        self._rates = sorted(limits)
        description = ", ".join(limits) + (" by key" if has_key else "")
        self._kind = _Kind(framework, description, frozenset(_parse_limit(text, 1).counter for text in limits))
        self._site = _calling_line()
        self._has_warned = False
        self._rivals_by_route: dict[str, tuple[int, bool]] = {}  # each with the registry's total at that time
        self._registry = _registries.setdefault(cluster, _Registry())
        if name is None and len(self._registry.unnamed) < _MAX_REMEMBERED:
            self._registry.unnamed[self._kind] += 1
            self._registry.total += 1

    def __str__(self) -> str:
        return f"the limit {self._kind.description} at {self._site}"

    def rule_at(self, locate: Callable[[Declaration], Place]) -> str:
        """Returns the name of the rule, and warns if that needs the option `name`."""
        if self.name is not None:
            return self._claim(self.name, is_shown=True)
        place = locate(self)
        is_shown = self in place.shown
        position = place.shown.index(self) + 1 if is_shown else 0
        if position > 1:
            rule = self._unstable(f"{place.route} #{position}", "its route has another limit")
        elif not is_shown and (place.shown or self._has_rival(place)):
            reason = "a function wraps it, and its route may have another limit"
            rule = self._unstable(f"{place.route} ({self._kind.description})", reason)
        elif place.caveat:
            rule = self._unstable(place.route, place.caveat)
        else:
            rule = _valid_name(place.route)
        return self._claim(rule, is_shown)

    def warn(self, text: str) -> None:
        self._cluster.warn_once(f"{self} {text}")

    def _has_rival(self, place: Place) -> bool:
        """Reports whether another limit that the framework does not show could run on this route, with the same counter."""
        registry = self._registry
        total, has_rival = self._rivals_by_route.get(place.route, (0, False))
        if total != registry.total:
            total = registry.total
            shown = Counter(other._kind for other in set(place.shown_anywhere()) if other._registry is registry)
            hidden = [kind for kind in registry.unnamed.copy() - shown if kind.framework == self.framework]
            has_rival = any(kind != self._kind and kind.counters & self._kind.counters for kind in hidden)
            self._rivals_by_route[place.route] = (total, has_rival)
        return has_rival

    def _unstable(self, text: str, reason: str) -> str:
        rule = _valid_name(text)
        if not self._has_warned:
            self._has_warned = True
            self.warn(
                f"needs a name, because {reason}. "
                f'A deploy can otherwise move its counters and overrides. To keep them, add name="{rule}"'
            )
        return rule

    def _claim(self, rule: str, is_shown: bool) -> str:
        """Warns if another limit has the rule, unless the two are meant to count together."""
        owners = self._registry.owners
        owner = owners.setdefault(rule, self) if len(owners) < _MAX_REMEMBERED else owners.get(rule, self)
        if owner is self:
            return rule
        is_built_again = is_shown and (self._site, self._kind) == (owner._site, owner._kind)  # as by an application factory
        if self.name is not None and owner.name is not None:
            if self._rates != owner._rates and self._kind.counters & owner._kind.counters:
                owner.warn(
                    f'and {self} have the name "{rule}" and the same window, so they share a counter: '
                    "give them different names, unless you mean that"
                )
        elif not is_built_again:
            owner.warn(f'and {self} both count as "{rule}": give each its own, as in name="login"')
        return rule


def mark(wrapper: _Marked, declaration: Declaration | None) -> _Marked:
    """Lets `limits_on` recognize a wrapper. Each limit has its own attribute, because functools.wraps merges them."""
    if declaration:
        setattr(wrapper, f"{_MARK}{id(declaration)}", declaration)
    return wrapper


def marks_of(wrapper: object) -> list[Declaration]:
    return [value for name, value in attributes_of(wrapper).items() if name.startswith(_MARK)]


def limits_on(function: object) -> list[Declaration]:
    """Returns the limits without a name among the decorators of a function, the outermost first."""
    innermost_first = [declaration for wrapper in reversed(wrappers_of(function)) for declaration in marks_of(wrapper)]
    return [declaration for declaration in reversed(dict.fromkeys(innermost_first)) if declaration.name is None]


def wrappers_of(function: object) -> list[object]:
    """Returns a function, and those that it wraps."""
    chain = [function]
    while len(chain) < _MAX_WRAPPERS and (inner := attributes_of(chain[-1]).get("__wrapped__")) is not None:
        chain.append(inner)
    return chain


def attributes_of(value: object) -> dict[str, Any]:
    try:
        return dict(vars(value))
    except (TypeError, RuntimeError):  # it has none, or is a proxy outside its context
        return {}


def route_name(methods: Iterable[str], pattern: str) -> str:
    """Returns a name such as "POST /login". The methods are the route's: a client could vary the request's."""
    own = set(methods) - {"HEAD", "OPTIONS"}
    return f"{own.pop()} {pattern}" if len(own) == 1 else pattern


def _valid_name(text: str) -> str:
    name = NOT_IN_NAME.sub(lambda match: quote(match[0]), text)
    return f"{name[:MAX_NAME - 9]}~{hashlib.sha256(name.encode()).hexdigest()[:8]}" if len(name) > MAX_NAME else name


def _calling_line() -> str:
    """Is only for warnings. It differs between machines and deploys."""
    frame = sys._getframe()
    while frame.f_back and str(frame.f_globals.get("__name__")).startswith("stint."):
        frame = frame.f_back
    return f"{frame.f_code.co_filename}:{frame.f_lineno}"
