"""`python -m tests.chaos`: start a stack, run, and report. The exit status is 1 after any violation."""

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
from bench.load.connections import allow_files
from sluicemq.formats.message_topics import DEFAULT_PREFIX
from tests.chaos.backup import restore_backup
from tests.chaos.broker_failures import BrokerFailures
from tests.chaos.deployment import Deployment, relayed_stack, targets_of
from tests.chaos.faults import FLEET_STORM, schedule
from tests.chaos.kafka_dump import dump_kafka
from tests.chaos.plan import GATEWAY_SETTINGS, SHARING, SMALL_SETTINGS, Options
from tests.chaos.report import (
    closing_line,
    faults_table,
    read_history,
    recovery_table,
    verdict_table,
    write_history,
    write_report,
)
from tests.chaos.run import Chaos, Outcome
from tests.chaos.timeline import Timeline
from tests.chaos.verdict import judge
from tests.secured_kafka import secured_kafka
from tests.zookeeper import running_zookeeper

BATCH_SECONDS = 20
"""The router's rollover interval: short, so that faults coincide with rollovers."""
_JVM_OPTIONS = "-XX:TieredStopAtLevel=1"
"""The JVMs restart too often for the C2 compiler to pay off, and on two cores it takes half of their CPU time."""
_SPARE_FILES = 2_000

app = typer.Typer(add_completion=False)


@app.command()
def chaos(
    seed: Annotated[int, typer.Option(help="Seed for the faults and the clients' moves.")] = 1,
    duration: Annotated[
        float, typer.Option(min=10, help="Seconds of faults, after 30 s of traffic without any.")
    ] = 600.0,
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
    zookeeper: Annotated[
        bool,
        typer.Option("--zookeeper", help="Use a broker with ZooKeeper. Set SLUICEMQ_KAFKA_VERSION to a 3.x."),
    ] = False,
    backup: Annotated[
        bool, typer.Option("--backup", help="Take a backup during the run, then restore and check it.")
    ] = False,
    storm_devices: Annotated[
        int, typer.Option(min=0, help="Devices in the run's storm; 0 leaves it out.")
    ] = Options.storm_devices,
    small_limits: Annotated[
        bool,
        typer.Option(
            "--small-limits",
            help="Let queues and windows overflow, and check the counts of dropped messages.",
        ),
    ] = False,
    keep: Annotated[
        bool, typer.Option("--keep", help="Keep the data folder, with history.json, even if the run passes.")
    ] = False,
    history: Annotated[
        Path | None,
        typer.Option(
            "--judge",
            exists=True,
            dir_okay=False,
            help="Only judge a run's history.json, which may be an .xz file.",
        ),
    ] = None,
    out: Annotated[Path, typer.Option(help="The report as JSON.", metavar="FILE")] = Path(
        "bench/results/chaos.json"
    ),
) -> None:
    """Kill and freeze components and break their Kafka links, under numbered QoS 1 and 2 traffic.

    Clients move between gateways and edges meanwhile. What they record is checked against each delivery guarantee.
    A failed run keeps its data folder, with logs, a timeline and the Kafka records as text.
    """
    if cluster and (fault or backup or zookeeper):
        raise typer.BadParameter(
            "--cluster has its own brokers and faults: omit --fault, --backup and --zookeeper."
        )
    if small_limits and (cluster or backup or str(FLEET_STORM) in (fault or ())):
        raise typer.BadParameter(
            f"--small-limits drops what --cluster, --backup and {FLEET_STORM} require: run them separately."
        )
    console = Console(width=None if sys.stdout.isatty() else 160, highlight=False, markup=False, emoji=False)
    if history:
        raise typer.Exit(0 if _judge(history, console) else 1)
    options = Options(
        seed,
        duration,
        rate=rate,
        faults=fault or (),
        backup=backup,
        storm_devices=0 if small_limits else storm_devices,
        small_limits=small_limits,
    )
    try:
        schedule(options, targets_of(gateways, edges))
    except ValueError as error:
        raise typer.BadParameter(str(error), param_hint="--fault") from None
    allow_files(storm_devices + _SPARE_FILES)  # The nodes inherit the limit.
    data = Path(tempfile.mkdtemp(prefix="sluicemq-chaos-"))
    console.print(f"Data folder: {data}")
    stack_options = StackOptions(
        data,
        gateways=gateways,
        edges=edges,
        routers=1 if cluster else routers,
        batch_seconds=BATCH_SECONDS,
        gateway_settings=GATEWAY_SETTINGS,
        sharing=SHARING,
    )
    holds = False
    try:
        with ExitStack() as brokers:
            if zookeeper:
                address = brokers.enter_context(running_zookeeper(data / "zookeeper"))
                stack_options = replace(stack_options, zookeeper=address)
            holds = _run(stack_options, options, console, out, on_cluster=cluster, keep=keep)
    except AdminError as error:
        console.print(str(error), style="red")
    finally:
        if holds and not keep:
            shutil.rmtree(data, ignore_errors=True)
        else:
            console.print(f"Kept the data, logs and timeline in {data}.")
    if not holds:
        raise typer.Exit(1)


