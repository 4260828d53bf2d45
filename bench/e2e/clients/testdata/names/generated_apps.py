"""Generates applications with limits that have no name.

A generator takes `pick`, which chooses from a list, and `declare`, which returns the result of a call in a list, or an
empty list for a limit that the test has removed. It yields `send`, and the spellings of a request for each route.
"""

import contextlib
import functools

import django
from django.conf import settings

settings.configure(
    ALLOWED_HOSTS=["*"], LANGUAGE_CODE="en", LANGUAGES=[(code, code) for code in ("en", "de", "fr", "es")],
    MIDDLEWARE=["django.middleware.locale.LocaleMiddleware"],
    REST_FRAMEWORK={
        "DEFAULT_AUTHENTICATION_CLASSES": [], "UNAUTHENTICATED_USER": None,
        "DEFAULT_RENDERER_CLASSES": ["rest_framework.renderers.JSONRenderer"],
    },
)
django.setup()

import fastapi.testclient  # noqa: E402
import flask.views  # noqa: E402
import ninja.decorators  # noqa: E402
import stint.asgi  # noqa: E402
import stint.django  # noqa: E402
import stint.fastapi  # noqa: E402
import stint.flask  # noqa: E402
import stint.wsgi  # noqa: E402
from django import http, test, urls, views  # noqa: E402
from django.conf.urls.i18n import i18n_patterns  # noqa: E402
from django.utils import translation  # noqa: E402
from django.utils.decorators import method_decorator  # noqa: E402
from django.utils.functional import lazy  # noqa: E402
from rest_framework import decorators, response, routers, viewsets  # noqa: E402
from rest_framework.urlpatterns import format_suffix_patterns  # noqa: E402

translated = lazy(lambda word: f"{word}-{translation.get_language()}/", str)


def some(pick, make):
    return [made for _ in range(pick([0, 1, 1, 2])) for made in make()]


def decorated(view, all_decorators):
    return functools.reduce(lambda inner, decorator: decorator(inner), all_decorators, view)


def only_for_posts(limit, method_of):
    def decorate(view):
        limited = limit(view)
        return functools.wraps(view)(lambda *args, **kwargs: (limited if method_of(args) == "POST" else view)(*args, **kwargs))

    return decorate


def decorator_source(pick, declare, rate_limit, method_of):
    def make():
        is_conditional = pick([False, False, True])
        return [only_for_posts(limit, method_of) if is_conditional else limit for limit in declare(rate_limit)]

    return lambda: some(pick, make)


@contextlib.contextmanager
def serving_django(patterns):
    with test.override_settings(ROOT_URLCONF=tuple(patterns)), translation.override("en"):
        yield test.Client().generic


@contextlib.contextmanager
def flask_app(pick, declare):
    limits = decorator_source(pick, declare, stint.flask.rate_limit, lambda _: flask.request.method)
    app, routes = flask.Flask(__name__), []
    for n, prefix in enumerate(["/a", "/orgs/<org>"]):
        blueprint = flask.Blueprint(f"part{n}", __name__)
        for _ in range(pick([0, 1])):
            decorated(blueprint, declare(lambda *args: lambda part: stint.flask.rate_limit(*args)(part) and part))

        class Form(flask.views.MethodView):
            decorators = limits()

            def get(self, **_):
                return ""

            def post(self, **_):
                return ""

            get, post = decorated(get, limits()), decorated(post, limits())

        blueprint.add_url_rule("/form", view_func=Form.as_view("form"))
        blueprint.add_url_rule("/both", "both", decorated(lambda **_: "", limits()), methods=["GET", "POST"])
        app.register_blueprint(blueprint, url_prefix=prefix)
        for path in ("/form", "/both"):
            for methods in (["GET", "HEAD"], ["POST", "POST"]):
                routes.append([f"{method} {prefix.replace('<org>', str(at))}{path}" for at, method in enumerate(methods)])

    def middleware(inner, limited):
        return lambda environ, start: (limited if environ["REQUEST_METHOD"] == "POST" else inner)(environ, start)

    for is_conditional in some(pick, lambda: [pick([False, True])]):
        inner = app.wsgi_app
        for limited in declare(lambda client, rate: stint.wsgi.RateLimitMiddleware(inner, client, limits=rate)):
            app.wsgi_app = middleware(inner, limited) if is_conditional else limited
    yield lambda method, path: app.test_client().open(path, method=method), routes


