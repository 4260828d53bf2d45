"""The names that 0.7.0 gives to these limits, as recorded from it. Their counters and overrides depend on them."""

import functools
import unittest

import generated_apps
import fastapi.testclient
import flask.views
import ninja.decorators
import stint
import stint.aio
import stint.asgi
import stint.django
import stint.fastapi
import stint.flask
import stint.wsgi
from django import http, test, urls, views
from django.conf.urls.i18n import i18n_patterns
from django.utils.decorators import method_decorator
from rest_framework import decorators, response as rest, routers, viewsets
from support import ALLOWED, PATIENCE, FakeNode, response


def wrapped(limit):
    """Hides a decorator from the framework."""
    def decorate(view):
        limited = limit(view)
        return functools.wraps(view)(lambda *args, **kwargs: limited(*args, **kwargs))

    return decorate


class ReleasedNamesTest(unittest.TestCase):
    def setUp(self):
        self.node = FakeNode(self, lambda _: response(ALLOWED))
        self.limiter = stint.Client([self.node.address], timeout=PATIENCE)

    def expect(self, send, rules):
        got = {}
        for line in rules:
            self.assertEqual(send(*line.split()).status_code, 200, line)
            got[line] = [self.node.next_check()["key"].split("\x1f")[1] for _ in range(self.node.checks.qsize())]
        self.assertEqual(got, rules)

    def test_flask(self):
        def limit(rate="5/1m"):
            return stint.flask.rate_limit(self.limiter, rate)

        class Form(flask.views.MethodView):
            decorators = [limit()]

            @limit()
            def post(self):
                return ""

            def get(self):
                return ""

        app = flask.Flask(__name__)
        app.add_url_rule("/two", "two", limit()(limit("9/1m")(lambda: "")), methods=["POST"])
        app.add_url_rule("/wrapped/<int:n>", "wrapped", wrapped(limit("7/1m"))(lambda n: ""))
        app.add_url_rule("/both", "both", wrapped(limit())(wrapped(limit("9/1m"))(lambda: "")))
        app.add_url_rule("/named", "named", stint.flask.rate_limit(self.limiter, "9/1m", name="ip")(limit()(lambda: "")))
        app.add_url_rule("/form", view_func=Form.as_view("form"))
        for rate in ("100/1m", "200/1m"):
            app.wsgi_app = stint.wsgi.RateLimitMiddleware(app.wsgi_app, self.limiter, limits=rate)
        self.expect(lambda method, path: app.test_client().open(path, method=method), {
            "POST /two": ["all", "all #2", "POST /two", "POST /two #2"],
            "GET /wrapped/1": ["all", "all #2", "GET /wrapped/<int:n>"],
            "GET /both": ["all", "all #2", "GET /both", "GET /both #2"],
            "GET /named": ["all", "all #2", "ip", "GET /named"],
            "GET /form": ["all", "all #2", "/form"],
            "POST /form": ["all", "all #2", "/form", "POST /form"],
        })

    def test_django(self):
        def limit(rate="5/1m"):
            return stint.django.rate_limit(self.limiter, rate)

        def view(request, **_):
            return http.HttpResponse()

        @method_decorator([limit(), limit("9/1m")], name="dispatch")
        class Form(views.View):
            @method_decorator(limit())
            @method_decorator(limit("9/1m"))
            def post(self, request):
                return http.HttpResponse()

        class Codes(viewsets.ViewSet):
            @method_decorator(limit("100/1h"))
            def list(self, request, **_):
                return rest.Response()

            @method_decorator(limit())
            def create(self, request, **_):
                return rest.Response()

            @method_decorator(limit())
            @decorators.action(detail=True, methods=["post"])
            def send(self, request, **_):
                return rest.Response()

        router, api = routers.DefaultRouter(), ninja.NinjaAPI()
        router.register("codes", Codes, basename="codes")
        api.post("/a")(ninja.decorators.decorate_view(limit())(lambda request: {}))
        api.get("/b")(limit()(lambda request: http.HttpResponse()))
        patterns = [
            urls.path("orgs/<org>/", urls.include([urls.re_path(r"^(?P<n>[0-9]+)$", limit()(view))])),
            urls.path("form", Form.as_view()),
            urls.path("wrapped", wrapped(limit("7/1m"))(view)),
            urls.path("plain", decorators.api_view(["POST"])(limit()(limit("9/1m")(view)))),
            urls.path("rest/", urls.include(router.urls)),
            urls.path("ninja/", api.urls),
            *i18n_patterns(urls.path(generated_apps.translated("login"), limit()(view))),
        ]
        middleware = ["django.middleware.locale.LocaleMiddleware", "stint.django.RateLimitMiddleware"]
        with test.override_settings(MIDDLEWARE=middleware, STINT={"CLIENT": self.limiter, "LIMITS": "100/1m"}):
            with generated_apps.serving_django(patterns) as send:
                self.expect(send, {
                    "GET /orgs/a/1": ["all", "/orgs/<org>/(?P<n>[0-9]+)$"],
                    "POST /form": ["all", "/form", "/form #2", "POST /form", "POST /form #2"],
                    "GET /wrapped": ["all", "/wrapped"],
                    "POST /plain": ["all", "/plain", "/plain #2"],
                    "GET /rest/codes/": ["all", "/rest/codes/$"],
                    "POST /rest/codes/": ["all", "/rest/codes/$"],
                    "POST /rest/codes/7/send/": ["all", "/rest/codes/(?P<pk>[^/.]+)/send/$"],
                    "POST /ninja/a": ["all", "/ninja/a"],
                    "GET /ninja/b": ["all", "/ninja/b"],
                    "GET /en/login-en/": ["all", "/login-en/"],
                })

    def test_fastapi(self):
        limiter = stint.aio.Client([self.node.address], timeout=PATIENCE)

        def limits(rate):
            return [fastapi.Depends(stint.fastapi.rate_limit(limiter, rate))]

        app, router = fastapi.FastAPI(dependencies=limits("5/1m")), fastapi.APIRouter(dependencies=limits("6/1m"))
        app.add_middleware(stint.fastapi.ResponseMiddleware)
        app.add_middleware(stint.asgi.RateLimitMiddleware, client=limiter, limits="100/1m")
        router.post("/x", dependencies=limits("7/1m"))(lambda: "")
        app.include_router(router, prefix="/a")
        app.get("/b/{n}")(lambda: "")
        with fastapi.testclient.TestClient(stint.asgi.RateLimitMiddleware(app, limiter, limits="200/1m")) as client:
            self.expect(client.request, {
                "POST /a/x": ["all", "all #2", "POST /a/x", "POST /a/x #2", "POST /a/x #3"],
                "GET /b/1": ["all", "all #2", "GET /b/{n}"],
            })
