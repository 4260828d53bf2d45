"""Serves LiteLLM's translations of Anthropic's API. Usage: gateway.py PORT API_URL"""

import json
import sys

import litellm
from aiohttp import web

ROUTES = {
    "/v1/chat/completions": litellm.acompletion,
    "/v1/messages": litellm.anthropic.messages.acreate,
    "/v1/responses": litellm.aresponses,
}


def as_json(value):
    return json.dumps(value) if isinstance(value, dict) else value.model_dump_json(exclude_none=True)


async def handle(request):
    fields = await request.json()
    result = await ROUTES[request.path](
        model="anthropic/claude-sonnet-4-5",
        api_base=sys.argv[2],
        api_key="none",
        extra_headers={"X-Caller": request.headers["X-Caller"]},
        **fields,
    )
    if not fields.get("stream"):
        return web.json_response(text=as_json(result))
    response = web.StreamResponse(headers={"Content-Type": "text/event-stream"})
    await response.prepare(request)
    async for event in result:
        await response.write(event if isinstance(event, bytes) else f"data: {as_json(event)}\n\n".encode())
    return response


app = web.Application()
app.add_routes([web.post(path, handle) for path in ROUTES])
web.run_app(app, host="127.0.0.1", port=int(sys.argv[1]))
