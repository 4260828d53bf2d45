# Generated from .ci/clients/python/__init__.py.in by `.ci/clients/python/generate`. Do not edit.
"""Stands in for stint.py in an editable install. A regular install has stint.py itself in its place."""

import pathlib

_source = pathlib.Path(__file__).resolve().parent.parent / "stint.py"
exec(compile(_source.read_bytes(), _source, "exec"))
