"""The oracle's WSGI and ASGI applications. applications_test.go describes their headers."""

import json
import socketserver
import sys
from wsgiref.simple_server import WSGIServer, make_server

import stint
import stint.aio
import stint.asgi
import stint.wsgi
import uvicorn

limited = {}  # the middleware of each X-Test-Setup


def arguments(options, session):
    if options["limits"]:
        return {"limits": options["limits"]}
    return {"attributes": session if options["callback"] else None}


def wsgi_api(environ, start_response):
    environ["wsgi.input"].read(int(environ.get("CONTENT_LENGTH") or 0))
    headers = [("X-Cost", environ["HTTP_X_TEST_COST"]), ("X-Test-Would-Deny", environ.get("HTTP_STINT_WOULD_DENY", ""))]
    start_response(environ["HTTP_X_TEST_STATUS"] + " Status", [*headers, ("Content-Length", "5")])
    return [b"hello"]


def wsgi_session(environ):
    return json.loads(environ["HTTP_X_TEST_SESSION"])


def wsgi(environ, start_response):
    if "HTTP_CONTENT_TYPE" not in environ and not environ.get("CONTENT_LENGTH"):
        del environ["CONTENT_TYPE"]  # wsgiref invents one
    setup = environ["HTTP_X_TEST_SETUP"]
    if setup not in limited:
        options = json.loads(setup)
        client = stint.Client([options["node"]], timeout=10)
        limited[setup] = stint.wsgi.RateLimitMiddleware(wsgi_api, client, **arguments(options, wsgi_session))
    return limited[setup](environ, start_response)


def header(scope, name):
    return dict(scope["headers"]).get(name, b"")


async def asgi_api(scope, receive, send):
    while (await receive()).get("more_body"):
        pass
    headers = [(b"x-cost", header(scope, b"x-test-cost")), (b"x-test-would-deny", header(scope, b"stint-would-deny"))]
    await send({"type": "http.response.start", "status": int(header(scope, b"x-test-status")), "headers": headers})
    await send({"type": "http.response.body", "body": b"hello"})


def asgi_session(scope):
    return json.loads(header(scope, b"x-test-session"))


async def asgi(scope, receive, send):
    setup = header(scope, b"x-test-setup")
    if setup not in limited:
        options = json.loads(setup)
        client = stint.aio.Client([options["node"]], timeout=10)
        limited[setup] = stint.asgi.RateLimitMiddleware(asgi_api, client, **arguments(options, asgi_session))
    await limited[setup](scope, receive, send)


class ThreadingServer(socketserver.ThreadingMixIn, WSGIServer):
    daemon_threads = True
    request_queue_size = 128


interface, port = sys.argv[1], int(sys.argv[2])
if interface == "wsgi":
    make_server("127.0.0.1", port, wsgi, ThreadingServer).serve_forever()
else:
    uvicorn.run(asgi, port=port, lifespan="off", proxy_headers=False, access_log=False)
