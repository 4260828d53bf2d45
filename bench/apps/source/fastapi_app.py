"""The API in FastAPI. `app` has the ASGI middleware, and `with_dependency` the dependency."""

import asyncio

import stint.aio
from api import NODES, TIMEOUT, Plan
from fastapi import APIRouter, Depends, FastAPI, Request, Response
from fastapi.responses import StreamingResponse
from stint.asgi import RateLimitMiddleware
from stint.fastapi import ResponseMiddleware, rate_limit

routes = APIRouter()


@routes.get("/stats")
async def stats() -> dict[str, int]:
    return limiter.stats()._asdict() if NODES else {}


@routes.api_route("/{_:path}", methods=["GET", "POST"])
async def serve(request: Request) -> Response:
    plan = Plan(request.url.query, request.headers, await request.body())
    if plan.is_slow or plan.fails:
        await asyncio.to_thread(plan.think)
    if len(plan.parts) > 1:
        return StreamingResponse(plan.async_stream(), plan.status, plan.headers)
    return Response(plan.parts[0], plan.status, plan.headers)


async def read_body(request: Request) -> None:
    """FastAPI does this before it runs the dependencies of a route that has parameters in the body."""
    await request.body()


app, with_dependency = FastAPI(), FastAPI()
dependencies = [Depends(read_body)]
if NODES:
    limiter = stint.aio.Client(NODES, timeout=TIMEOUT)
    app.add_middleware(RateLimitMiddleware, client=limiter)
    with_dependency.add_middleware(ResponseMiddleware)
    dependencies.append(Depends(rate_limit(limiter)))
app.include_router(routes)
with_dependency.include_router(routes, dependencies=dependencies)
