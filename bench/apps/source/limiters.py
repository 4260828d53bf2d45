"""What the Python applications with a choice of limiters share. Package apps describes the choices."""

import os

import stint.limits  # noqa: F401
from api import NODES, TIMEOUT

LIMITER = os.environ["LIMITER"]
LIMIT = "1000000/1h"
USUAL_LIMIT = "1000000/hour"

_REDIS = f"redis://{os.environ['REDIS']}"

# The storage of Flask-Limiter or slowapi, if that is the limiter.
URI = {"redis": _REDIS, "defaults": _REDIS, "store": f"stint://{','.join(NODES)}?timeout={TIMEOUT}"}.get(LIMITER)
HAS_HEADERS = LIMITER != "defaults"  # by default, neither sets any
