"""The API in Django with the middleware class. `wsgi` and `asgi` are its applications."""

from typing import Any

import stint
from api import NODES, TIMEOUT, Plan
from django.conf import settings
from django.core.asgi import get_asgi_application
from django.core.handlers.asgi import ASGIRequest
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse, JsonResponse, StreamingHttpResponse
from django.urls import path, re_path


def stats(_: HttpRequest) -> JsonResponse:
    return JsonResponse(limiter.stats()._asdict() if NODES else {})


def serve(request: HttpRequest) -> Any:
    plan = Plan(request.META["QUERY_STRING"], request.headers, request.body)
    plan.think()
    if len(plan.parts) == 1:
        return HttpResponse(plan.parts[0], status=plan.status, headers=plan.headers)
    parts = plan.async_stream() if isinstance(request, ASGIRequest) else plan.stream()
    return StreamingHttpResponse(parts, status=plan.status, headers=plan.headers)


settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], SECRET_KEY="unused", DATA_UPLOAD_MAX_MEMORY_SIZE=None)
if NODES:
    limiter = stint.Client(NODES, timeout=TIMEOUT)
    settings.MIDDLEWARE = ["stint.django.RateLimitMiddleware"]
    settings.STINT = {"CLIENT": limiter}
urlpatterns = [path("stats", stats), re_path("", serve)]
wsgi = get_wsgi_application()
asgi = get_asgi_application()
