"""Takes the docs' screenshots of the console, on a real stack with a fleet and the demo's data. It takes 8 minutes.

python -m tools.screenshots docs/console
"""

import asyncio
import itertools
import math
import secrets
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path

from playwright.sync_api import Page

from admin.demo.readings import AVAILABLE, first_readings
from admin.stack.embedded import Stack, StackOptions, embedded_stack
from admin.stack.gateway import MqttAddress
from admin.stack.supervisor import Part
from edge.client import Client
from edge.mqtt.packets import Connect, Subscription
from sluicemq.identity.credentials import BasicCredentials
from sluicemq.identity.database import open_database
from sluicemq.identity.passwords import hash_password
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.identity.users import Users
from tools.browser import TIMEOUT_MS, chromium, log_in, running_chromium, wait_ready

PAGES = {
    "clients": "/clients",
    "client": "/client?id=dashboard-1",
    "retained": "/retained",
    "delayed": "/delayed",
    "credentials": "/credentials",
    "nodes": "/nodes",
    "overview": "/",
}
"""By file name."""

_WARM_UP_SECONDS = 240.0
"""Until the fleet has arrived and the JVMs are warm."""
_CHARTED_SECONDS = 180.0
_METERS = 2_000
_USERS = ("stations", "dashboards", "meters")
_PASSWORD = secrets.token_urlsafe()


def main(folder: Path) -> None:
    """Write the screenshots."""
    with tempfile.TemporaryDirectory() as temporary:
        data = Path(temporary)
        database = f"sqlite:///{data}/identity.db"
        _add_identities(database)

        def with_spool(part: Part) -> Part:
            spool = ["--spool", str(data / "spool")] if part.name == "edge1" else []
            return replace(part, command=[*part.command, *spool])

        options = StackOptions(
            data / "stack",
            edges=1,
            administration=True,
            database=database,
            default_partitions=1,
            gateway_settings={"SLUICEMQ_AUTH_PROVIDERS": "basic"},
            customize=with_spool,
        )
        with embedded_stack(options) as stack:
            asyncio.run(_photograph_under_traffic(stack, folder))


def _add_identities(url: str) -> None:
    with closing(open_database(url)) as database:
        Users(database).add("admin", _PASSWORD)
        hashed = hash_password(_PASSWORD.encode())
        for name in _USERS:
            StoredCredentials(database).add(BasicCredentials(name=name, username=name, password_hash=hashed))


async def _photograph_under_traffic(stack: Stack, folder: Path) -> None:
    async with asyncio.TaskGroup() as group:
        traffic = group.create_task(_traffic(stack.mqtt))
        fleet = group.create_task(_fleet(stack.mqtt))
        await asyncio.sleep(_WARM_UP_SECONDS)
        stack.terminate("admin")  # it restarts with empty charts; the warm-up would set their scale
        await asyncio.sleep(_CHARTED_SECONDS)
        await asyncio.to_thread(_photograph, stack, folder)
        traffic.cancel()
        fleet.cancel()


async def _connect(node: MqttAddress, client_id: str, user: str, *, clean_start: bool = True) -> Client:
    packet = Connect(
        client_id, clean_start=clean_start, keep_alive=0, user_name=user, password=_PASSWORD.encode()
    )
    return await Client.connect(node.host, node.port, packet)


async def _fleet(nodes: Sequence[MqttAddress]) -> None:
    """Persistent meters arrive, wait for commands, and take turns to report to one backend."""
    backend = await _connect(nodes[0], "billing", "dashboards")
    await backend.subscribe(Subscription("meters/+/energy", 1))
    meters: list[Client] = []

    async def arrive() -> None:
        for number in range(_METERS):
            meter = await _connect(
                nodes[number % len(nodes)], f"meter-{number:04}", "meters", clean_start=False
            )
            await meter.subscribe(Subscription(f"meters/{number:04}/commands", 1))
            meters.append(meter)

    async with asyncio.TaskGroup() as group:
        group.create_task(arrive())
        for turn in itertools.count():
            for number in range(turn % 100, len(meters), 100):
                meters[number].publish(f"meters/{number:04}/energy", b'{"wh": %d}' % turn, 1)
            await asyncio.sleep(0.1)


async def _traffic(nodes: Sequence[MqttAddress]) -> None:
    """Two weather stations publish at a varying rate, and three dashboards subscribe."""
    for number, filter in enumerate(("weather/#", "weather/seattle/+", "alerts/#")):
        dashboard = await _connect(nodes[number % 2], f"dashboard-{number + 1}", "dashboards")
        await dashboard.subscribe(Subscription(filter, 1))
    stations = {
        city: await _connect(node, city, "stations")
        for city, node in (("seattle", nodes[-1]), ("san-francisco", nodes[0]))
    }
    for hours, (city, station) in enumerate(stations.items(), 1):
        await station.publish(f"$delayed/{hours * 3600}/weather/{city}/calibrate", b"start", 1)
    for number, reading in enumerate(itertools.cycle(first_readings(AVAILABLE))):
        station = stations[reading.topic.split("/")[1]]
        station.publish(reading.topic, reading.payload, 1, retain=number % 49 == 0)
        await asyncio.sleep(1 / (30 + 15 * math.sin(time.monotonic() / 12)))


def _photograph(stack: Stack, folder: Path) -> None:
    if (program := chromium()) is None or stack.administration is None:
        raise RuntimeError("Chromium is not installed (Debian: apt-get install chromium)")
    url = stack.administration.url
    with running_chromium(program) as browser:
        page = browser.new_page(viewport={"width": 1280, "height": 900}, reduced_motion="reduce")
        page.set_default_timeout(TIMEOUT_MS)
        log_in(page, url, "admin", _PASSWORD, "/trace?filter=weather/seattle/%23")
        page.get_by_role("button", name="Start").click()
        page.get_by_text("Acknowledged").nth(3).wait_for()
        page.get_by_role("button", name="Stop").click()
        page.get_by_text("The trace has ended").wait_for()
        _save(page, folder / "trace.png")
        for name, path in PAGES.items():
            page.goto(f"{url}/console{path}")
            wait_ready(page)
            _save(page, folder / f"{name}.png")


def _save(page: Page, file: Path) -> None:
    page.wait_for_load_state("networkidle")
    page.screenshot(path=file, animations="disabled", caret="hide")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
