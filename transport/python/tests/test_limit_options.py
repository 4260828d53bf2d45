"""A limit in code with its own denial, its own counting, and terms from the request, in each framework."""

import asyncio
import gc
import importlib
import json
import os
import pathlib
import unittest
from collections.abc import Callable
from typing import Any
from unittest import mock

import flask
import stint
import stint.aio
import stint.asgi
import stint.django
import stint.fastapi
import stint.flask
import stint.wsgi
import test_frameworks  # noqa: F401 (it configures Django)
import werkzeug
from django.core.exceptions import BadRequest, PermissionDenied
from django.http import Http404, HttpResponse
from django.test import Client as DjangoClient, override_settings
from django.urls import path
from django.utils.deprecation import MiddlewareMixin
from fastapi import Depends, FastAPI, HTTPException, Request, Response
from fastapi.testclient import TestClient
from support import NODE, PATIENCE, refusing_node, unique

lazy import ninja  # it reads the settings


def query_of(request: Any, name: str) -> Any:
    """Reads a parameter from the request of any framework."""
    if isinstance(request, dict) and "wsgi.input" in request:
        request = flask.Request(request)
    elif isinstance(request, dict):
        request = Request(request)
    return next(getattr(request, each) for each in ("args", "GET", "query_params") if hasattr(request, each)).get(name)


def status_for(request: Any) -> int:
    return int(query_of(request, "status") or 200)


class FlaskTest(unittest.TestCase):
    """Each application responds to /?status=401 with that status, and raises an error for /?status=crash."""

    address = NODE

    def setUp(self) -> None:
        self.name = unique()
        self.limiter = stint.Client(self.address, timeout=PATIENCE)

    def serve(self, **options: Any) -> Callable[[str], Any]:
        self.app = app = flask.Flask(__name__)
        app.add_url_rule("/", "a", stint.flask.rate_limit(self.limiter, **options)(lambda: ("", status_for(flask.request))))
        return lambda url: app.test_client().get(url)

    def own_response(self, status: int) -> Any:
        return flask.Response("slow down", status)

    def statuses(self, queries: str, **options: Any) -> list[int]:
        self.get = self.serve(limits="2/1h", name=self.name, **options)
        return [self.get("/" + query).status_code for query in queries.split()]

    def test_only_failures_count(self) -> None:
        got = self.statuses("? ? ?status=401 ? ?status=401 ?", count_if=lambda status: status == 401)
        self.assertEqual(got, [200, 200, 401, 200, 401, 429])

    def test_an_exception_is_a_500(self) -> None:
        got = self.statuses("?status=crash " * 3 + "? ? ?", count_if=lambda status: status != 500)
        self.assertEqual(got, [500, 500, 500, 200, 200, 429])

    def test_a_success_resets(self) -> None:
        got = self.statuses("?status=401 ? ?status=401 ?status=401 ?", reset_if=lambda status: status == 200)
        self.assertEqual(got, [401, 200, 401, 401, 429])

    def test_a_refund_has_the_cost(self) -> None:
        got = self.statuses("? ? ?status=401 ?", cost=2, count_if=lambda status: status == 401)
        self.assertEqual(got, [200, 200, 401, 429])

    def test_a_cost_is_at_least_1(self) -> None:
        got = self.statuses("?n=2.1 ?n=inf ?n=-5 ?n=nan ?n=0", cost=lambda request: query_of(request, "n"))
        self.assertEqual(got, [429, 429, 200, 200, 429])

    def test_a_plan_has_its_limits(self) -> None:
        got = self.statuses("? ? ? ?plan=3/1h ?plan=3/1h", limits_for=lambda request: query_of(request, "plan"))
        self.assertEqual(got, [200, 200, 429, 200, 429])

    def test_a_skipped_request_calls_nothing(self) -> None:
        def fail(request: Any) -> None:
            raise AssertionError

        options = dict.fromkeys(("limits_for", "cost", "count_if", "reset_if"), lambda request: fail(request))
        self.assertEqual(self.statuses("? ? ?", skip=lambda request: True, **options), [200, 200, 200])

    def test_the_application_answers_a_denial(self) -> None:
        def on_denied(request: Any, decision: stint.Decision) -> Any:
            return self.own_response(status_for(request)) if query_of(request, "own") and decision.by == "2/1h" else None

        self.assertEqual(self.statuses("? ? ? ?own=1", on_denied=on_denied), [200, 200, 429, 429])
        got = self.get("/?own=1&status=418")
        self.assertEqual((got.status_code, got.text, got.headers["X-RateLimit-Remaining"]), (418, "slow down", "0"))
        self.assertGreater(int(got.headers["Retry-After"]), 0)
        self.assertNotIn("problem", got.headers.get("Content-Type", ""))

    def test_reset_caller(self) -> None:
        secret = "sk_live_0123456789"
        self.statuses("", key=lambda request: query_of(request, "user") or query_of(request, "api_key"))
        for caller, url in {"ann": "/?user=ann", secret: f"/?api_key={secret}"}.items():
            for each in (url, "/?user=bob") * 2:
                self.get(each)
            self.assertEqual(self.limiter.reset_caller(self.name, "2/1h", caller), not self.limiter._cluster.nodes[0].failures)
            self.assertEqual([self.get(each).status_code for each in (url, "/?user=bob")], [200, 429])


