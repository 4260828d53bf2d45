"""The logger of the whole package."""

import logging

_log = logging.getLogger("stint")
