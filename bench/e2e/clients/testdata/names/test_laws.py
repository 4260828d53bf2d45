"""The laws of the names of limits, over generated applications. Each build of one stands for a process."""

import itertools
import logging
import os
import random
import unittest
from typing import NamedTuple
from unittest import mock

import stint
import stint.aio
from generated_apps import GENERATORS
from support import ALLOWED, PATIENCE, FakeNode, response

SEEDS = int(os.environ.get("SEEDS", 3))
FIRST_COUNT = 100  # a limit's count tells the test which declaration it is


class Process(NamedTuple):
    routes: list
    checks_of: dict  # the declaration and the rule of each check of a request
    warnings: str

    @property
    def checks(self):
        return set(itertools.chain(*self.checks_of.values()))


class LawsTest(unittest.TestCase):
    def setUp(self):
        self.node = FakeNode(self, lambda _: response(ALLOWED))

    def run_app(self, generate, seed, order, without=None):
        clients = [kind([self.node.address], timeout=PATIENCE) for kind in (stint.Client, stint.aio.Client)]
        numbers = itertools.count()

        def declare(rate_limit, is_async=False):
            limit = next(numbers)
            return [] if limit == without else [rate_limit(clients[is_async], f"{FIRST_COUNT + limit}/1h")]

        checks_of = {}
        app = generate(random.Random(seed).choice, declare)
        with mock.patch.object(logging.getLogger("stint"), "warning") as warn, app as (send, routes):
            for line in order(routes):
                self.assertEqual(send(*line.split()).status_code, 200, line)
                checks = [self.node.next_check() for _ in range(self.node.checks.qsize())]
                checks_of[line] = [(int(c["limits"][0][:-3]) - FIRST_COUNT, c["key"].split("\x1f")[1]) for c in checks]
        return Process(routes, checks_of, "\n".join(str(call.args[-1]) for call in warn.call_args_list))

    def test_laws(self):
        limited = set()
        for generate, seed in itertools.product(GENERATORS, range(SEEDS)):
            first = self.run_app(generate, seed, lambda routes: sum(routes, []))
            if first.checks:
                limited.add(generate)
            for law in (self.same_in_every_process, self.no_silent_sharing, self.one_counter_on_a_route, self.no_silent_move):
                with self.subTest(law=law.__name__, app=generate.__name__, seed=seed):
                    law(first, lambda *args: self.run_app(generate, seed, *args))
        self.assertEqual(limited, set(GENERATORS))

    def same_in_every_process(self, first, run):
        self.assertEqual(run(lambda routes: sum(routes, [])[::-1]).checks_of, first.checks_of)

    def no_silent_sharing(self, first, _):
        for (limit, rule), (other, other_rule) in itertools.combinations(first.checks, 2):
            if rule == other_rule:  # only a name can tell two wrapped limits on one route apart
                self.assertIn(f'both count as "{rule}"', first.warnings, f"the limits {limit} and {other} count together")

    def one_counter_on_a_route(self, first, _):
        for line, *others in first.routes:
            for other in others:
                self.assertEqual(first.checks_of[other], first.checks_of[line], f"{other} and {line}")

    def no_silent_move(self, first, run):
        owners = {rule: limit for limit, rule in first.checks}
        for without in sorted(set(owners.values()))[::2]:
            for limit, rule in run(lambda routes: [lines[0] for lines in routes], without).checks:
                if owners.get(rule, limit) != limit and f'both count as "{rule}"' not in first.warnings:
                    self.assertIn(f"the limit {FIRST_COUNT + limit}/1h", first.warnings, f"{rule} moves to the limit {limit}")
