"""Performs operations of `limits`, one for each line of JSON, at the time that the line gives.

As a program it counts in Stint. Its argument is the scheme, blocking or async.
"""

import asyncio
import inspect
import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import limits.aio.strategies
import limits.storage
import limits.strategies
import stint.limits  # noqa: F401

NODES = os.environ["NODES"].split(",")


def perform(storage, operation):
    """Returns the result of an operation, or an awaitable of it."""
    is_async = isinstance(storage, limits.aio.storage.Storage)
    limiter = (limits.aio.strategies if is_async else limits.strategies).STRATEGIES[operation["strategy"]](storage)
    item = limits.RateLimitItemPerHour(operation["amount"], operation["hours"], operation["namespace"])
    action, identifiers = operation["action"], operation["identifiers"]
    if action == "incr":
        return storage.incr(item.key_for(*identifiers), item.get_expiry(), amount=operation["cost"])
    if action == "get":
        return storage.get(item.key_for(*identifiers))
    return getattr(limiter, action)(item, *identifiers, **({"cost": operation["cost"]} if action in ("hit", "test") else {}))


async def main(scheme):
    storages = [limits.storage.storage_from_string(f"{scheme}://{node}?timeout=30") for node in NODES]
    for line in sys.stdin:
        operation = json.loads(line)
        with mock.patch("time.time", lambda: operation["now"]):
            nodes = [(operation["node"] + n) % len(NODES) for n in range(operation["times"])]
            if len(nodes) > 1 and scheme == "stint":
                with ThreadPoolExecutor(4) as threads:
                    results = list(threads.map(lambda node: perform(storages[node], operation), nodes))
            else:
                results = [perform(storages[node], operation) for node in nodes]
            if inspect.isawaitable(results[0]):
                results = await asyncio.gather(*results)
        print(json.dumps(results), flush=True)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
