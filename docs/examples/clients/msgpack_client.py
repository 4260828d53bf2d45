import hashlib
import logging
import math
import os

import msgpack
import urllib3

URL = "http://127.0.0.1:7070/v1/check"
FAIL_OPEN = True
HEADERS = {"Content-Type": "application/msgpack", "Authorization": "Bearer " + os.getenv("STINT_TOKEN", "")}
http = urllib3.PoolManager(headers=HEADERS, timeout=1, retries=False)

def retry_after(key: str, limit: str) -> int:
    if key and len(key.encode()) > 512:  # Stint refuses it
        key = hashlib.sha256(key.encode()).hexdigest()
    body = msgpack.packb({"checks": [{"key": key or "anonymous", "limits": [limit]}], "timeout_ms": 900})
    try:
        response = http.request("POST", URL, body=body)
        if response.status != 200:
            raise ValueError(f"{response.status} {response.data!r}")
        decision = msgpack.unpackb(response.data)["decisions"][0]
        if decision["via"] == "unavailable":
            raise ValueError("no node could decide")
    except (urllib3.exceptions.HTTPError, ValueError) as error:
        logging.warning("stint: %s", error)
        return 0 if FAIL_OPEN else 1
    return 0 if decision["allowed"] else max(1, math.ceil(decision["retry_ms"] / 1000))
