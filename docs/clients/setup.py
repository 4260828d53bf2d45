"""Installs stint.py as stint/__init__.py, so that the single file and the package have one source."""

from setuptools import setup
from setuptools.command.build_py import build_py


class BuildWithSingleFile(build_py):
    def find_package_modules(self, package, package_dir):
        return [(package, "__init__", "stint.py"), *super().find_package_modules(package, package_dir)]

    def run(self):
        if self.editable_mode:
            raise SystemExit("stint-limiter cannot be installed in editable mode: run pip install without -e")
        super().run()


setup(cmdclass={"build_py": BuildWithSingleFile})
