"""`python -m tests.simulation.live [pytest's arguments]` runs tests on the simulation."""

import os
import sys

# Before the clocks are replaced, so that pytest reports real durations.
import pytest

from tests.simulation.installation import install
from tests.simulation.machine import system


def main():
    install()
    # Other plugins start processes, threads or servers.
    os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"
    plugins = ("pytest_asyncio.plugin", "pytest_timeout", "tests.simulation.live.plugin")
    status = pytest.main([*(f"-p{plugin}" for plugin in plugins), *sys.argv[1:]])
    sys.stdout.flush()
    system.real_exit(status)  # An ordinary exit would wait for the simulated threads.


main()
