"""Seeds run in another interpreter, because the simulation replaces its threads, clocks and sockets."""

import json
import subprocess
import sys

import pytest


@pytest.fixture(scope="session")
def simulate(pytestconfig):
    """A function that runs a seed, perhaps with a planted fault. It returns `seed.Result` as a dict, with `failure`."""
    command = [sys.executable, "-m", "tests.simulation", "--serve"]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, cwd=pytestconfig.rootpath, text=True, **pipes) as server:

        def run(seed, planted=""):
            server.stdin.write(f"{seed} {planted}\n")
            server.stdin.flush()
            # A test that has timed out leaves its answer behind.
            while (answer := json.loads(server.stdout.readline()))["seed"] != seed:
                pass
            return answer

        yield run
