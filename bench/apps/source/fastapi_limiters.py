import time

import stint.aio
from api import NODES, TIMEOUT
from fastapi import Depends, FastAPI, Request, Response
from limiters import HAS_HEADERS, LIMIT, LIMITER, URI, USUAL_LIMIT
from slowapi import Limiter
from stint.asgi import RateLimitMiddleware
from stint.fastapi import ResponseMiddleware, rate_limit

app = FastAPI()


@app.get("/stats")
async def stats() -> dict[str, float]:
    return {"cpu_seconds": time.process_time()}


async def serve(request: Request) -> Response:
    return Response("hello")


endpoint = serve
dependencies = []
if URI:
    limiter = Limiter(lambda request: request.headers["X-User-Id"], storage_uri=URI, headers_enabled=HAS_HEADERS)
    app.state.limiter = limiter
    endpoint = limiter.limit(USUAL_LIMIT)(serve)
elif LIMITER == "code":
    client = stint.aio.Client(NODES, timeout=TIMEOUT)
    app.add_middleware(ResponseMiddleware)
    dependencies.append(Depends(rate_limit(client, LIMIT, name="plain", key=lambda request: request.headers["X-User-Id"])))
elif LIMITER == "policy":
    app.add_middleware(RateLimitMiddleware, client=stint.aio.Client(NODES, timeout=TIMEOUT))
app.get("/plain", dependencies=dependencies)(endpoint)
