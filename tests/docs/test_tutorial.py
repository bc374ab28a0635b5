"""The commands of docs/getting-started.md work as printed, on other ports."""

import json
import os
import re
import shutil
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import httpx
import pytest

from admin.stack import gateway, sink, valkey
from admin.stack.ports import free_ports
from admin.stack.supervisor import Part, Supervisor
from tests.secured_kafka import secured_kafka

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

PAGE = (Path(__file__).parents[2] / "docs" / "getting-started.md").read_text()
PASSWORD = "a-long-password"
INTERACTIVE = ("python3.15 -m venv", "source ", "pip install", "sluicemq up", "sluicemq trace")
"""Installing has its own tests, and the last two run until Ctrl-C."""


def blocks(section, language):
    text = PAGE.partition(f"## {section}\n")[2].partition("\n## ")[0]
    found = re.findall(rf"```{language}\n(.*?)```", text, re.DOTALL)
    assert found, section
    return "".join(found)


class Terminal:
    """A shell in the tutorial's folder, with the virtual environment active."""

    def __init__(self, folder):
        self.folder = folder
        self.ports = {"9092": free_ports(1)[0]}
        self.environment = os.environ | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}

    def on_our_ports(self, text):
        return re.sub(r"\b(1883|1884|9092)\b", lambda port: str(self.ports[port[1]]), text)

    def run(self, program, script):
        done = subprocess.run(
            [*program, self.on_our_ports(script)],
            cwd=self.folder,
            env=self.environment,
            input=f"{PASSWORD}\n",
            capture_output=True,
            text=True,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def follow(self, section):
        """Run a section's commands, and check that they print what their comments say."""
        lines = [line for line in blocks(section, "sh").splitlines() if not line.startswith(INTERACTIVE)]
        # There is no terminal to prompt on.
        script = re.sub(r"(users|credentials) add", r"\g<0> --password-stdin", "\n".join(lines))
        output = self.run(["bash", "-ec"], script)
        for promised in re.findall(r"# prints: (.*)", "\n".join(lines)):
            assert promised in output.splitlines()
        return output

    @contextmanager
    def broker(self, command):
        line = f"exec env {self.on_our_ports(command)} --port 0"
        with subprocess.Popen(
            ["/bin/sh", "-c", line], cwd=self.folder, env=self.environment, stdout=subprocess.PIPE, text=True
        ) as up:
            try:
                stack = json.loads(up.stdout.readline().removeprefix("READY "))
                self.ports |= {"1883": stack["mqtt"][0]["port"], "1884": stack["mqtt"][1]["port"]}
                yield stack
            finally:
                up.terminate()


def test_the_tutorial(tmp_path):
    terminal = Terminal(tmp_path)
    with terminal.broker(blocks("Start a broker", "sh").splitlines()[-1]) as stack:
        terminal.follow("Send a message")
        terminal.follow("Resume a session")
        assert "gw2" in terminal.follow("Open the console")
        with httpx.Client(transport=httpx.HTTPTransport(retries=8), timeout=120, trust_env=False) as browser:
            login = {"name": "ann", "password": PASSWORD}
            assert browser.post(f"{stack['admin']}/api/v1/session", json=login).status_code == 200
        shown = terminal.run([sys.executable, "-c"], blocks("Use it from Spark", "python"))
        assert re.search(r"\| *oslo\| *-3\|", shown)
        assert re.search(r"\| *pump\|commands/pump\|", shown)
        terminal.follow("Use it from Spark")
        terminal.environment["SLUICEMQ_DATABASE"] = f"sqlite:///{tmp_path}/data/identity.db"
        terminal.follow("Require a password")

    with terminal.broker(re.search(r"`(SLUICEMQ_AUTH_PROVIDERS=.*?)`", PAGE)[1]):
        publish = "mosquitto_pub -p 1883 -t city/oslo -m -4 -q 1"
        terminal.run(["bash", "-ec"], f"{publish} -u weather -P {PASSWORD}; ! {publish}")


def test_a_trial_and_then_production_on_your_own_kafka(tmp_path):
    terminal, (port, store_port) = Terminal(tmp_path), free_ports(2)
    store = valkey.ValkeyServer(tmp_path / "valkey", store_port)
    commands = blocks("Use your own Kafka", "sh").replace("redis://redis:6379", store.url)
    trial, export, create, *services = commands.splitlines()
    with secured_kafka(tmp_path / "kafka") as cluster, Supervisor(tmp_path / "logs") as supervisor:
        shutil.copy(cluster.restricted("tbmq").config_file, tmp_path / "client.properties")
        with terminal.broker(trial):
            terminal.follow("Resume a session")

        supervisor.start(store.prepare())
        supervisor.wait_for("valkey", valkey.STARTED, valkey.SECONDS_TO_START)
        terminal.run(["bash", "-ec"], f"{export}; {create}")
        environment = terminal.environment | {"LISTENER_TCP_BIND_PORT": str(port)}
        for name, command in zip(("router", "sink", "gateway"), services, strict=True):
            line = ["bash", "-ec", f"cd '{tmp_path}'; {export}; exec {command}"]
            supervisor.start(Part(name, line, (sink.STARTED, gateway.ROUTED), environment))
        supervisor.wait_for("gateway", gateway.ROUTED, 300)
        supervisor.wait_for("sink", sink.STARTED, 300)
        terminal.ports |= {"1883": port, "1884": port}
        terminal.follow("Send a message")
        terminal.follow("Resume a session")
