"""The examples of docs/clients.md and docs/troubleshooting.md work as printed, on the shared stack's ports."""

import asyncio
import os
import re
import shutil
import sys
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import pytest

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600), pytest.mark.only_real("other programs")]

DOCS = Path(__file__).parents[2] / "docs"


def blocks(page, language):
    return "".join(re.findall(rf"```{language}\n(.*?)```", (DOCS / page).read_text(), re.DOTALL))


@asynccontextmanager
async def running(*command, **options):
    environment = os.environ | {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    process = await asyncio.create_subprocess_exec(
        *command, env=environment, stdout=asyncio.subprocess.PIPE, **options
    )
    try:
        yield process
    finally:
        with suppress(ProcessLookupError):
            process.kill()
        await process.communicate()


@pytest.mark.skipif(not shutil.which("mosquitto_pub"), reason="needs Mosquitto's clients")
async def test_the_example_device_reconnects_and_gets_what_it_missed(stack, connect):
    first, second = stack.mqtt[:2]
    device = sys.executable, "-c", blocks("clients.md", "python").replace("1883", str(first.port))
    watcher = await connect(second)
    await watcher.subscribe("status/pump-7", qos=1)

    async def next_status():
        [message] = await watcher.take(1)
        return message.payload

    async def send_command():
        async with running(
            "sh", "-ec", blocks("clients.md", "sh").replace("1884", str(second.port))
        ) as shell:
            assert await shell.wait() == 0

    async with running(*device):
        assert await next_status() == b"online"
    assert await next_status() == b"offline"
    await send_command()
    async with running(*device) as process:
        assert await process.stdout.readline() == b"command: start\n"
        assert await next_status() == b"online"
        await connect(second, client_id="pump-7")  # takes the client id, and ends the session
        while await next_status() != b"online":
            pass
        await send_command()
        assert await process.stdout.readline() == b"command: start\n"


@pytest.mark.long
async def test_the_troubleshooting_commands_run(stack, administration):
    script = blocks("troubleshooting.md", "sh").replace("127.0.0.1:9092", stack.kafka)
    script = script.replace("$PWD/data", str(stack.data))
    assert administration.database in script
    # Other tests can leave a warning on the shared stack, for which these exit with 1.
    script = re.sub(
        r"(?m)^sluicemq (status --once|topics check|explain .*)", r"\g<0> 2>&1 || test $? = 1", script
    )
    async with running("bash", "-ec", script) as shell:
        output = (await shell.stdout.read()).decode()
        assert await shell.wait() == 0, output
    assert "No: no client has a session with the id 'valve-7'" in output
    assert "gw2" in output
    assert "The cluster meets SluiceMQ's requirements." in output
    assert "Traceback" not in output
