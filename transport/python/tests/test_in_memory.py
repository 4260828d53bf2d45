"""A client with the URL memory://."""

import asyncio
import json
import pathlib
import subprocess
import sys
import threading
import unittest
from datetime import datetime
from typing import Any
from unittest import mock

import stint
import stint.aio
from stint.wsgi import RateLimitMiddleware
from support import NODE, PATIENCE


class MemoryTest(unittest.TestCase):
    def test_the_fields_of_a_decision_are_attributes(self) -> None:
        decision = stint.Client("memory://").allow("a", "5/1m")
        self.assertEqual((decision.allowed, decision.remaining, hasattr(decision, "denied")), (True, 4, False))

    def test_a_steady_caller_gets_its_limit(self) -> None:
        client, denied = stint.Client("memory://"), 0
        for n in range(500):
            with mock.patch("time.time", return_value=1e9 + n * 60 / 99):
                denied += not client.allow("a", "100/1m")
        self.assertEqual(denied, 0)

    def test_a_fixed_window_ends_with_the_calendar(self) -> None:
        cases = json.loads(pathlib.Path("limits.json").read_text())["fixed_windows"]
        for limit, text in cases["ends"].items():
            client, end, got = stint.Client("memory://"), datetime.fromisoformat(text).timestamp(), []
            for now in (datetime.fromisoformat(cases["now"]).timestamp(), end - 1, end, end + 1):
                with mock.patch("time.time", return_value=now):
                    got.append(bool(client.allow("a", limit)))
            self.assertEqual(got, [True, False, True, False], limit)

    def test_it_takes_the_time_zones_of_a_node(self) -> None:
        for zone in ("Europe/Berlin", "UTC", "Asia/Kolkata", "Europe/Bonn", "Europe", "europe/berlin"):
            limit = f"5/day fixed_window time_zone={zone}"
            in_memory, at_node = (stint.Client(url, timeout=PATIENCE).allow("a", limit, hits=0) for url in ("memory://", NODE))
            self.assertEqual(in_memory["status"], at_node["status"], zone)

    def test_each_client_has_its_own_counters_until_a_reset(self) -> None:
        blocking, other = stint.Client("memory://", on_error="local", instances=2), stint.aio.Client("memory://")
        for _ in range(2):
            self.assertEqual([bool(blocking.allow("a", "2/1h")) for _ in range(3)], [True, True, False])
            self.assertEqual([bool(asyncio.run(other.allow("a", "2/1h"))) for _ in range(3)], [True, True, False])
            blocking.reset()
            other.reset()
        self.assertRaisesRegex(RuntimeError, "needs a memory", stint.Client(NODE).reset)

    def test_it_warns_once(self) -> None:
        program = "import stint; stint.Client('memory://'); stint.Client('memory://')"
        logged = subprocess.check_output([sys.executable, "-c", program], stderr=subprocess.STDOUT, text=True)
        self.assertEqual(logged.count("only in this process"), 1)

    def test_it_decides_as_a_node_does(self) -> None:
        clients = [stint.Client(f"{url}?timeout=30&key_prefix=alike") for url in ("memory://", NODE)]
        steps: list[dict[str, Any]] = [
            dict(cost=2), dict(hits=0, record=False), dict(hits=2), dict(id="x"), dict(id="x"), dict(hits=6), dict(hits=-2),
            dict(id="j", reserve=True, hits=3), dict(id="j", settle=True), dict(hits=4), dict(hits=4, charge=True), dict(hits=0),
        ]
        fields = ("allowed", "remaining", "never", "repeat", "settled", "status")
        for limit in ("5/1h", "5/1h first_hit_window", "5/1d token_bucket", "5/60"):
            for step in steps:
                got, want = (client.allow(limit, limit, **step) for client in clients)
                self.assertEqual([got[name] for name in fields], [want[name] for name in fields], (limit, step))

    def test_the_hits_of_a_first_hit_window_end_together(self) -> None:
        client, remaining = stint.Client("memory://"), []
        for now in (0, 50, 70):
            with mock.patch("time.time", return_value=now):
                remaining.append(client.allow("a", "5/1m first_hit_window")["remaining"])
        self.assertEqual(remaining, [4, 3, 4])

    def test_it_has_slots_waiting_and_pauses(self) -> None:
        client, slot = stint.Client("memory://"), "1 concurrent max=1m"
        job = client.acquire("a", slot)
        self.assertRaises(stint.Denied, client.acquire, "a", slot)
        threading.Timer(0.05, job.settle).start()
        client.acquire("a", slot, wait=PATIENCE).settle()
        self.assertTrue(client.pause("a", 60))
        self.assertRaisesRegex(stint.Denied, "paused", client.acquire, "a", slot)

    def test_what_it_cannot_do_is_an_error_and_spends_nothing(self) -> None:
        client = stint.Client("memory://")
        self.assertRaisesRegex(NotImplementedError, "a policy", RateLimitMiddleware, None, client)
        self.assertRaisesRegex(NotImplementedError, "a policy", client.check, {"path": "/"})
        self.assertRaisesRegex(NotImplementedError, "a policy", asyncio.run, stint.aio.Client("memory://").check({"path": "/"}))
        self.assertRaisesRegex(NotImplementedError, "a lockout", client.allow, "a", "5/1h lockout=1h")
        self.assertRaisesRegex(NotImplementedError, "fair share", client.acquire, "a", "5/1h", tenant="acme")
        self.assertRaises(ValueError, client.batch, [{"key": "a", "limits": [limit]} for limit in ("5/1h", "5/1h distinct")])
        self.assertEqual(client.allow("a", "5/1h")["remaining"], 4)
