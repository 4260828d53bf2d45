"""Applications that allow each caller four requests, wherever its key is. Each responds with the calls of its key function."""

import json
import os
from urllib.parse import parse_qsl

import stint
import stint.aio

NODE = os.environ["NODE_ADDRESS"]
calls = 0


def key_of(headers, query, body, session):
    global calls
    calls += 1
    api_key = headers.get("X-Api-Key") or query.get("api_key") or body.get("api_key")
    return headers.get("X-User") or api_key or headers.get("Authorization", "").removeprefix("Bearer ") or session


def key_in_flask(request):
    body = request.json if request.is_json else request.form
    return key_of(request.headers, request.args, body, request.cookies.get("sessionid"))


async def body_in_fastapi(request):
    if request.headers.get("Content-Type") == "application/json":
        return await request.json()
    return dict(parse_qsl((await request.body()).decode()))  # request.form needs another package


def flask_app():
    import flask
    from stint.flask import rate_limit

    app = flask.Flask(__name__)
    app.post("/")(rate_limit(stint.Client(NODE, timeout=30), "4/1h", name="flask", key=key_in_flask)(lambda: str(calls)))
    return app


def flask_limiter_app():
    import flask
    import flask_limiter
    import stint.limits  # noqa: F401 (it registers the scheme)

    app = flask.Flask(__name__)
    limiter = flask_limiter.Limiter(
        lambda: key_in_flask(flask.request), app=app, storage_uri=f"stint://{NODE}?timeout=30", headers_enabled=True
    )
    app.post("/")(limiter.limit("4/hour")(lambda: str(calls)))
    return app


def django_app():
    from django.conf import settings
    from django.core.wsgi import get_wsgi_application
    from django.http import HttpResponse
    from django.urls import path
    from stint.django import rate_limit

    def key(request):
        body = json.loads(request.body) if request.content_type == "application/json" else request.POST
        return key_of(request.headers, request.GET, body, request.session.session_key)

    limit = rate_limit(stint.Client(NODE, timeout=30), "4/1h", name="django", key=key)
    settings.configure(
        ROOT_URLCONF=(path("", limit(lambda request: HttpResponse(str(calls)))),), ALLOWED_HOSTS=["*"], SECRET_KEY="signs",
        MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
        SESSION_ENGINE="django.contrib.sessions.backends.cache",
    )
    return get_wsgi_application()


def fastapi_app():
    from fastapi import Depends, FastAPI, Request
    from stint.fastapi import ResponseMiddleware, rate_limit

    async def key(request: Request):
        return key_of(request.headers, request.query_params, await body_in_fastapi(request), request.cookies.get("sessionid"))

    app = FastAPI()
    app.add_middleware(ResponseMiddleware)
    limit = rate_limit(stint.aio.Client(NODE, timeout=30), "4/1h", name="fastapi", key=key)
    app.post("/", dependencies=[Depends(limit)])(lambda: calls)
    return app


def slowapi_app():
    import slowapi
    import slowapi.errors
    import stint.limits  # noqa: F401 (it registers the scheme)
    from fastapi import Depends, FastAPI, Request, Response

    async def parse(request: Request):
        request.state.body = await body_in_fastapi(request)

    def key(request):
        return key_of(request.headers, request.query_params, request.state.body, request.cookies.get("sessionid"))

    app = FastAPI(exception_handlers={slowapi.errors.RateLimitExceeded: slowapi._rate_limit_exceeded_handler})
    app.state.limiter = slowapi.Limiter(key, storage_uri=f"stint://{NODE}?timeout=30", headers_enabled=True, key_style="endpoint")

    @app.post("/", dependencies=[Depends(parse)])
    @app.state.limiter.limit("4/hour")
    async def index(request: Request, response: Response):
        return calls

    return app
