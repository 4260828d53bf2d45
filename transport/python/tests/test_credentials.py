"""Nodes get a credential that a key function returns only as a hash."""

import asyncio
import hashlib
import json
import pathlib
import unittest
from typing import Any
from unittest import mock

import fastapi
import flask
import httpx
import limits
import stint
import stint.aio
import stint.asgi
import stint.fastapi
import stint.flask
import stint.limits
import stint.wsgi
import werkzeug
from starlette.requests import Request
from support import PATIENCE, UNAVAILABLE, FakeNode, response

SECRET = "sk_live_0123456789"
ASKING = response(b'{"decisions":[{"allowed":false,"send_plain_key":true}]}')
DECIDED = response(b'{"decisions":[{"allowed":true,"via":"holder"}]}')
CASES = json.loads(pathlib.Path("callers.json").read_text())


def hashed(text: str) -> str:
    return "key=sha256:" + hashlib.sha256(text.encode()).hexdigest()[:16]


class CredentialsTest(unittest.TestCase):
    def setUp(self) -> None:
        self.node = FakeNode(self, lambda _: response(b'{"decisions":[{"allowed":true,"via":"holder","limit":5}]}'))

    def caller(self) -> str:
        return str(self.node.checks.get_nowait()["key"].split("\x1f")[2])

    def in_wsgi(self, key: Any, query: str = "", headers: Any = None, **options: Any) -> str:
        client = stint.Client(self.node.address, timeout=PATIENCE)
        app: Any = stint.wsgi.RateLimitMiddleware(werkzeug.Response(), client, limits="5/1m", name="api", key=key, **options)
        werkzeug.Client(app, use_cookies=False).get(f"/?{query}", headers=headers)
        return self.caller()

    def in_flask(self, key: Any, query: str = "", headers: Any = None, **body: Any) -> str:
        app = flask.Flask(__name__)
        client = stint.Client(self.node.address, timeout=PATIENCE)
        app.post("/")(stint.flask.rate_limit(client, "5/1m", name="api", key=key)(lambda: flask.request.get_data()))
        self.read_by_view = app.test_client(use_cookies=False).post(f"/?{query}", headers=headers, **body).data
        return self.caller()

    def in_fastapi(self, key: Any, query: str = "", headers: Any = None, as_middleware: bool = False) -> str:
        async def send() -> None:
            client = stint.aio.Client(self.node.address, timeout=PATIENCE)
            app = fastapi.FastAPI()
            if as_middleware:
                app.add_middleware(stint.asgi.RateLimitMiddleware, client=client, limits="5/1m", name="api", key=key)
            else:
                app.add_middleware(stint.fastapi.ResponseMiddleware)
                limit = stint.fastapi.rate_limit(client, limits="5/1m", name="api", key=key)
                app.get("/", dependencies=[fastapi.Depends(limit)])(lambda: "")
            async with client, httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://api") as http:
                await http.get(f"/?{query}", headers=headers)

        asyncio.run(send())
        return self.caller()

    def test_the_shared_cases(self) -> None:
        for case in CASES["credentials"]:
            calls: list[object] = []

            def key(request):  # type: ignore[no-untyped-def]  # an annotation would make it a dependency
                calls.append(request)  # noqa: B023
                return case["key"]  # noqa: B023

            given = key, case["query"], case["headers"]
            got = [self.in_wsgi(*given), self.in_flask(*given), self.in_fastapi(*given), self.in_fastapi(*given, True)]
            want = hashed(case["key"]) if case["hidden"] else f"key={case['key']}"
            self.assertEqual((got, len(calls)), ([want] * 4, 4), case["name"])

    def test_the_names_of_credentials(self) -> None:
        def caller_by(name: str) -> str:
            return self.in_wsgi(lambda _: SECRET, headers={name: SECRET})

        for name in CASES["credential_headers"].split():
            got = [caller_by(name), caller_by(f"x-{name}"), caller_by(f"{name}-id")]
            self.assertEqual(got, [hashed(SECRET), hashed(SECRET), f"key={SECRET}"], name)
        for names, want in (CASES["credential_names"], hashed(SECRET)), (CASES["other_names"], f"key={SECRET}"):
            for name in names.split():
                self.assertEqual(caller_by(name), want, name)

    def test_fastapi_dependencies_run_once(self) -> None:
        calls = []

        def verified(request: Request) -> str:
            calls.append(request.headers["X-Api-Key"])
            return calls[-1]

        def key(api_key: str = fastapi.Depends(verified)) -> str:
            return api_key

        self.assertEqual((self.in_fastapi(key, headers={"X-Api-Key": SECRET}), calls), (hashed(SECRET), [SECRET]))

    def test_only_a_parsed_body_is_searched(self) -> None:
        body = {"user": "ann", "auth": {"api_key": SECRET}}
        self.assertEqual(self.in_flask(lambda request: request.json["auth"]["api_key"], json=body), hashed(SECRET))
        self.assertEqual(self.in_flask(lambda request: request.json["user"], json=body), "key=ann")
        self.assertEqual(self.in_flask(lambda request: "ann", data={"api_key": SECRET}), "key=ann")
        self.assertEqual(self.read_by_view, f"api_key={SECRET}".encode())

    def test_a_long_key_and_a_huge_query_are_not_searched(self) -> None:
        with mock.patch("stint._credentials._head_of", side_effect=AssertionError):
            self.assertEqual(self.in_wsgi(lambda _: "k" * 129), hashed("k" * 129))
        self.assertEqual([self.in_wsgi(lambda _: "ann", "a=1&" * count) for count in (9_999, 10_000)], ["key=ann", hashed("ann")])

    def test_the_option_secret_settles_it(self) -> None:
        self.assertEqual(self.in_wsgi(lambda _: SECRET, secret=True), hashed(SECRET))
        self.assertEqual(self.in_wsgi(lambda _: 42, secret=True), hashed("42"))
        self.assertEqual(self.in_wsgi(lambda _: SECRET, f"api_key={SECRET}", secret=False), f"key={SECRET}")
        with self.assertRaisesRegex(TypeError, "secret must be True or False"):
            self.in_wsgi(lambda _: SECRET, secret="false")

    def test_only_a_node_that_asks_gets_a_plain_key(self) -> None:
        def respond(check: dict[str, Any]) -> bytes:
            return ASKING if has_wildcard and check["plain_keys"] == "1" and "plain_key" not in check else DECIDED

        node = FakeNode(self, respond)
        client, headers = stint.Client(node.address, timeout=PATIENCE), {"X-Api-Key": SECRET}
        for secret in None, True:
            options: Any = {"limits": "5/1m", "name": "api", "key": lambda _: SECRET, "secret": secret}
            app: Any = stint.wsgi.RateLimitMiddleware(werkzeug.Response(), client, **options)
            storage = stint.limits.StintStorage(f"stint://{node.address}", timeout=PATIENCE, secret=secret)
            for has_wildcard in True, False, True:  # a node of 0.12.0 never asks
                self.assertEqual(werkzeug.Client(app).get("/", headers=headers).status_code, 200)
                self.assertEqual(storage.incr(f"LIMITER/{SECRET}/5/1/hour", 3600), 0)
                checks = [node.next_check() for _ in range(node.checks.qsize())]
                want = [None, f"key={SECRET}"] if has_wildcard and not secret else [None]
                self.assertEqual([check.get("plain_key") for check in checks], want * 2)
                self.assertNotIn(SECRET, str([check["key"] for check in checks]))

    def test_a_plain_key_does_not_follow_a_failover(self) -> None:
        answers = [ASKING, b"", DECIDED]
        sent = []

        def respond(check: dict[str, Any]) -> bytes:
            if check["key"] != "k":  # a probe
                return DECIDED
            sent.append(check.get("plain_key"))
            return answers.pop(0)

        with stint.Client([FakeNode(self, respond).address for _ in range(2)], timeout=PATIENCE) as client:
            self.assertEqual(client.allow("k", "5/1m", plain_key="key=ann").via, "holder")
        self.assertEqual(sent, [None, "key=ann", None])

    def attempts(self, checks: list[dict[str, Any]], answers: list[bytes]) -> list[str]:
        """Returns the node, the key, the plain key and the Stint-Undecided of each check that gets one of the answers."""
        sent: list[str] = []
        order: list[int] = []  # in which the nodes are first tried

        def start(number: int) -> str:
            def respond(check: dict[str, Any]) -> bytes:
                if check["key"] not in ("x", "y"):  # a probe
                    return DECIDED
                if number not in order:
                    order.append(number)
                name = "ABC"[order.index(number)]
                sent.append(" ".join(filter(None, [name, check["key"], check.get("plain_key"), check["undecided"]])))
                return answers.pop(0)

            return FakeNode(self, respond).address

        with stint.Client([start(number) for number in range(3)], timeout=PATIENCE) as client:
            decisions = client.batch({"limits": ["5/1m"], **check} for check in checks)
        self.assertEqual([decision.via for decision in decisions], ["holder"] * len(checks))
        return sent

    def test_a_repeat_replaces_only_an_undecided_answer_in_the_usage(self) -> None:
        y, undecided = {"key": "y", "plain_key": "ann"}, response(UNAVAILABLE)
        self.assertEqual(self.attempts([y], [ASKING, b"", ASKING, DECIDED]), ["A y", "A y ann", "B y", "B y ann"])
        self.assertEqual(self.attempts([y], [undecided, ASKING, DECIDED]), ["A y", "B y 1", "B y ann 1"])
        y["id"] = "job"
        self.assertEqual(self.attempts([y], [undecided, b"", ASKING, DECIDED]), ["A y", "B y 1", "C y", "C y ann"])

    def test_an_ask_costs_no_check_its_failover(self) -> None:
        checks, undecided = [{"key": "x"}, {"key": "y", "plain_key": "ann"}], response(UNAVAILABLE)
        for repeat, want in (DECIDED, ["B x 1"]), (undecided, ["B x 11", "B y 11"]), (b"", ["B x", "B y"]):
            sent = self.attempts(checks, [undecided, ASKING, repeat, DECIDED, DECIDED])
            self.assertEqual(sent, ["A x", "A y", "A y ann", *want])

    def in_storage(self, caller: str, **options: Any) -> str:
        """Returns the rule and the caller."""
        storage = stint.limits.StintStorage(f"stint://{self.node.address}", timeout=PATIENCE, **options)
        limits.strategies.FixedWindowRateLimiter(storage).hit(limits.parse("5/hour"), caller, "login")
        return " ".join(self.node.checks.get_nowait()["key"].split("\x1f")[1:])

    def test_the_storage_for_limits(self) -> None:
        rule = "login/5/1/hour"
        with flask.Flask(__name__).test_request_context(headers={"X-Api-Key": SECRET}):
            self.assertEqual(self.in_storage(SECRET), f"{rule} {hashed(SECRET)}")
            self.assertEqual(self.in_storage("ann"), f"{rule} key=ann")
            self.assertEqual(self.in_storage(SECRET, secret=False), f"{rule} key={SECRET}")
            self.assertEqual(self.in_storage("ab/cd=", secret=True), f"{rule} {hashed('ab/cd=')}")
        self.assertEqual(self.in_storage("ann"), f"{rule} {hashed('ann')}", "without a request")
        self.assertEqual(self.in_storage("192.0.2.1"), f"{rule} ip=192.0.2.1")
        self.assertEqual(self.in_storage("org/7"), f"7/{rule} key=org", "a node needs the text to apply a block of org/7")

    def test_the_storage_outside_a_request_of_flask(self) -> None:
        request = flask.request  # noqa: F841 (the storage looks for this name)
        self.assertEqual([self.in_storage(key).split()[1] for key in ("ann", "42")], [hashed("ann"), "key=42"])

    def test_a_caller_gets_no_second_counter_by_sending_its_key_as_a_credential(self) -> None:
        for value in CASES["keys"]:
            limit = stint.flask.rate_limit(stint.Client("memory://"), "1/1h", name="api", key=lambda r: r.args["user"])
            app = flask.Flask(__name__)
            app.get("/")(limit(lambda: ""))
            queries = {"user": value}, {"user": value, "api_key": value}, {"user": "another"}
            self.assertEqual([app.test_client().get("/", query_string=q).status_code for q in queries], [200, 429, 200], value)
