"""The storage of Flask-Limiter and slowapi. Without one, the applications have no limiter."""

import os

import stint.limits  # noqa: F401
from api import NODES, TIMEOUT

LIMIT = "1000000/hour"
URI = ""
if NODES:
    URI = f"stint://{','.join(NODES)}?timeout={TIMEOUT}"
elif os.environ["REDIS"]:
    URI = f"redis://{os.environ['REDIS']}"