def _run(
    stack_options: StackOptions,
    options: Options,
    console: Console,
    out: Path,
    *,
    on_cluster: bool,
    keep: bool,
) -> bool:
    data = stack_options.data
    with closing(Timeline(data / "logs" / "timeline.log", console.out)) as timeline:
        with ExitStack() as resources:
            if on_cluster:
                timeline.announce("Starting three Kafka brokers")
                cluster = resources.enter_context(secured_kafka(data / "brokers"))
                stack_options = replace(stack_options, kafka=cluster.restricted(DEFAULT_PREFIX))
                deployment = Deployment(
                    resources.enter_context(embedded_stack(stack_options, timeline.announce))
                )
                run: Chaos = BrokerFailures(deployment, options, timeline, cluster)
            else:
                variables = SMALL_SETTINGS if options.small_limits else None
                deployment = resources.enter_context(
                    relayed_stack(stack_options, timeline.announce, variables)
                )
                run = Chaos(deployment, options, timeline)
            outcome = uvloop.run(run.run())
            if keep or not outcome.holds or options.backup:  # This Kafka is gone when the backup is judged.
                write_history(outcome.history, data / "history.json")
                dump_kafka(deployment.stack.connection, data / "records", timeline.announce)
        for backup in outcome.history.backups:
            try:
                uvloop.run(restore_backup(run.context, backup, data))
            except AdminError as error:
                timeline.violation(str(error))
            outcome = run.outcome()
            write_history(outcome.history, data / "history.json")
    _show(outcome, console)
    write_report(outcome, out)
    console.print(f"Wrote {out}")
    if not outcome.holds:
        write_report(outcome, data / "report.json")
        console.out(f"To trace a message: grep -rwF 'TOPIC#NUMBER' {data}/logs/timeline.log {data}/records")
    return outcome.holds


def _judge(file: Path, console: Console) -> bool:
    try:
        history = read_history(file)
    except ValueError:
        problem = f"{file} is no history: give the history.json in a run's data folder."
        raise typer.BadParameter(problem, param_hint="--judge") from None
    verdict = judge(history)
    console.print(verdict_table(verdict))
    console.out("\n".join(verdict.violations))
    return not verdict.violations


def _show(outcome: Outcome, console: Console) -> None:
    console.print((faults_table if outcome.options.is_roaming else recovery_table)(outcome.injections))
    console.print(verdict_table(outcome.verdict))
    console.out(closing_line(outcome), style="green" if outcome.holds else "bold red")


def main() -> None:
    """Run the command."""
    os.environ.setdefault("JAVA_TOOL_OPTIONS", _JVM_OPTIONS)
    app(prog_name="python -m tests.chaos")
