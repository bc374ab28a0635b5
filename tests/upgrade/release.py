"""An earlier release, unpacked from git history and run with this environment's dependencies."""

import json
import os
import shutil
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import dataclass, replace

import pytest

from admin.stack.gateway import ROUTED, SECONDS_TO_START, MqttAddress
from admin.stack.ports import LOOPBACK, free_ports
from admin.stack.supervisor import Part, Supervisor
from admin.stack.wheel import SOURCE

FIRST, SECOND, THIRD, FOURTH, FIFTH = "9f661f1", "96e907ea", "39f0ace3", "00262d46", "61346aa5"
LATEST = "5157155f"
"""Release 0.5.0. CI and the test hosts upgrade from it; the upgrades from older releases are in the long suite."""

_STACK = """
import json, pathlib, sys
from admin.stack import embedded
with embedded.embedded_stack(embedded.StackOptions(pathlib.Path(sys.argv[1]), **json.loads(sys.argv[2]))) as stack:
    print(json.dumps([embedded.__file__, [one.port for one in stack.mqtt], stack.kafka, stack.store]), flush=True)
    for line in sys.stdin:
        restarts = stack.restarts(line.strip())
        stack.supervisor.stop_part(line.strip())
        print(restarts, flush=True)
"""


@dataclass
class OldStack:
    process: subprocess.Popen
    mqtt: list[MqttAddress]
    kafka: str
    store: str

    def stop_part(self, name):
        """Send it SIGTERM, and wait until it has exited. It must not have crashed before."""
        print(name, file=self.process.stdin, flush=True)
        assert self.process.stdout.readline() == "0\n"


class Release:
    """Skips the test if the commit is not available."""

    def __init__(self, commit, folder, settings):
        git = ["git", "-C", SOURCE]
        if not shutil.which("git") or subprocess.run([*git, "cat-file", "-e", commit]).returncode:
            pytest.skip(f"Commit {commit} is not available: use a git clone with its full history")
        folder.mkdir()
        archive = subprocess.check_output([*git, "archive", commit])
        subprocess.run([shutil.which("tar"), "-x", "-C", folder], input=archive, check=True)
        self._folder = folder
        self._settings = settings
        self._imports = {"PYTHONPATH": str(folder), "PYTHONSAFEPATH": "1", "PYTHONUNBUFFERED": "1"}

    @contextmanager
    def stack(self, data, **options):
        """Run its embedded stack."""
        options = {"gateways": 1, "gateway_settings": self._settings} | options
        with subprocess.Popen(
            [sys.executable, "-c", _STACK, data, json.dumps(options)],
            cwd=self._folder,
            env=os.environ | self._imports,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        ) as process:
            line = process.stdout.readline()
            assert line, f"The earlier release did not start: see {data}/logs"
            module, ports, kafka, store = json.loads(line)
            assert module.startswith(str(self._folder))
            mqtt = [MqttAddress(f"gw{number}", LOOPBACK, port) for number, port in enumerate(ports, 1)]
            yield OldStack(process, mqtt, kafka, store)
        assert process.returncode == 0

    def part(self, part):
        """The same process, from this release."""
        return replace(part, environment={**part.environment, **self._imports})

    def command(self, *arguments):
        """Run its `sluicemq`."""
        command = [sys.executable, "-m", "admin", *arguments]
        subprocess.run(command, cwd=self._folder, env=os.environ | self._imports, check=True)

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