class OutageTest(FlaskTest):
    def setUp(self) -> None:
        self.address = f"stint://{refusing_node(self)}?key_prefix=shop"
        super().setUp()


class KeyPrefixTest(FlaskTest):
    address = f"stint://{NODE}?key_prefix=shop"


class MemoryTest(FlaskTest):
    address = "memory://"

    def test_reset_caller(self) -> None:
        self.assertEqual(self.statuses("? ? ?"), [200, 200, 429])
        self.assertTrue(self.limiter.reset_caller(self.name, "2/1h", "127.0.0.1"))
        self.assertEqual(self.get("/").status_code, 200)


class WSGITest(FlaskTest):
    def serve(self, **options: Any) -> Callable[[str], Any]:
        app: Any = flask.Flask(__name__)
        app.add_url_rule("/", "a", lambda: ("", status_for(flask.request)))
        app.wsgi_app = stint.wsgi.RateLimitMiddleware(app.wsgi_app, self.limiter, **options)
        self.app = app
        return lambda url: app.test_client().get(url)

    def test_the_handler_of_flask_for_429_answers(self) -> None:
        get = self.serve(limits="1/1h", name=self.name)
        self.app.register_error_handler(429, lambda error: f"{flask.request.path} is over {error.description}")
        get("/")
        got = get("/")
        self.assertEqual((got.status_code, got.text, got.headers["X-RateLimit-Limit"]), (429, "/ is over 1/1h", "1"))

    def test_a_denial_outlasts_a_failure_of_the_session_or_of_a_teardown(self) -> None:
        get = self.serve(limits="1/1h", name=self.name)
        self.app.register_error_handler(429, lambda error: "slow down")
        get("/")
        with mock.patch.object(self.app.session_interface, "open_session", side_effect=OSError):
            self.assertEqual((get("/").json["status"], flask.has_request_context()), (429, False))
        self.app.teardown_request_funcs[None].append(mock.Mock(side_effect=OSError))
        self.assertEqual(get("/").json["status"], 429)


