"""`python -m bench.chaos`: start a stack, run, and report. The exit status is 1 after any violation."""

from __future__ import annotations

import os
import shutil
import sys
import tempfile
from contextlib import ExitStack, closing
from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer
import uvloop
from rich.console import Console

from admin.errors import AdminError
from admin.stack.embedded import StackOptions, embedded_stack
from bench.chaos.broker_failures import BrokerFailures
from bench.chaos.deployment import Deployment, relayed_stack, targets_of
from bench.chaos.faults import schedule
from bench.chaos.kafka_dump import dump_kafka
from bench.chaos.plan import GATEWAY_SETTINGS, Options
from bench.chaos.report import closing_line, faults_table, recovery_table, verdicts_table, write_report
from bench.chaos.run import Chaos, Outcome
from bench.chaos.timeline import Timeline
from bench.secured_kafka import secured_kafka
from sluicemq.formats.message_topics import DEFAULT_PREFIX

BATCH_SECONDS = 20
"""The router's rollover interval: short, so that faults coincide with rollovers."""
_JVM_OPTIONS = "-XX:TieredStopAtLevel=1"
"""The JVMs restart too often for the C2 compiler to pay off, and on two cores it takes half of their CPU time."""

app = typer.Typer(add_completion=False)


@app.command()
def chaos(
    seed: Annotated[int, typer.Option(help="Seed for the faults and the clients' moves.")] = 1,
    duration: Annotated[float, typer.Option(min=10, help="Seconds of traffic and faults.")] = 600.0,
    rate: Annotated[float, typer.Option(min=0.1, help="Messages per second and publisher.")] = 2.0,
    gateways: Annotated[int, typer.Option(min=2, max=16, help="Number of combined gateways.")] = 3,
    edges: Annotated[
        int,
        typer.Option(
            min=0,
            max=16,
            help="Number of edges: in turn with a spool, without one, and with a spool for QoS 2.",
        ),
    ] = 3,
    routers: Annotated[int, typer.Option(min=1, max=2, help="Number of routers; --cluster runs one.")] = 2,
    fault: Annotated[
        list[str] | None,
        typer.Option(help="Inject only this fault, such as router:stall. Repeatable.", metavar="TARGET:KIND"),
    ] = None,
    cluster: Annotated[
        bool,
        typer.Option(
            "--cluster",
            help="Fail three secured Kafka brokers instead: each gets SIGTERM, kill -9 and 100 s of SIGSTOP.",
        ),
    ] = False,
    out: Annotated[Path, typer.Option(help="The report as JSON.", metavar="FILE")] = Path(
        "bench/results/chaos.json"
    ),
) -> None:
    """Kill and freeze components and break their Kafka links, under numbered QoS 1 and 2 traffic.

    Clients move between gateways and edges meanwhile. Every delivery is checked for loss, duplication and order.
    A failed run keeps its data folder, with logs, a timeline and the Kafka records as text.
    """
    if cluster and fault:
        raise typer.BadParameter("--cluster has a fixed list of faults: omit --fault.")
    console = Console(width=None if sys.stdout.isatty() else 160, highlight=False, markup=False, emoji=False)
    options = Options(seed, duration, rate=rate, faults=fault or ())
    try:
        schedule(options, targets_of(gateways, edges))
    except ValueError as error:
        raise typer.BadParameter(str(error), param_hint="--fault") from None
    data = Path(tempfile.mkdtemp(prefix="sluicemq-chaos-"))
    console.print(f"Data folder: {data}")
    stack_options = StackOptions(
        data,
        gateways=gateways,
        edges=edges,
        routers=1 if cluster else routers,
        batch_seconds=BATCH_SECONDS,
        gateway_settings=GATEWAY_SETTINGS,
    )
    holds = False
    try:
        holds = _run(stack_options, options, console, out, on_cluster=cluster)
    except AdminError as error:
        console.print(str(error), style="red")
    finally:
        if holds:
            shutil.rmtree(data, ignore_errors=True)
        else:
            console.print(f"Kept the data, logs and timeline in {data}.")
    if not holds:
        raise typer.Exit(1)


def _run(
    stack_options: StackOptions, options: Options, console: Console, out: Path, *, on_cluster: bool
) -> bool:
    data = stack_options.data
    with ExitStack() as resources:
        timeline = resources.enter_context(closing(Timeline(data / "logs" / "timeline.log", console.out)))
        if on_cluster:
            timeline.announce("Starting three Kafka brokers")
            cluster = resources.enter_context(secured_kafka(data / "brokers"))
            stack_options = replace(stack_options, kafka=cluster.restricted(DEFAULT_PREFIX))
            deployment = Deployment(resources.enter_context(embedded_stack(stack_options, timeline.announce)))
            outcome = uvloop.run(BrokerFailures(deployment, options, timeline, cluster).run())
        else:
            deployment = resources.enter_context(relayed_stack(stack_options, timeline.announce))
            outcome = uvloop.run(Chaos(deployment, options, timeline).run())
        _show(outcome, console)
        write_report(outcome, out)
        console.print(f"Wrote {out}")
        if not outcome.holds:
            write_report(outcome, data / "report.json")
            dump_kafka(deployment.stack.connection, data / "records", timeline.announce)
            console.out(
                f"To trace a message: grep -rwF 'TOPIC#NUMBER' {data}/logs/timeline.log {data}/records"
            )
    return outcome.holds


def _show(outcome: Outcome, console: Console) -> None:
    console.print((faults_table if outcome.options.is_roaming else recovery_table)(outcome.injections))
    console.print(verdicts_table(outcome))
    console.out(closing_line(outcome), style="green" if outcome.holds else "bold red")


def main() -> None:
    """Run the command."""
    os.environ.setdefault("JAVA_TOOL_OPTIONS", _JVM_OPTIONS)
    app(prog_name="python -m bench.chaos")
