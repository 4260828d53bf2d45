"""Nodes get a credential that a key function returns only as a hash."""

import asyncio
import base64
import hashlib
import json
import pathlib
import unittest
from collections.abc import AsyncIterator, Iterator
from typing import Any

import fastapi
import fastapi.security
import flask
import httpx
import stint
import stint.aio
import stint.asgi
import stint.fastapi
import stint.flask
import stint.wsgi
import werkzeug
from starlette.requests import Request
from support import PATIENCE, FakeNode, response

SECRET = "sk_live_0123456789"
HASHED = "key=sha256:" + hashlib.sha256(SECRET.encode()).hexdigest()[:16]
SHOWN = f"key={SECRET}"
EVERYWHERE = {"X-Api-Key": SECRET, "Authorization": f"Bearer {SECRET}", "Cookie": f"a=1; session={SECRET}", "X-User": SECRET}

# Each takes a request of Flask or Starlette.
FROM_CREDENTIALS: dict[str, Any] = {
    "a header": lambda request: request.headers.get("x-api-key"),
    "a token": lambda request: request.headers["Authorization"].split()[1],
    "a cookie": lambda request: request.cookies["session"],
    "a parameter": lambda request: (request.args if hasattr(request, "args") else request.query_params).get("api_key"),
}


class CredentialsTest(unittest.TestCase):
    def setUp(self) -> None:
        self.node = FakeNode(self, lambda _: response(b'{"decisions":[{"allowed":true,"via":"holder"}]}'))

    def caller(self) -> str:
        return str(self.node.checks.get_nowait()["key"].split("\x1f")[2])

    def in_wsgi(self, key: Any, headers: dict[str, str] = EVERYWHERE) -> str:
        client = stint.Client(self.node.address, timeout=PATIENCE)
        app: Any = stint.wsgi.RateLimitMiddleware(werkzeug.Response(), client, limits="5/1m", name="api", key=key)
        werkzeug.Client(app, use_cookies=False).get(f"/?api_key={SECRET}", headers=headers)
        return self.caller()

    def in_flask(self, key: Any) -> str:
        app = flask.Flask(__name__)
        client = stint.Client(self.node.address, timeout=PATIENCE)
        app.get("/")(stint.flask.rate_limit(client, "5/1m", name="api", key=key)(lambda: ""))
        app.test_client(use_cookies=False).get(f"/?api_key={SECRET}", headers=EVERYWHERE)
        return self.caller()

    def in_fastapi(self, key: Any, as_middleware: bool = False) -> str:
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
                await http.get(f"/?api_key={SECRET}", headers=EVERYWHERE)

        asyncio.run(send())
        return self.caller()

    def in_all(self, key: Any) -> list[str]:
        return [
            self.in_wsgi(lambda environ: key(werkzeug.Request(environ))),
            self.in_flask(key),
            self.in_fastapi(key),
            self.in_fastapi(lambda scope: key(Request(scope)), as_middleware=True),
        ]

    def test_a_credential_is_hashed(self) -> None:
        for name, key in FROM_CREDENTIALS.items():
            self.assertEqual(self.in_all(key), [HASHED] * 4, name)

    def test_a_user_gets_no_second_counter_by_sending_its_id_as_a_credential(self) -> None:
        self.assertEqual(self.in_all(lambda request: request.headers["X-User"]), [SHOWN] * 4)

    def test_the_global_request_of_flask(self) -> None:
        for name, key in FROM_CREDENTIALS.items():
            self.assertEqual(self.in_flask(lambda _, key=key: key(flask.request)), HASHED, name)
        self.assertEqual(self.in_flask(lambda _: flask.request.headers["X-User"]), SHOWN)

    def test_a_flask_view_gets_the_real_credentials(self) -> None:
        def remembering_key(_: object) -> str:
            flask.g.key = flask.request.headers["X-Api-Key"]
            return str(flask.g.key)

        app = flask.Flask(__name__)
        client = stint.Client(self.node.address, timeout=PATIENCE)
        limit = stint.flask.rate_limit(client, "5/1m", name="api", key=remembering_key)
        app.get("/")(limit(lambda: [flask.g.key, *flask.request.args.values(), type(flask.request.headers).__name__]))
        answer = app.test_client(use_cookies=False).get(f"/?api_key={SECRET}", headers=EVERYWHERE)
        self.assertEqual((answer.json, self.caller()), ([SECRET, SECRET, "EnvironHeaders"], HASHED))

    def test_the_state_of_an_asgi_request_keeps_the_real_credential(self) -> None:
        states = []

        def remembering_key(scope: dict[str, Any]) -> str:
            states.append(scope.setdefault("state", {}))
            states[-1]["key"] = Request(scope).headers["X-Api-Key"]
            return str(states[-1]["key"])

        self.assertEqual((self.in_fastapi(remembering_key, as_middleware=True), states[0]["key"]), (HASHED, SECRET))

    def test_the_parameters_of_a_fastapi_dependency(self) -> None:
        def by_header(x_api_key: str = fastapi.Header()) -> str:
            return x_api_key

        def by_scheme(key: str = fastapi.Depends(fastapi.security.APIKeyQuery(name="api_key"))) -> str:
            return key

        def by_user(x_user: str = fastapi.Header()) -> str:
            return x_user

        self.assertEqual([self.in_fastapi(key) for key in (by_header, by_scheme, by_user)], [HASHED, HASHED, SHOWN])

    def fastapi_forms_of(self, read: Any) -> list[Any]:
        def annotated(request: Request) -> Any:
            return read(request)

        async def awaitable(request: fastapi.requests.HTTPConnection) -> Any:
            return read(request)

        def nested(key: str = fastapi.Depends(annotated)) -> str:
            return key

        def with_others(request: Request, prefix: str = fastapi.Depends(lambda: "")) -> Any:
            return prefix.lower() + read(request)

        def generator(request: Request) -> Iterator[Any]:
            yield read(request)

        async def async_generator(request: Request) -> AsyncIterator[Any]:
            yield read(request)

        return [annotated, awaitable, nested, with_others, generator, async_generator]

    def test_a_fastapi_dependency_that_takes_the_request(self) -> None:
        for name, read in FROM_CREDENTIALS.items():
            for key in self.fastapi_forms_of(read):
                self.assertEqual(self.in_fastapi(key), HASHED, (name, key))

    def test_a_fastapi_dependency_that_reads_a_user_stays_plain(self) -> None:
        def from_state(request: Request) -> Any:
            request.scope.setdefault("state", {"user": SECRET})
            return request.state.user

        for read in (from_state, lambda request: request.headers["X-User"]):
            for key in self.fastapi_forms_of(read):
                self.assertEqual(self.in_fastapi(key), SHOWN, key)

    def test_a_limit_below_a_fastapi_key_counts_once(self) -> None:
        inner = stint.fastapi.rate_limit(stint.aio.Client("memory://"), "1/1h", name="inner")

        def key(request: Request, _: object = fastapi.Depends(inner)) -> str:
            return request.headers["X-Api-Key"]

        self.assertEqual(self.in_fastapi(key), HASHED)

    def test_basic_authentication(self) -> None:
        def basic(text: str) -> dict[str, str]:
            return {"Authorization": "Basic " + base64.b64encode(text.encode()).decode()}

        def user_of(environ: dict[str, Any]) -> str:
            return base64.b64decode(environ["HTTP_AUTHORIZATION"][6:]).decode().partition(":")[0]

        self.assertEqual(self.in_wsgi(user_of, basic(f"{SECRET}:")), HASHED)
        self.assertEqual(self.in_wsgi(user_of, basic("ann:password")), "key=ann")

    def test_all_known_headers(self) -> None:
        def caller_by(name: str) -> str:
            return self.in_wsgi(lambda environ: werkzeug.Request(environ).headers[name], {name: SECRET})

        for name in json.loads(pathlib.Path("callers.json").read_text())["credential_headers"].split():
            self.assertEqual([caller_by(name), caller_by(f"x-{name}"), caller_by(f"{name}-id")], [HASHED, HASHED, SHOWN], name)