class OuterHandlerTest(unittest.TestCase):
    """Each view raises an error that leaves its application, so a limit of 1 cannot see the response."""

    def serve(self, framework: str, error: Exception, **options: Any) -> Any:
        def view() -> str:
            raise error

        if framework == "asgi":
            api = FastAPI()
            api.get("/")(view)
            api.add_middleware(stint.asgi.RateLimitMiddleware, client=stint.aio.Client("memory://"), **options)
            return TestClient(api)
        app: Any = flask.Flask(__name__)
        app.testing = True
        if framework == "wsgi":
            app.wsgi_app = stint.wsgi.RateLimitMiddleware(lambda *_: [view().encode()], stint.Client("memory://"), **options)
        else:
            app.get("/")(stint.flask.rate_limit(stint.Client("memory://"), **options)(view))
        return app.test_client()

    def test_which_errors_count(self) -> None:
        class Forbidden(Exception):
            status_code = 403

        cases: list[tuple[Exception, dict[str, Any], bool]] = [
            (KeyError(), {"count_if": lambda status: status == 401}, True),
            (KeyError(), {"count_if": lambda status: status == 200}, False),
            (KeyError(), {"reset_if": lambda status: status != 401}, True),
            (Forbidden(), {"count_if": lambda status: status == 401}, False),
            (Forbidden(), {"count_if": lambda status: status < 500}, True),
        ]
        for framework in ("flask", "wsgi", "asgi"):
            for number, (error, options, counts) in enumerate(cases):
                with self.subTest(framework, number=number):
                    get = self.serve(framework, error, limits="1/1h", name="login", **options).get
                    self.assertRaises(type(error), get, "/")
                    if counts:
                        self.assertEqual(get("/").status_code, 429)
                    else:
                        self.assertRaises(type(error), get, "/")


class DjangoTest(FlaskTest):
    def serve(self, **options: Any) -> Callable[[str], Any]:
        return self.serve_patterns([path("", stint.django.rate_limit(self.limiter, **options)(self.view()))])

    def view(self) -> Any:
        return lambda request: HttpResponse(status=status_for(request))

    def serve_patterns(self, patterns: list[Any], **settings: Any) -> Callable[[str], Any]:
        self.enterContext(override_settings(**{"ROOT_URLCONF": tuple(patterns), "MIDDLEWARE": [], **settings}))
        return DjangoClient(raise_request_exception=False).get

    def own_response(self, status: int) -> Any:
        return HttpResponse("slow down", status=status)


class AsyncDjangoTest(DjangoTest):
    def view(self) -> Any:
        async def view(request: Any) -> HttpResponse:
            return HttpResponse(status=status_for(request))

        return view


class DjangoMiddlewareTest(DjangoTest):
    def serve(self, **options: Any) -> Callable[[str], Any]:
        given = {"CLIENT": self.limiter, **{name.upper(): value for name, value in options.items()}}
        return self.serve_patterns([path("", self.view())], MIDDLEWARE=["stint.django.RateLimitMiddleware"], STINT=given)


class NinjaTest(DjangoTest):
    def serve(self, **options: Any) -> Callable[[str], Any]:
        api = ninja.NinjaAPI(urls_namespace=unique())

        @api.get("/", response={200: str, 401: str})
        @stint.django.rate_limit(self.limiter, **options)
        def operation(request: Any) -> Any:
            return ninja.Status(status_for(request), "")

        return self.serve_patterns([path("", api.urls)])


class WrongPassword(MiddlewareMixin):
    def process_exception(self, request: Any, error: Exception) -> HttpResponse:
        return HttpResponse(status=401)


