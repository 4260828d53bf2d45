import time

import flask
from flask_limiter import Limiter
from storage import LIMIT, URI

app = flask.Flask(__name__)


@app.get("/stats")
def stats() -> dict[str, float]:
    return {"cpu_seconds": time.process_time()}


def serve(_: str) -> str:
    return "hello"


if URI:
    limiter = Limiter(lambda: flask.request.headers["X-User-Id"], app=app, storage_uri=URI, headers_enabled=True)
app.get("/<path:_>")(limiter.limit(LIMIT)(serve) if URI else serve)
