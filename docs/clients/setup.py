# Generated from .ci/clients/python/setup.py.in by `.ci/clients/python/generate`. Do not edit.
"""Installs stint.py as stint/__init__.py, so that the single file and the package have one source."""

from setuptools import setup
from setuptools.command.build_py import build_py


class BuildWithSingleFile(build_py):
    def find_package_modules(self, package, package_dir):
        others = [module for module in super().find_package_modules(package, package_dir) if module[1] != "__init__"]
        return [(package, "__init__", "stint.py"), *others]


setup(license="Apache-2.0", cmdclass={"build_py": BuildWithSingleFile})
