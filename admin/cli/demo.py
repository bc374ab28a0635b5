"""`sluicemq demo`: replay real data through a full stack and check every delivery."""

import asyncio
import shutil
import signal
import tempfile
from contextlib import nullcontext
from pathlib import Path
from typing import Annotated

import typer

from admin.cli.console import notify, out
from admin.cli.kafka_options import (
    ExistingKafka,
    KafkaConfig,
    TopicConfig,
    existing_cluster,
    topic_names,
    topic_overrides,
)
from admin.errors import AdminError
lazy from admin.demo.readings import Reading, first_readings
lazy from admin.demo.replay import RoamingScript, deliveries_of, replay
lazy from admin.demo.report import closing_line, closing_table, latency_table, pause_line, shown_progress
lazy from admin.demo.roaming import Stage
lazy from admin.demo.topics import random_prefix, temporary_topics
lazy from admin.stack.embedded import Stack, StackOptions, embedded_stack
lazy from sluicemq.contracts.topic_overrides import TopicOverrides
lazy from sluicemq.formats.message_topics import DEFAULT_PREFIX

_DEVICE, _APPLICATION = "roaming", "application"
"""Client ids of the persistent sessions."""
_START_SECONDS = 600.0
_NORMAL_RATE, _NORMAL_READINGS = 50, 400  # two cores carry this rate beside the JIT compilers


def demo(
    messages: Annotated[int, typer.Option(min=1, max=17_000, help="How many readings to replay.")] = 5_000,
    rate: Annotated[int, typer.Option(min=1, help="Messages per second.")] = 200,
    kafka: ExistingKafka = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: Annotated[
        str,
        typer.Option(help="With --kafka: the demo's topic prefix. A random suffix is appended."),
    ] = "sluicemq-demo",
    topic_config: TopicConfig = None,
) -> None:
    """Replay real weather data through a full stack, and check every delivery.

    It starts Kafka, the router, a store, its sink, two gateways and an edge in a temporary folder. Two devices on the
    edge publish the hourly temperatures of Seattle and San Francisco at QoS 2. Nine subscribers (an exact filter, `+`
    and `#`, each at QoS 0, 1 and 2) are on the first gateway. Two more have persistent sessions: a DEVICE goes offline,
    moves between the gateways and loses one to `kill -9`; an APPLICATION is stopped and resumes on the edge.
    It reports the pause after the kill. Then, with all nodes up and the JVMs warmer, it measures normal latency at 50
    messages a second. Exit status 1 if a message was lost, late, duplicated or altered.

    With `--kafka` or `--kafka-config` it uses an existing cluster, with topics of its own that it deletes at the end.
    """
    overrides = topic_overrides(topic_config)
    prefix = topic_names(random_prefix(topic_prefix)).prefix
    connection = existing_cluster(kafka, kafka_config)
    if connection:  # A trial must not change the settings of that broker's internal topics.
        overrides = TopicOverrides.unsynced() + overrides
    readings = first_readings(messages)  # Before anything starts: the demo extra may be missing.
    for number in (signal.SIGTERM, signal.SIGHUP):  # Clean up as after Ctrl-C.
        signal.signal(number, signal.default_int_handler)
    with temporary_topics(connection, prefix, notify) if connection else nullcontext():
        options = StackOptions(
            Path(tempfile.mkdtemp(prefix="sluicemq-demo-")),
            gateways=2,
            edges=1,
            default_partitions=1,  # as in `sluicemq up`
            gateway_settings={"SLUICEMQ_APPLICATION_CLIENTS": _APPLICATION},
            kafka=connection,
            topic_prefix=prefix if connection else DEFAULT_PREFIX,
            topic_overrides=overrides,
        )
        _run_on_new_stack(readings, rate, options)


def _run_on_new_stack(readings: list[Reading], rate: int, options: StackOptions) -> None:
    """Run the demo, then delete the data folder unless it failed."""
    data = options.data
    keep = False
    try:
        with embedded_stack(options, notify) as stack:
            keep = not _run(readings, rate, stack)
    except (AdminError, OSError) as error:
        keep = (data / "logs").exists()
        raise error if isinstance(error, AdminError) else AdminError(f"The demo failed: {error}.") from error
    finally:
        if keep:
            notify(f"The data and logs of this run stay in {data}.")
        else:
            shutil.rmtree(data, ignore_errors=True)
    if keep:
        raise typer.Exit(1)


def _run(readings: list[Reading], rate: int, stack: Stack) -> bool:
    """Replay and print the results; return whether all checks passed."""
    notify("Waiting for the sink, whose start would slow the replay")
    stack.wait_ready("sink", _START_SECONDS)
    gw1, gw2, edge = stack.mqtt
    out.print(
        f"Replaying {len(readings):,} readings, {readings[0].time} to {readings[-1].time}, at {rate} per second:"
        f" devices on {edge.node}, subscribers on {gw1.node}, a roaming device and an application on {gw2.node}"
    )

    def after(tenths: int) -> int:
        return len(readings) * tenths // 10

    def announce(description: str) -> None:
        out.print(description, style="bold")

    kill = f"{gw2.node} is killed; the roaming device goes to {gw1.node}"
    scripts = [
        RoamingScript(
            _DEVICE,
            gw2,
            [
                Stage(after(2), None, "The roaming device goes offline"),
                Stage(after(4), gw1, f"The roaming device reconnects to {gw1.node}"),
                Stage(after(5), gw2, f"The roaming device moves to {gw2.node}"),
                Stage(after(6), gw1, kill, lambda: stack.kill(gw2.node)),
            ],
            announce,
        ),
        RoamingScript(
            _APPLICATION,
            gw2,
            [
                Stage(after(3), None, "The application is stopped"),
                Stage(after(8), edge, f"The application resumes on {edge.node}"),
            ],
            announce,
        ),
    ]
    total = deliveries_of(readings, roamers=len(scripts))
    with shown_progress(out, len(readings), total) as progress:
        outcome = asyncio.run(replay(readings, rate, edge, gw1, progress, scripts))
    out.print(closing_table(outcome))
    notify(f"Measuring normal latency at {_NORMAL_RATE} messages a second")
    stack.wait_ready(gw2.node, _START_SECONDS)
    from_edge, from_gateway = (
        asyncio.run(replay(readings[:_NORMAL_READINGS], _NORMAL_RATE, source, gw1)) for source in (edge, gw2)
    )
    situations = {
        f"Normal operation, {_NORMAL_RATE}/s between gateways": from_gateway,
        f"Normal operation, {_NORMAL_RATE}/s from the edge": from_edge,
        f"Cold JVMs, {rate}/s from the edge, before the kill": outcome,
    }
    out.print(latency_table(situations))
    out.print(pause_line(outcome))
    worst = next((verdict for verdict in (outcome, from_edge, from_gateway) if not verdict.holds), outcome)
    out.print(closing_line(worst), style="green" if worst.holds else "bold red")
    return worst.holds
