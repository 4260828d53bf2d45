"""Runs a job in simulated time. Each of its commands goes to the standard output, and gets the next line of the input."""

import os
import runpy
import subprocess
import sys
from unittest import mock


def run(command: list[str], **_: object) -> subprocess.CompletedProcess[str]:
    print(*command, flush=True)
    return subprocess.CompletedProcess(command, 0, input())


del sys.argv[0]
with mock.patch("subprocess.run", run), mock.patch("time.time", lambda: float(os.environ["NOW"])):
    runpy.run_path(sys.argv[0], run_name="__main__")
