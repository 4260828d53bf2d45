import time

from fastapi import FastAPI, Request, Response
from slowapi import Limiter
from storage import LIMIT, URI

app = FastAPI()


@app.get("/stats")
async def stats() -> dict[str, float]:
    return {"cpu_seconds": time.process_time()}


async def serve(request: Request) -> Response:
    return Response("hello")


if URI:
    limiter = app.state.limiter = Limiter(lambda request: request.headers["X-User-Id"], storage_uri=URI, headers_enabled=True)
app.get("/{_:path}")(limiter.limit(LIMIT)(serve) if URI else serve)
