"""Resolves the test's names from files: one has a name's addresses, and another the seconds that a lookup takes."""

import pathlib
import socket
import time


def getaddrinfo(host, *args, original=socket.getaddrinfo, **kwargs):
    if not str(host).endswith(".pods.test"):
        return original(host, *args, **kwargs)
    delay = pathlib.Path(f"{host}.delay")
    time.sleep(float(delay.read_text()) if delay.exists() else 0)
    return [entry for ip in pathlib.Path(host).read_text().split() for entry in original(ip, *args, **kwargs)]


def install():
    socket.getaddrinfo = getaddrinfo
