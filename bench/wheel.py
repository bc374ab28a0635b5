"""Keeps the benchmarks out of the wheel, except for the modules that the notebooks use."""

from typing import Any

from setuptools.command.build_py import build_py

SHIPPED = {
    "bench": {"__init__", "devices", "processes", "statistics"},
    "bench.load": {"__init__", "client", "ingest", "latency", "packets", "process", "recording"},
}


class BuildWithoutBenchmarks(build_py):  # type: ignore[misc, unused-ignore]
    """The `build_py` command of setup.cfg. Source and editable installations keep all of `bench`."""

    def build_module(self, module: str, module_file: str, package: str) -> Any:
        """Copy a module into the build, if it is shipped."""
        if package.partition(".")[0] != "bench" or module in SHIPPED.get(package, ()):
            return super().build_module(module, module_file, package)
        return None
