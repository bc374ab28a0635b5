"""The previous release, unpacked from git history and run with this environment's dependencies."""

import json
import os
import shutil
import subprocess
import sys
from contextlib import contextmanager

import pytest

from admin.stack.gateway import ROUTED, SECONDS_TO_START, MqttAddress
from admin.stack.ports import LOOPBACK, free_ports
from admin.stack.supervisor import Part, Supervisor
from admin.stack.wheel import SOURCE

COMMIT = "9f661f1"

_STACK = """
import json, pathlib, sys
from admin.stack import embedded
options = embedded.StackOptions(pathlib.Path(sys.argv[1]), gateways=1, gateway_settings=json.loads(sys.argv[2]))
with embedded.embedded_stack(options) as stack:
    print(json.dumps([embedded.__file__, stack.mqtt[0].port, stack.store]), flush=True)
    sys.stdin.read()
"""


class Release:
    """Skips the test if the commit is not available."""

    def __init__(self, folder, settings):
        git = ["git", "-C", SOURCE]
        if not shutil.which("git") or subprocess.run([*git, "cat-file", "-e", COMMIT]).returncode:
            pytest.skip(f"Commit {COMMIT} is not available: use a git clone with its full history")
        folder.mkdir()
        archive = subprocess.check_output([*git, "archive", COMMIT])
        subprocess.run([shutil.which("tar"), "-x", "-C", folder], input=archive, check=True)
        self._folder = folder
        self._settings = settings
        self._imports = {"PYTHONPATH": str(folder), "PYTHONSAFEPATH": "1", "PYTHONUNBUFFERED": "1"}

    @contextmanager
    def stack(self, data):
        """Run its embedded stack; yields the address of `gw1` and the store's URL."""
        with subprocess.Popen(
            [sys.executable, "-c", _STACK, data, json.dumps(self._settings)],
            cwd=self._folder,
            env=os.environ | self._imports,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        ) as process:
            line = process.stdout.readline()
            assert line, f"The previous release did not start: see {data}/logs"
            module, port, store = json.loads(line)
            assert module.startswith(str(self._folder))
            yield MqttAddress("gw1", LOOPBACK, port), store
        assert process.returncode == 0

    @contextmanager
    def gateway(self, node, stack):
        """Add one of its gateways to a stack."""
        [port] = free_ports(1)
        options = ["--node", node, "--kafka", stack.kafka, "--listen", f"{LOOPBACK}:{port}"]
        environment = self._imports | self._settings | {"SLUICEMQ_PERSISTENCE_STORE": stack.store}
        with Supervisor(stack.supervisor.logs) as supervisor:
            supervisor.start(
                Part(node, [sys.executable, "-m", "admin", "gateway", *options], [ROUTED], environment)
            )
            supervisor.wait_for(node, ROUTED, SECONDS_TO_START)
            yield MqttAddress(node, LOOPBACK, port)
            assert supervisor.restarts(node) == 0
