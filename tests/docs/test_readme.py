"""The blocks on the README's first screen work as pasted after `make up`, on other ports."""

import os
import re
import shlex
import subprocess
import sys

import pytest

from admin.stack import gateway, router
from admin.stack.ports import free_ports
from admin.stack.supervisor import Part, Supervisor
from tests.docs.test_references import ROOT
from tests.docs.test_tutorial import Terminal

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]


def test_the_first_screen(tmp_path):
    screen = (ROOT / "README.md").read_text().partition("## Features")[0]
    first_message, in_spark, submit, edge = re.findall(r"```(?:sh|python)\n(.*?)```", screen, re.DOTALL)
    for name in ("routing", "spark-defaults.conf"):
        (tmp_path / name).symlink_to(ROOT / name)
    (tmp_path / ".venv").symlink_to(sys.prefix)
    recipe = ["make", "--dry-run", "--no-print-directory", "up"]
    up = subprocess.check_output(recipe, cwd=ROOT, text=True).splitlines()[-1]
    terminal = Terminal(tmp_path)
    terminal.environment = os.environ | {"SPARK_LOCAL_IP": "127.0.0.1"}  # without the virtual environment
    with terminal.broker(up), Supervisor(tmp_path / "logs") as supervisor:
        assert terminal.run(["bash", "-ec"], first_message) == "city/oslo -3\n"
        terminal.run([".venv/bin/python", "-c"], in_spark)
        assert (
            terminal.run(["bash", "-ec"], "mosquitto_sub -p 1883 -t 'frost/#' -v -C 1") == "frost/oslo -3\n"
        )
        script = f"cd {shlex.quote(str(tmp_path))}\n{terminal.on_our_ports(submit)}"
        supervisor.start(Part("standby", ["bash", "-ec", script], ("ROUTER STANDBY",), terminal.environment))
        supervisor.wait_for("standby", "ROUTER STANDBY", router.SECONDS_TO_START)
        [port] = free_ports(1)
        *preparation, start = terminal.on_our_ports(edge).replace("=1885", f"={port}").splitlines()
        script = "\n".join([f"cd {shlex.quote(str(tmp_path))}", *preparation, f"exec {start}"])
        supervisor.start(Part("edge", ["bash", "-ec", script], (gateway.ROUTED,), terminal.environment))
        supervisor.wait_for("edge", gateway.ROUTED, router.SECONDS_TO_START)
        assert terminal.run(["bash", "-ec"], f"mosquitto_sub -p {port} -t frost/oslo -C 1") == "-3\n"
