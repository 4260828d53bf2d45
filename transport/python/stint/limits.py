"""A storage for the `limits` library, and so for Flask-Limiter and slowapi. Importing this module registers its schemes.

    import stint.limits

    limiter = Limiter(get_remote_address, app=app, storage_uri="stint://10.0.0.1:7070,10.0.0.2:7070")

The scheme stints:// uses TLS, and async+stint:// and async+stints:// are for limits.aio. It needs limits 3.13 or later.
"""

from typing import TYPE_CHECKING, Any

try:
    import limits.aio.storage
    import limits.storage
    from limits.errors import ConfigurationError
except ModuleNotFoundError as _error:
    raise ModuleNotFoundError("stint.limits needs limits 3.13 or later: install or upgrade it", name=_error.name) from _error

import stint
import stint.aio
from stint import Decision, _store_steps
from stint._core.url import _parse_url, _timeout_of
from stint._store_keys import Counter, Keys
from stint._store_steps import LatestWindow, Steps

if TYPE_CHECKING or hasattr(limits.storage, "SlidingWindowCounterSupport"):  # since limits 4.1
    from limits.aio.storage.base import SlidingWindowCounterSupport as AsyncSlidingWindowCounterSupport
    from limits.storage.base import SlidingWindowCounterSupport, TimestampedSlidingWindow
else:
    class AsyncSlidingWindowCounterSupport:
        pass

    class SlidingWindowCounterSupport:
        pass

    class TimestampedSlidingWindow:
        pass

__all__ = ["AsyncStintStorage", "StintStorage", "StoreError"]

_CLIENT_OPTIONS = ("token", "timeout", "tls", "trace_context")
# It is no NotImplementedError, because Flask-Limiter and slowapi would go on as if they had reset the counters.
_NO_RESET = "Stint cannot clear all keys from a client: clear each limit, or run `stint reset` with a wildcard"


class StoreError(Exception):
    """No node could decide, or Stint cannot do the operation. The library's setting for storage errors applies."""


class _Common(TimestampedSlidingWindow):
    """What the blocking and the async storage share. The base class says that the clock aligns the sliding windows."""

    _keys: Keys
    _latest_window: LatestWindow

    @property
    def base_exceptions(self) -> type[Exception]:
        return StoreError

    def _open[C: (stint.Client, stint.aio.Client)](self, client_type: type[C], uri: str, options: dict[str, Any]) -> C:
        try:
            target = _parse_url(uri.removeprefix("async+"))
            options = {"token": target.token, "timeout": target.timeout, "key_prefix": target.key_prefix, **options}
            options["timeout"] = _timeout_of(options["timeout"])
            of_client = {name: options.pop(name) for name in _CLIENT_OPTIONS if name in options}
            client = client_type(target.addresses, on_error="deny", **of_client)
        except ValueError as error:
            raise ConfigurationError(f"cannot use the Stint storage: {error}") from None
        secret = options.pop("secret", None)
        if not isinstance(secret, bool | None):
            raise ConfigurationError("cannot use the Stint storage: secret must be True or False")
        self._keys = Keys(str(options.pop("key_prefix")), secret, client._cluster.warn_once)
        self._latest_window = LatestWindow()
        if options:  # such as those of the previous storage
            client._cluster.warn_once(f"the storage does not use the option {', '.join(options)}")
        return client

    def _counter(self, key: str, expiry: int | None = None, limit: int | None = None) -> Counter:
        """Other operations get only the key, so they would miss a counter with another window."""
        counter = self._keys.counter(key)
        if expiry not in (None, counter.seconds):
            raise ValueError(f"the key {key!r} has a window of {counter.seconds} s, but the expiry is {expiry} s")
        return counter if limit is None else counter._replace(amount=limit)

    def _fixed_counter(self, key: str, expiry: int, elastic_expiry: bool) -> Counter:
        if elastic_expiry:  # limits has it before 5.0
            raise StoreError("Stint has no window with an elastic expiry: use the strategy fixed-window or moving-window")
        return self._counter(key, expiry)


