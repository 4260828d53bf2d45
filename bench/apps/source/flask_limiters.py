import time

import flask
import stint
from api import NODES, TIMEOUT
from flask_limiter import Limiter
from limiters import HAS_HEADERS, LIMIT, LIMITER, URI, USUAL_LIMIT
from stint.flask import rate_limit
from stint.wsgi import RateLimitMiddleware

app = flask.Flask(__name__)


@app.get("/stats")
def stats() -> dict[str, float]:
    return {"cpu_seconds": time.process_time()}


def user_of(request: flask.Request) -> str:
    return request.headers["X-User-Id"]


def serve() -> str:
    return "hello"


view = serve
if URI:
    limiter = Limiter(lambda: user_of(flask.request), app=app, storage_uri=URI, headers_enabled=HAS_HEADERS)
    view = limiter.limit(USUAL_LIMIT)(serve)
elif LIMITER == "code":
    view = rate_limit(stint.Client(NODES, timeout=TIMEOUT), LIMIT, name="plain", key=user_of)(serve)
elif LIMITER == "policy":
    app.wsgi_app = RateLimitMiddleware(app.wsgi_app, stint.Client(NODES, timeout=TIMEOUT))  # type: ignore[method-assign]
app.get("/plain")(view)
