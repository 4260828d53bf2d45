"""What the memory storage has no counterpart for: the operator's commands, outages, retries and the URI."""

import asyncio
import http.server
import itertools
import os
import random
import subprocess
import threading
import time
import unittest
import urllib.request
import uuid

import flask
import flask_limiter
import limits
from limits.errors import ConfigurationError, StorageError
from limits.storage import storage_from_string
from limits.strategies import STRATEGIES
from stint.limits import StoreError
from worker import NODES

URI = f"stint://{','.join(NODES)}?timeout=30"
THREE = limits.parse("3/hour")


def stint(*args):
    return subprocess.check_output([os.environ["STINT"], *args, "--admin", os.environ["ADMIN"]], text=True)


def new_address():
    return "10." + ".".join(str(random.randrange(256)) for _ in range(3))


class OperatorTest(unittest.TestCase):
    """Each strategy limits the same caller on a route with its name."""

    def setUp(self):
        self.storage = storage_from_string(URI)
        self.caller = new_address()

    def expect(self, want, item=THREE):
        """`want` has a + for each request that is allowed, and a - for each that is denied."""
        for name, strategy in STRATEGIES.items():
            limiter, tests, hits = strategy(self.storage), "", ""
            for _ in want:
                tests += "+" if limiter.test(item, self.caller, name) else "-"
                hits += "+" if limiter.hit(item, self.caller, name) else "-"
            self.assertEqual((hits, tests), (want, want), name)

    def test_top_explain_and_reset(self):
        self.expect("+++--")
        explained = stint("explain", self.caller)
        for name in STRATEGIES:
            top = stint("top", "--rule", f"{name}/3/1/hour")
            self.assertRegex(top, rf"ip={self.caller} +code/{name}/3/1/hour .* of 3")
            self.assertRegex(explained, rf"code/{name}/3/1/hour +3/\S+( first_hit_window)? +[35] +0 +denied")
        self.assertNotIn("4294967295", explained)
        stint("reset", self.caller)
        self.expect("+++-")

    def test_reset_an_ipv6_address(self):
        network = f"2001:db8:{random.randrange(1, 0xFFFF):x}::"
        self.caller = network + "9"
        self.expect("+++-")
        for name in (self.caller, network + "/64"):
            stint("reset", name)
            self.expect("+++-")

    def test_a_key_with_a_slash(self):
        self.caller = f"org/{random.randrange(1 << 60)}"
        self.expect("+++-")
        stint("reset", self.caller)
        self.expect("+")
        stint("block", self.caller)
        self.expect("-")
        self.caller += "0"
        self.expect("+")

    def test_a_key_in_base64_is_hidden_whole(self):
        app = flask.Flask("shop")
        limiter = flask_limiter.Limiter(lambda: flask.request.headers["X-Api-Key"], app=app, storage_uri=URI)
        app.get("/")(limiter.limit("2/hour")(lambda: "hello"))
        tail = f"Tail{random.randrange(1 << 59, 1 << 60)}=="
        for key in ("Head/" + tail, "/" + tail):
            statuses = [app.test_client().get("/", headers={"X-Api-Key": key}).status_code for _ in range(3)]
            self.assertEqual(statuses, [200, 200, 429])
        self.assertNotIn(tail.rstrip("="), stint("top", "--once", "--rows", "1000"))

    def test_block(self):
        self.expect("+")
        stint("block", self.caller)
        self.expect("--")
        stint("unblock", self.caller)
        self.expect("++-")

    def test_override(self):
        zero = limits.parse("0/hour")
        self.expect("+++-")
        self.expect("--", zero)
        for limit, want in [("5/1h", "+++++--"), ("2/1d", "++--"), ("4/1h first_hit_window", "++++--"), ("unlimited", "+" * 7)]:
            with self.subTest(limit):
                stint("override", "set", self.caller, limit, *([] if limit == "5/1h" else ["--replace-all"]))
                stint("reset", self.caller)
                self.expect(want)
                if limit != "unlimited":
                    self.expect(want, zero)

    def test_key_prefix(self):
        def allows(uri):
            app = flask.Flask("shop")
            limiter = flask_limiter.Limiter(lambda: self.caller, app=app, storage_uri=uri, key_prefix="shop")
            app.get("/")(limiter.limit("9/hour")(lambda: "hello"))
            return app.test_client().get("/").status_code == 200

        with self.assertLogs("stint") as logs:
            self.assertTrue(allows(URI))
        self.assertIn("add ?key_prefix=", logs.output[0])
        self.assertTrue(allows(URI + "&key_prefix=shop"))
        stint("block", self.caller)
        self.assertFalse(allows(URI + "&key_prefix=shop"))


