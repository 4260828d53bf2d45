"""A response that a CDN may serve to other callers has no counts, in every framework."""

import json
import pathlib
import unittest
from collections.abc import Callable
from typing import Any

import fastapi
import flask
import stint
import stint.asgi
import stint.django
import stint.flask
import stint.wsgi
from django.http import HttpResponse
from django.test import RequestFactory
from fastapi.testclient import TestClient
from stint._caching import allowed_headers
from support import PATIENCE, FakeNode, response
from test_frameworks import async_client
from test_middleware import call_wsgi

CASES = json.loads(pathlib.Path("caching.json").read_text())
COUNTED = b'{"decisions":[{"allowed":true,"via":"holder","by":"5/1m","limit":5,"remaining":4,"reset_ms":1000}]}'
VERDICT = b'{"verdicts":[{"allowed":true,"headers":{"X-RateLimit-Remaining":"4"}}]}'


class CachingTest(unittest.TestCase):
    def setUp(self) -> None:
        self.node = FakeNode(self, lambda _: response(COUNTED))
        self.policy_node = FakeNode(self, lambda _: response(VERDICT))
        self.limiter = stint.Client([self.node.address], timeout=PATIENCE)

    def expect_counts(self, get: Callable[[dict[str, str]], Any]) -> None:
        for kind, responses in CASES.items():
            for fields in responses:
                self.assertEqual("X-RateLimit-Remaining" in get(fields), kind == "own", fields)

    def test_a_shared_response_keeps_the_receipt_for_the_proxy(self) -> None:
        ours = {"X-RateLimit-Remaining": "4", "Stint-Counted": "receipt"}
        verdict = stint.Decision(headers=ours)
        self.assertEqual(allowed_headers(verdict, [("Cache-Control", "public")]), {"Stint-Counted": "receipt"})

    def test_max_age_does_not_share_an_authorized_response(self) -> None:
        app = flask.Flask(__name__)
        limit = stint.flask.rate_limit(self.limiter, "5/1m", name="all")
        app.add_url_rule("/", "home", limit(lambda: ("", flask.request.args.to_dict())))
        for kind, responses in CASES.items():
            for fields in responses:
                answer = fastapi.Response(headers=fields)
                of_policy = TestClient(stint.asgi.RateLimitMiddleware(answer, async_client(self.policy_node)))
                sent = {"Authorization": "Bearer a"}
                for got in (app.test_client().get("/", query_string=fields, headers=sent), of_policy.get("/", headers=sent)):
                    self.assertEqual("X-RateLimit-Remaining" in got.headers, kind != "shared", fields)

    def test_wsgi(self) -> None:
        def get(fields: dict[str, str]) -> Any:
            def app(_: Any, start_response: Any) -> list[bytes]:
                start_response("200 OK", [("Content-Type", "text/plain"), *fields.items()])
                return []

            return dict(call_wsgi(stint.wsgi.RateLimitMiddleware(app, self.limiter, limits="5/1m", name="all"))[1])

        self.expect_counts(get)

    def test_asgi(self) -> None:
        def get(fields: dict[str, str]) -> Any:
            answer = fastapi.Response(headers=fields)
            app = stint.asgi.RateLimitMiddleware(answer, async_client(self.node), limits="5/1m", name="all")
            return TestClient(app).get("/").headers

        self.expect_counts(get)

    def test_flask(self) -> None:
        def get(fields: dict[str, str]) -> Any:
            app = flask.Flask(__name__)
            app.add_url_rule("/", "home", stint.flask.rate_limit(self.limiter, "5/1m", name="all")(lambda: ("", fields)))
            return app.test_client().get("/").headers

        self.expect_counts(get)

    def test_django(self) -> None:
        def get(fields: dict[str, str]) -> Any:
            @stint.django.rate_limit(self.limiter, "5/1m", name="all")
            def view(_: object) -> HttpResponse:
                return HttpResponse(headers=fields)

            return view(RequestFactory().get("/")).headers

        self.expect_counts(get)
