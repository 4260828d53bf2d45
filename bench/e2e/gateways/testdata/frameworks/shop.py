"""The shop in Flask, FastAPI and Django REST framework, with each framework's usual routing.

MIDDLEWARE is a JSON list, with the options of each layer of Stint's middleware.
"""

import json
import os

import stint.aio
import stint.asgi
import stint.wsgi

ROUTES = {"/login": "POST", "/login-help": "POST", "/exports": "POST", "/items.js": "GET", "/items": "GET", "/orders": "DELETE"}
NODES = os.environ["NODES"].split(",")
urlpatterns = []


def limited(app, middleware=stint.wsgi.RateLimitMiddleware, client=stint.Client):
    for options in json.loads(os.environ["MIDDLEWARE"]):
        app = middleware(app, client(NODES, timeout=10), **options)
    return app


def handler(path):
    return lambda: "handled " + path


def in_flask():
    from flask import Flask

    app = Flask(__name__)
    for path, method in ROUTES.items():
        app.add_url_rule(path, path, handler(path), methods=[method])
    return limited(app)


def in_fastapi():
    from fastapi import FastAPI

    app = FastAPI()
    for path, method in ROUTES.items():
        app.add_api_route(path, handler(path), methods=[method])
    return limited(app, stint.asgi.RateLimitMiddleware, stint.aio.Client)


def in_django():
    from django import urls
    from django.conf import settings
    from django.core.wsgi import get_wsgi_application

    settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], SECRET_KEY="test", REST_FRAMEWORK={
        "DEFAULT_AUTHENTICATION_CLASSES": [],
        "DEFAULT_RENDERER_CLASSES": ["rest_framework.renderers.JSONRenderer"],
        "UNAUTHENTICATED_USER": None,
    })
    app = get_wsgi_application()

    # These read the settings when they are imported.
    from rest_framework.decorators import api_view
    from rest_framework.response import Response
    from rest_framework.urlpatterns import format_suffix_patterns

    def route(path, method):
        media_type = "text/javascript" if path.endswith(".js") else None
        view = api_view([method])(lambda request, format=None: Response("handled " + path, content_type=media_type))
        return urls.path(path[1:], view)

    urlpatterns.extend(format_suffix_patterns([route(*entry) for entry in ROUTES.items()]))  # as DefaultRouter does
    return limited(app)