class DjangoErrorsTest(unittest.TestCase):
    """Each view raises an error under a limit of 1. The status of the second request shows whether the first has counted."""

    def second_status(self, framework: str, error: Exception, **options: Any) -> int:
        def view(request: Any) -> Any:
            raise error

        async def async_view(request: Any) -> Any:
            raise error

        limit = stint.django.rate_limit(stint.Client("memory://"), "1/1h", name="login", **options)
        limited: Any = limit(async_view if "async" in framework else view)
        if "ninja" in framework:
            api = ninja.NinjaAPI(urls_namespace=unique())
            api.add_exception_handler(KeyError, lambda request, error: HttpResponse(status=500))
            api.get("/")(limited)
            limited = api.urls
        elif framework == "rest":
            limited = importlib.import_module("rest_framework.decorators").api_view(["GET"])(limited)
        with override_settings(ROOT_URLCONF=(path("", limited),), MIDDLEWARE=self.middleware):
            return [DjangoClient(raise_request_exception=False).get("/").status_code for _ in range(2)][1]

    def setUp(self) -> None:
        self.enterContext(override_settings(REST_FRAMEWORK={"DEFAULT_AUTHENTICATION_CLASSES": [], "UNAUTHENTICATED_USER": None}))
        self.middleware: list[str] = []
        self.rest = importlib.import_module("rest_framework.exceptions")

    def test_a_known_status_reaches_the_conditions(self) -> None:
        cases: list[tuple[str, Exception, int]] = [("rest", self.rest.ValidationError(), 400), ("rest", Http404(), 404)]
        for framework in ("django", "async django", "ninja", "async ninja"):
            cases += [(framework, Http404(), 404), (framework, PermissionDenied(), 403), (framework, BadRequest(), 400)]
        cases += [(framework, ninja.errors.HttpError(409, ""), 409) for framework in ("ninja", "async ninja")]
        for framework, error, status in cases:
            conditions = [{"count_if": (401).__eq__}, {"count_if": status.__eq__}, {"reset_if": status.__eq__}]
            got = [self.second_status(framework, error, **condition) for condition in conditions]
            self.assertEqual(got, [status, 429, status], (framework, error))

    def test_any_other_error_is_a_500(self) -> None:
        for framework in ("django", "async django", "ninja", "async ninja", "rest"):
            for error in (ValueError(), KeyError()):
                got = [self.second_status(framework, error, count_if=status.__eq__) for status in (401, 500)]
                self.assertEqual(got, [500, 429], (framework, error))

    def test_an_error_that_other_middleware_answers_counts(self) -> None:
        self.middleware = [f"{__name__}.WrongPassword"]
        self.assertEqual(self.second_status("django", ValueError(), count_if=lambda status: status == 401), 429)

    def test_a_wrong_password_counts_as_401_and_as_the_403_that_is_sent(self) -> None:
        error = self.rest.AuthenticationFailed
        got = [self.second_status("rest", error(), count_if=status.__eq__) for status in (401, 403, 200)]
        self.assertEqual(got, [429, 429, 403])


class FastAPITest(FlaskTest):
    def new_app(self, **options: Any) -> FastAPI:
        app = FastAPI(dependencies=[Depends(stint.fastapi.rate_limit(stint.aio.Client(NODE, timeout=PATIENCE), **options))])
        app.add_middleware(stint.fastapi.ResponseMiddleware)
        return app

    def serve(self, **options: Any) -> Callable[[str], Any]:
        self.api = self.new_app(**options)

        @self.api.get("/")
        async def endpoint(status: str = "200") -> None:
            if status != "200":
                raise HTTPException(int(status))

        return lambda url: TestClient(self.api, raise_server_exceptions=False).get(url)

    def own_response(self, status: int) -> Any:
        return Response("slow down", status)

    def test_the_handler_for_429_answers(self) -> None:
        get = self.serve(limits="1/1h", name=self.name)
        self.api.exception_handlers[429] = lambda request, error: Response(f"over {error.detail}", 429)
        get("/")
        got = get("/")
        self.assertEqual((got.status_code, got.text, got.headers["X-RateLimit-Limit"]), (429, "over 1/1h", "1"))
        self.api.exception_handlers[429] = lambda request, error: request.state.view_rate_limit
        self.assertEqual(get("/").status_code, 429)


class ASGITest(FastAPITest):
    def new_app(self, **options: Any) -> FastAPI:
        app = FastAPI()
        app.add_middleware(stint.asgi.RateLimitMiddleware, client=stint.aio.Client(NODE, timeout=PATIENCE), **options)
        return app


