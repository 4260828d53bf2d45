"""A blocking and an async process that count in three nodes answer as one process with the library's memory storage."""

import json
import os
import random
import subprocess
import sys
import time
import unittest
import uuid
from unittest import mock

from limits.storage import MemoryStorage
from limits.strategies import STRATEGIES
from worker import NODES, perform

SEED = int(os.environ.get("SEED", 1))
HOUR = 3600
# Some only look alike.
IDENTIFIERS = [
    [], [""], ["everyone"], ["203.0.113.9", "login"], ["ip=203.0.113.9", "login"], ["203.0.113.9", "/a b"],
    ["203.0.113.9", "/a%20b"], ["2001:db8::1", "login"], ["2001:db8::2", "login"], ['é\x1f"', "é\x1f\n"],
    ["x" * 600, "y" * 600], ["x" * 600, "y" * 601], ["ann", "5", "1", "hour"],
]


class MemoryTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "bufsize": 1}
        cls.workers = [subprocess.Popen([sys.executable, "worker.py", scheme], **pipes) for scheme in ("stint", "async+stint")]
        for worker in cls.workers:
            cls.addClassCleanup(worker.communicate)

    def setUp(self):
        self.random = random.Random(SEED)
        self.now = time.time()
        clock = mock.patch("time.time", lambda: self.now)
        clock.start()
        self.addCleanup(clock.stop)

    def start(self, worker, operation):
        print(json.dumps({"times": 1, "node": 0, "cost": 1, "now": self.now, **operation}), file=worker.stdin)

    def ask(self, operation):
        worker = self.random.choice(self.workers)
        self.start(worker, {**operation, "node": self.random.randrange(len(NODES))})
        return json.loads(worker.stdout.readline())[0]

    def new_item(self, strategy, amount, hours=1):
        identifiers = self.random.choice(IDENTIFIERS)
        return {"strategy": strategy, "amount": amount, "hours": hours, "namespace": uuid.uuid4().hex, "identifiers": identifiers}

    def compare(self, strategy, more_actions=(), seconds_per_step=0):
        for amount in (0, 1, 7, 40, 5000):
            memory, item = MemoryStorage(), self.new_item(strategy, amount, self.random.choice([1, 2]))
            for step in range(70):
                self.now += self.random.uniform(0, 2 * seconds_per_step * item["hours"])
                action = self.random.choice(["hit"] * 14 + ["test", "get_window_stats", *more_actions] * 4 + ["clear"])
                cost = self.random.choice([1, 1, 1, 2, amount // 5 + 1, amount // 2 + 1, amount + 1])
                operation = {**item, "action": action, "cost": cost}
                got, want = self.ask(operation), perform(memory, operation)
                where = f"SEED={SEED}, step {step}: {operation}"
                if action == "get_window_stats":
                    self.assertEqual(got[1], want.remaining, where)
                    # A node has its own clock, and a hit stays in a moving window for up to a nineteenth longer.
                    slack = 0.001 if strategy == "sliding-window-counter" else item["hours"] * HOUR / 18
                    self.assertAlmostEqual(got[0], want.reset_time, delta=slack, msg=where)
                else:
                    self.assertEqual(got, want, where)

    def test_fixed_window(self):
        self.compare("fixed-window", ["incr", "get"])

    def test_moving_window(self):
        self.compare("moving-window")

    def test_sliding_window_counter(self):
        # The nodes' clock stands still, so a sequence must end before a counter has its next turn, four windows later.
        self.compare("sliding-window-counter", seconds_per_step=2.3 * HOUR / 70)

    def test_each_key_has_its_own_count(self):
        item = self.new_item("fixed-window", 5)
        for other in [{"identifiers": identifiers} for identifiers in IDENTIFIERS] + [{"amount": 6}, {"hours": 2}]:
            self.assertEqual(self.ask({**item, **other, "action": "incr"}), 1, other)

    def concurrently(self, operation, times):
        for worker in self.workers:
            self.start(worker, {**operation, "times": times})
        return [result for worker in self.workers for result in json.loads(worker.stdout.readline())]

    def test_concurrent_hits_get_each_count_once(self):
        counts = self.concurrently({**self.new_item("fixed-window", 2000), "action": "incr", "cost": 5}, 250)
        self.assertEqual(sorted(counts), list(range(5, 2501, 5)))

    def test_concurrent_hits_get_exactly_a_limit_of_thousands(self):
        for strategy in STRATEGIES:
            hit = {**self.new_item(strategy, 2000), "action": "hit", "cost": 10}
            self.assertEqual(sum(self.concurrently(hit, 125)), 200, strategy)

    def test_concurrent_hits_respect_the_previous_window(self):
        hit = {**self.new_item("sliding-window-counter", 100), "action": "hit"}
        self.now -= self.now % HOUR
        self.assertTrue(self.ask({**hit, "cost": 100}))
        self.now += 1.25 * HOUR - 1
        self.assertEqual(sum(self.concurrently(hit, 40)), 25)
        self.assertEqual(self.ask({**hit, "action": "get_window_stats"})[1], 0)
        self.now += 0.25 * HOUR
        self.assertEqual(self.ask({**hit, "action": "get_window_stats"})[1], 25)