class StintStorage(_Common, limits.storage.Storage, limits.storage.MovingWindowSupport, SlidingWindowCounterSupport):
    """Keeps the library's counters in a Stint cluster. Threads can share it.

    uri:        stint://HOST:PORT,HOST:PORT, with TOKEN@ before the first host if the nodes require one
    key_prefix: names the application, so that its counters are its own; if the Limiter has a key_prefix, give the same
    secret:     whether nodes get only a hash of each caller; by default, unless a current request shows it to be no credential

    The options token, timeout, tls and trace_context are those of stint.Client. key_prefix and timeout can also be in
    the URI's query.
    """

    STORAGE_SCHEME = ["stint", "stints"]

    def __init__(self, uri: str, wrap_exceptions: bool = False, **options: Any) -> None:
        super().__init__(uri, wrap_exceptions=wrap_exceptions)
        self._client = self._open(stint.Client, uri, options)

    def incr(self, key: str, expiry: int, amount: int = 1, elastic_expiry: bool = False) -> int:
        return self._run(_store_steps.incr(self._fixed_counter(key, expiry, elastic_expiry), amount))

    def get(self, key: str) -> int:
        return self._run(_store_steps.get(self._counter(key), self._latest_window))

    def get_expiry(self, key: str) -> float:
        return self._run(_store_steps.get_expiry(self._counter(key), self._latest_window))

    def acquire_entry(self, key: str, limit: int, expiry: int, amount: int = 1) -> bool:
        return self._run(_store_steps.acquire_entry(self._counter(key, expiry, limit), amount))

    def get_moving_window(self, key: str, limit: int, expiry: int) -> tuple[float, int]:
        return self._run(_store_steps.get_moving_window(self._counter(key, expiry, limit)))

    def acquire_sliding_window_entry(self, key: str, limit: int, expiry: int, amount: int = 1) -> bool:
        return self._run(_store_steps.acquire_sliding_window_entry(self._counter(key, expiry, limit), amount))

    def get_sliding_window(self, key: str, expiry: int) -> tuple[int, float, int, float]:
        return self._run(_store_steps.get_sliding_window(self._counter(key, expiry)))

    def clear_sliding_window(self, key: str, expiry: int) -> None:
        self._run(_store_steps.clear(self._counter(key, expiry)))

    def clear(self, key: str) -> None:
        self._run(_store_steps.clear(self._counter(key)))

    def check(self) -> bool:
        """Reports whether a node responds."""
        try:
            self._run(_store_steps.probe())
        except StoreError:
            return False
        return True

    def reset(self) -> int | None:
        """Always raises StoreError, because the check API cannot list keys."""
        raise StoreError(_NO_RESET)

    def _run[T](self, steps: Steps[T]) -> T:
        try:
            checks = next(steps)
            while True:
                checks = steps.send(_decided(self._client.batch(checks)))
        except StopIteration as end:
            result: T = end.value
            return result


class AsyncStintStorage(
    _Common, limits.aio.storage.Storage, limits.aio.storage.MovingWindowSupport, AsyncSlidingWindowCounterSupport
):
    """StintStorage for limits.aio. The tasks of one event loop can share it."""

    STORAGE_SCHEME = ["async+stint", "async+stints"]

    def __init__(self, uri: str, wrap_exceptions: bool = False, **options: Any) -> None:
        super().__init__(uri, wrap_exceptions=wrap_exceptions)
        self._client = self._open(stint.aio.Client, uri, options)

    async def aclose(self) -> None:
        """Closes the idle connections."""
        await self._client.aclose()

    async def incr(self, key: str, expiry: int, amount: int = 1, elastic_expiry: bool = False) -> int:
        return await self._run(_store_steps.incr(self._fixed_counter(key, expiry, elastic_expiry), amount))

    async def get(self, key: str) -> int:
        return await self._run(_store_steps.get(self._counter(key), self._latest_window))

    async def get_expiry(self, key: str) -> float:
        return await self._run(_store_steps.get_expiry(self._counter(key), self._latest_window))

    async def acquire_entry(self, key: str, limit: int, expiry: int, amount: int = 1) -> bool:
        return await self._run(_store_steps.acquire_entry(self._counter(key, expiry, limit), amount))

    async def get_moving_window(self, key: str, limit: int, expiry: int) -> tuple[float, int]:
        return await self._run(_store_steps.get_moving_window(self._counter(key, expiry, limit)))

    async def acquire_sliding_window_entry(self, key: str, limit: int, expiry: int, amount: int = 1) -> bool:
        return await self._run(_store_steps.acquire_sliding_window_entry(self._counter(key, expiry, limit), amount))

    async def get_sliding_window(self, key: str, expiry: int) -> tuple[int, float, int, float]:
        return await self._run(_store_steps.get_sliding_window(self._counter(key, expiry)))

    async def clear_sliding_window(self, key: str, expiry: int) -> None:
        await self._run(_store_steps.clear(self._counter(key, expiry)))

    async def clear(self, key: str) -> None:
        await self._run(_store_steps.clear(self._counter(key)))

    async def check(self) -> bool:
        """Reports whether a node responds."""
        try:
            await self._run(_store_steps.probe())
        except StoreError:
            return False
        return True

    async def reset(self) -> int | None:
        """Always raises StoreError, because the check API cannot list keys."""
        raise StoreError(_NO_RESET)

    async def _run[T](self, steps: Steps[T]) -> T:
        try:
            checks = next(steps)
            while True:
                checks = steps.send(_decided(await self._send(checks)))
        except StopIteration as end:
            result: T = end.value
            return result

    async def _send(self, checks: list[dict[str, Any]]) -> list[Decision]:
        if len(checks) > 1:
            return await self._client.batch(checks)
        decision = await self._client._decide(checks[0])  # it shares a request with those of other tasks
        if decision["status"] == 400:
            raise ValueError(decision["error"])
        return [decision]


def _decided(decisions: list[Decision]) -> list[Decision]:
    for decision in decisions:
        if decision["via"] == "unavailable":
            raise StoreError(f"Stint is unavailable: {decision['error'] or 'no node could decide in time'}")
    return decisions