class FrameworksTest(unittest.TestCase):
    def test_only_a_handler_of_flask_for_429_answers(self) -> None:
        cases: list[tuple[Any, Callable[[Any], Any], str]] = [
            (429, lambda error: (f"own: {error.description}", 429), "own: 1/1h"),
            (429, lambda error: "without a status", "without a status"),
            (429, lambda error: error.limit, "quota-exceeded"),
            (Exception, lambda error: ("failed", 500), "quota-exceeded"),
        ]
        for handled, handler, want in cases:
            app = flask.Flask(__name__)
            app.register_error_handler(handled, handler)
            stint.flask.rate_limit(stint.Client("memory://"), "1/1h")(app)
            app.add_url_rule("/", "a", lambda: "")
            got = [app.test_client().get("/") for _ in range(2)][1]
            self.assertEqual((got.status_code, got.headers["X-RateLimit-Limit"]), (429, "1"))
            self.assertIn(want, got.text)

    def test_terms_can_be_dependencies_of_fastapi(self) -> None:
        def plan_limits(plan: str = "") -> str | None:
            return {"pro": "5/1h"}.get(plan)

        def rows(n: int = 1) -> int:
            return n

        def refuse(request: Any, decision: stint.Decision) -> None:
            raise HTTPException(402)

        client = stint.aio.Client("memory://")
        limit = stint.fastapi.rate_limit(client, "1/1h", limits_for=plan_limits, cost=rows, on_denied=refuse)
        app = FastAPI()
        app.add_middleware(stint.fastapi.ResponseMiddleware)
        app.get("/", dependencies=[Depends(limit)])(lambda: "")
        got = [TestClient(app).get(url) for url in ("/?n=2", "/?n=4&plan=pro", "/?plan=pro", "/?plan=pro")]
        self.assertEqual([each.status_code for each in got], [402, 200, 200, 402])
        self.assertIn("Retry-After", got[-1].headers)

    def test_an_error_that_reaches_the_wsgi_server_is_a_500(self) -> None:
        def crash(*_: Any) -> Any:
            raise KeyError

        def generator(*_: Any) -> Any:
            yield crash()

        options: Any = {"limits": "1/1h", "name": "api", "count_if": lambda status: status != 500}
        in_flask = flask.Flask(__name__)
        in_flask.config["PROPAGATE_EXCEPTIONS"] = True
        in_flask.add_url_rule("/", "a", stint.flask.rate_limit(stint.Client("memory://"), **options)(crash))
        apps: Any = [stint.wsgi.RateLimitMiddleware(app, stint.Client("memory://"), **options) for app in (crash, generator)]
        for app in [in_flask, *apps] * 2:  # a denial would raise nothing
            with self.assertRaises(KeyError):
                werkzeug.Client(app).get("/")

    def test_a_condition_without_a_result_frees_nothing(self) -> None:
        app = flask.Flask(__name__)
        app.logger.disabled = True
        forgetful: Any = lambda status: None  # noqa: E731
        app.add_url_rule("/", "a", stint.flask.rate_limit(stint.Client("memory://"), "1/1h", count_if=forgetful)(lambda: ""))
        self.assertEqual([app.test_client().get("/").status_code for _ in range(2)], [500, 429])

    def test_a_mistake_gets_the_right_spelling(self) -> None:
        spellings = json.loads(pathlib.Path("limits.json").read_text())["spellings"]
        mistakes: list[tuple[dict[str, Any], str]] = [({"limits": text}, hint) for text, hint in spellings.items()]
        mistakes += [
            ({"limits": lambda request: "5/1m"}, "limits_for="), ({"limits": "5/1m", "key_func": id}, "use key"),
            ({"limits": "5/1m", "cost": 0}, "above 0"), ({"limits": "5/1m", "count_if": 401}, "lambda status"),
            ({"limit": "5/1m"}, "use limits"), ({"cost": 2}, "cost needs limits"),
        ]
        for options, hint in mistakes:
            with self.assertRaises((TypeError, ValueError)) as raised:
                stint.wsgi.RateLimitMiddleware(flask.Flask(__name__), stint.Client(NODE), **options)
            self.assertIn(hint, str(raised.exception))


class CloseTest(unittest.TestCase):
    def test_closed_clients_keep_no_descriptors(self) -> None:
        async def use(client: stint.aio.Client) -> None:
            await client.allow(unique(), "5/1m")
            await client.close()

        gc.collect()
        before, kept = len(os.listdir("/dev/fd")), []
        for _ in range(50):
            with stint.Client(NODE, timeout=PATIENCE) as client:
                self.assertEqual(client.allow(unique(), "5/1m").error, "")
            self.assertEqual(client.allow(unique(), "5/1m").error, "")
            other = stint.aio.Client(NODE, timeout=PATIENCE)
            asyncio.run(use(other))
            kept.append((client, other))
        self.assertLess(len(os.listdir("/dev/fd")) - before, 25)  # the probes of other tests may have some
