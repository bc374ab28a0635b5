"""Runs `sluicemq` commands as an operator would, without blocking the clients."""

import asyncio
import os
import sys
from asyncio.subprocess import PIPE, STDOUT

from admin.errors import AdminError
from tests.chaos.timeline import Timeline


class CommandError(AdminError):
    """A command's exit status was not 0."""


async def sluicemq(timeline: Timeline, kafka: str, *arguments: str) -> None:
    """Run a command against an embedded Kafka, and write its output to the timeline. Cancelling kills it."""
    name = f"sluicemq {' '.join(arguments)}"
    timeline.record(name)
    # Inherited settings, such as a database or a store, belong to another cluster.
    environment = {key: value for key, value in os.environ.items() if not key.startswith("SLUICEMQ_")}
    command = sys.executable, "-m", "sluicemq", *arguments, "--kafka", kafka
    process = await asyncio.create_subprocess_exec(*command, stdout=PIPE, stderr=STDOUT, env=environment)
    try:
        output = " ".join((await process.communicate())[0].decode().split())
    finally:
        if process.returncode is None:
            process.kill()
            await process.wait()
    timeline.record(f"{name} exited with {process.returncode}: {output}")
    if process.returncode:
        raise CommandError(f"`{name}` failed: {output}")