class Relay(http.server.BaseHTTPRequestHandler):
    """Passes each call to a node, and loses the response to every other check, or to all of them."""

    calls = itertools.count()
    is_down = False
    tokens = []

    def do_POST(self):
        Relay.tokens.append(self.headers["Stint-Token"])
        request = self.rfile.read(int(self.headers["Content-Length"]))
        with urllib.request.urlopen(f"http://{random.choice(NODES)}{self.path}", request) as response:
            body = response.read()
        if Relay.is_down or (b"probe" not in request and next(Relay.calls) % 2 == 0):
            return
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class FailureTest(unittest.TestCase):
    def setUp(self):
        Relay.calls, Relay.is_down, Relay.tokens = itertools.count(), False, []
        servers = [http.server.ThreadingHTTPServer(("127.0.0.1", 0), Relay) for _ in range(2)]
        for server in servers:
            threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
            self.addCleanup(server.server_close)
            self.addCleanup(server.shutdown)
        self.hosts = ",".join(f"127.0.0.1:{server.server_port}" for server in servers)
        self.uri = f"stint://{self.hosts}?timeout=30"

    def test_a_retry_counts_once(self):
        storage, caller = storage_from_string(self.uri), uuid.uuid4().hex
        for name, strategy in STRATEGIES.items():
            self.assertEqual([strategy(storage).hit(THREE, caller, name) for _ in range(4)], [True, True, True, False], name)
        self.assertEqual(storage.get(THREE.key_for(caller, "fixed-window")), 4)

    def test_the_library_decides_in_an_outage(self):
        Relay.is_down = True
        for options, want in [
            ({}, [500, 500]),
            ({"swallow_errors": True}, [200, 200]),
            ({"in_memory_fallback_enabled": True}, [200, 429]),
        ]:
            app = flask.Flask("outage")
            app.logger.disabled = True
            limiter = flask_limiter.Limiter(lambda: "ann", app=app, storage_uri=self.uri, **options)
            app.get("/")(limiter.limit("1/hour")(lambda: "hello"))
            self.assertEqual([app.test_client().get("/").status_code for _ in want], want, options)
            self.assertFalse(limiter.storage.check())
        with self.assertRaises(StorageError):
            storage_from_string(self.uri, wrap_exceptions=True).get(THREE.key_for("ann"))
        with self.assertRaisesRegex(StoreError, "Stint is unavailable"):
            asyncio.run(storage_from_string("async+" + self.uri).get(THREE.key_for("ann")))

    def test_token(self):
        for credentials in ("a%2Fb@", ":a%2Fb@"):
            self.assertTrue(storage_from_string(f"stint://{credentials}{self.hosts}?timeout=30").check())
            self.assertEqual(Relay.tokens[-1], "a/b")


class StorageTest(unittest.TestCase):
    def test_hits_expire_but_never_early(self):
        storage, item = storage_from_string(URI), limits.parse("1/second")
        for name in ("fixed-window", "moving-window"):
            limiter, caller = STRATEGIES[name](storage), uuid.uuid4().hex
            before = time.monotonic()
            self.assertTrue(limiter.hit(item, caller))
            while not limiter.hit(item, caller):
                time.sleep(0.05)
            self.assertGreaterEqual(time.monotonic() - before, 0.99, name)

    def test_each_key_has_its_own_expiry(self):
        storage = storage_from_string(URI)
        spent, unused = (THREE.key_for(uuid.uuid4().hex) for _ in range(2))
        storage.incr(spent, 3600)
        storage.get(spent)
        self.assertLessEqual(storage.get_expiry(unused), time.time())
        storage.get(unused)
        self.assertGreater(storage.get_expiry(spent), time.time() + 1800)

    def test_a_limit_above_the_largest_count_still_denies_and_warns(self):
        item = limits.parse("10000000000 per 180 days")
        for name, strategy in STRATEGIES.items():
            with self.subTest(name), self.assertLogs("stint") as logged:
                limiter, caller = strategy(storage_from_string(URI)), new_address()
                self.assertTrue(limiter.hit(limits.parse("4294967294/day"), caller, cost=4_294_967_294))
                self.assertEqual(logged.output, [])
                self.assertEqual([limiter.hit(item, caller, cost=2_000_000_000) for _ in range(4)], [True, True, False, False])
                self.assertEqual(["a limit above 4294967294" in line for line in logged.output], [True])

    def test_a_peek_finds_no_room_at_the_largest_count(self):
        """With deduct_when, Flask-Limiter decides by `test` alone."""
        for (name, strategy), amount in itertools.product(STRATEGIES.items(), [4_294_967_294, 10_000_000_000]):
            with self.subTest(name, amount=amount):
                limiter, caller = strategy(storage_from_string(URI)), new_address()
                item = limits.parse(f"{amount} per 180 days")
                self.assertTrue(limiter.hit(item, caller, cost=4_294_967_290))
                self.assertEqual(limiter.get_window_stats(item, caller).remaining, 4)
                self.assertEqual([limiter.test(item, caller, cost=cost) for cost in (4, 5)], [True, False])
                self.assertTrue(limiter.hit(item, caller, cost=4))
                self.assertFalse(limiter.test(item, caller))

    def test_a_cost_above_the_largest_count_is_denied(self):
        for (name, strategy), item in itertools.product(STRATEGIES.items(), [THREE, limits.parse("10000000000/day")]):
            with self.subTest(name, item=item):
                self.assertFalse(strategy(storage_from_string(URI)).hit(item, new_address(), cost=5_000_000_000))

    def test_mistakes_get_an_error_that_names_them(self):
        storage = storage_from_string(URI)
        for error, text, call in [
            (StoreError, "cannot clear all keys", storage.reset),
            (StoreError, "elastic", lambda: storage.incr(THREE.key_for(), 3600, elastic_expiry=True)),
            (ValueError, "does not end with its limit", lambda: storage.incr("ann", 60)),
            (ValueError, "window of 3600 s", lambda: storage.incr(THREE.key_for(), 60)),
            (ValueError, "366", lambda: storage.get(limits.parse("1 per 2 years").key_for())),
            (ValueError, "183 days", lambda: STRATEGIES["sliding-window-counter"](storage).hit(limits.parse("1/year"))),
            (ConfigurationError, "at least one node", lambda: storage_from_string("stint://")),
            (ConfigurationError, "HOST:PORT", lambda: storage_from_string("stint://localhost:port")),
            (ConfigurationError, "no path", lambda: storage_from_string(f"stint://{NODES[0]}/0")),
            (ConfigurationError, "only key_prefix", lambda: storage_from_string(URI + "&prefix=a")),
            (ConfigurationError, "positive", lambda: storage_from_string(URI, timeout=0)),
        ]:
            with self.subTest(text), self.assertRaisesRegex(error, text):
                call()