@contextlib.contextmanager
def django_app(pick, declare):
    limits = decorator_source(pick, declare, stint.django.rate_limit, lambda args: args[0].method)

    def view():
        return decorated(lambda request, **_: http.HttpResponse(), limits())

    class Form(views.View):
        def get(self, request, **_):
            return http.HttpResponse()

        def post(self, request, **_):
            return http.HttpResponse()

    for name in ("get", "post", "dispatch"):
        decorated(Form, [method_decorator(limit, name=name) for limit in limits()])
    read, write = view(), view()
    inner = [urls.path("form", decorated(Form.as_view(), limits())), urls.re_path(r"^(?P<n>\d+)$", view())]
    patterns = [
        urls.path("orgs/<org>/", urls.include(inner)),
        urls.path("either", lambda request: (write if request.method == "POST" else read)(request)),
        *i18n_patterns(urls.path(translated("login"), view()), prefix_default_language=False),
    ]
    spellings = [
        ["/orgs/a/form", "/orgs/b/form"], ["/orgs/a/1", "/orgs/b/2"], ["/either"],
        ["/login-en/", "/de/login-de/", "/fr/login-fr/", "/es/login-es/"],
    ]
    with serving_django(patterns) as send:
        yield send, [[f"{method} {path}" for path in paths] for paths in spellings for method in ("GET", "POST")]


@contextlib.contextmanager
def rest_framework_app(pick, declare):
    limits = decorator_source(pick, declare, stint.django.rate_limit, lambda args: args[0].method)

    class Codes(viewsets.ViewSet):
        def list(self, request, **_):
            return response.Response()

        def create(self, request, **_):
            return response.Response()

        def retrieve(self, request, **_):
            return response.Response()

        @decorators.action(detail=False, methods=["post"])
        def send(self, request, **_):
            return response.Response()

    for name in ("list", "create", "retrieve", "send", "dispatch"):
        decorated(Codes, [method_decorator(limit, name=name) for limit in limits()])
    router = routers.DefaultRouter()
    router.register("codes", Codes, basename="codes")
    plain = decorators.api_view(["POST"])(decorated(lambda request, **_: response.Response(), limits()))
    patterns = [urls.path("api/", urls.include(router.urls)), *format_suffix_patterns([urls.path("x/", plain)])]
    with serving_django(patterns) as send:
        lines = ["GET /api/codes", "POST /api/codes", "GET /api/codes/7", "POST /api/codes/send", "POST /x"]
        yield send, [[line + "/", line + ".json"] for line in lines]


@contextlib.contextmanager
def ninja_app(pick, declare):
    def make():
        is_around_view = pick([False, True])
        return [ninja.decorators.decorate_view(limit) if is_around_view else limit for limit in declare(stint.django.rate_limit)]

    api, router = ninja.NinjaAPI(), ninja.Router()
    for register in (router.get, router.post, router.put):
        register("/{n}")(decorated(lambda request, n: {}, some(pick, make)))
    api.add_router("/codes", router)
    with serving_django([urls.path("api/", api.urls)]) as send:
        yield send, [[f"{method} /api/codes/1", f"{method} /api/codes/2"] for method in ("GET", "POST", "PUT")]


@contextlib.contextmanager
def fastapi_app(pick, declare):
    def for_posts(limit):
        async def dependency(request: fastapi.Request):
            return await limit(request, None) if request.method == "POST" else None

        return dependency

    def make():
        is_conditional = pick([False, False, True])
        return [for_posts(limit) if is_conditional else limit for limit in declare(stint.fastapi.rate_limit, is_async=True)]

    def limits():
        return [fastapi.Depends(limit) for limit in some(pick, make)]

    async def endpoint():
        return ""

    app, routes = fastapi.FastAPI(dependencies=limits()), []
    app.add_middleware(stint.fastapi.ResponseMiddleware)
    for options in some(pick, lambda: declare(lambda client, rate: {"client": client, "limits": rate}, is_async=True)):
        app.add_middleware(stint.asgi.RateLimitMiddleware, **options)
    for prefix in ("/a", "/orgs/{org}"):
        router = fastapi.APIRouter(dependencies=limits())
        for path, methods in [("/x", ["GET"]), ("/x", ["POST"]), ("/both", ["GET", "POST"])]:
            router.add_api_route(path, endpoint, methods=methods, dependencies=limits())
            routes += [[f"{method} {prefix.format(org=org)}{path}" for org in (1, 2)] for method in methods]
        app.include_router(router, prefix=prefix)
    for outer in some(pick, lambda: declare(lambda client, rate: {"client": client, "limits": rate}, is_async=True)):
        app = stint.asgi.RateLimitMiddleware(app, **outer)
    with fastapi.testclient.TestClient(app) as client:
        yield client.request, routes


GENERATORS = [flask_app, django_app, rest_framework_app, ninja_app, fastapi_app]
