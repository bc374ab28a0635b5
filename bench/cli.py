"""`python -m bench`: run the benches, show each table as it comes, and write the files."""

import os
import shutil
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path
from typing import Annotated, Any
from unittest.mock import patch

import typer
from rich.console import Console

from admin.errors import AdminError
from bench.benches import BENCHES, ON_DELIVERY_STACK, ONLY_BY_NAME
from bench.benches.routes import MILLIONS
from bench.environment import Environment
from bench.figures import Result
from bench.fleet.options import COMPARISONS, PHASES, VARIANTS, FleetOptions, chosen
from bench.load.process import LoadError
from bench.report.files import machine, write_files, write_json
from bench.report.tables import terminal_table
from bench.up import python_of
from sluicemq.contracts.syncing import FSYNC_VARIABLE

app = typer.Typer(add_completion=False)
_FLEET = FleetOptions()


def _fleet_option(text: str, **limits: Any) -> Any:
    return typer.Option(help=text, rich_help_panel="Options of `--only fleet`", **limits)


@app.command()
def bench(
    only: Annotated[
        list[str] | None,
        typer.Option(help="Run only these benches, separated by commas; may be repeated.", metavar="NAMES"),
    ] = None,
    seconds: Annotated[float, typer.Option(min=1, help="Duration of each throughput measurement.")] = 4.0,
    rounds: Annotated[int, typer.Option(min=1, help="Repetitions; the median is reported.")] = 3,
    millions: Annotated[
        list[int] | None,
        typer.Option(help="Millions of routes in the routes bench: 1 or 10 (needs 17 GiB); may be repeated."),
    ] = None,
    soak_minutes: Annotated[float, typer.Option(min=1, help="Duration of `--only soak`.")] = 120.0,
    fleet_devices: Annotated[int, _fleet_option("Size of the fleet.", min=1)] = _FLEET.devices,
    fleet_variants: Annotated[str, _fleet_option(f"all, none, or some of {', '.join(VARIANTS)}.")] = "all",
    fleet_phases: Annotated[str, _fleet_option(f"all, or some of {', '.join(PHASES)}.")] = "all",
    fleet_comparisons: Annotated[
        str, _fleet_option(f"all, none, or some of {', '.join(COMPARISONS)}.")
    ] = "all",
    fleet_peer: Annotated[bool, _fleet_option("Run each variant on Mosquitto too.")] = _FLEET.has_peer,
    fleet_limit: Annotated[float, _fleet_option("Seconds that a phase may take.", min=1)] = _FLEET.limit,
    fleet_pace: Annotated[
        int, _fleet_option("Devices a second in the comparison `paced`.", min=1)
    ] = _FLEET.pace,
    fleet_stored: Annotated[
        list[int] | None, _fleet_option("For `fleet-growth`: stored devices. Repeatable.", min=1)
    ] = None,
    hivemq: Annotated[
        bool, typer.Option("--hivemq", help="Download HiveMQ CE, and add it to `delivered` and `fleet`.")
    ] = False,
    baseline: Annotated[
        Path | None,
        typer.Option(
            help="Add a checkout of another commit to `delivered-everyday` and `fleet`.", resolve_path=True
        ),
    ] = None,
    fsync: Annotated[
        bool, typer.Option("--fsync", help="Sync to disk, as SluiceMQ does by default. The peers do not.")
    ] = False,
    quick: Annotated[bool, typer.Option("--quick", help="Smoke test at a tenth of the size.")] = False,
    out: Annotated[Path, typer.Option(help="Folder for JSON and plots.")] = Path("bench/results"),
    list_names: Annotated[bool, typer.Option("--list", help="List the benches and exit.")] = False,
) -> None:
    """Benchmark SluiceMQ alongside its peers."""
    # Without a terminal, rich assumes 80 columns and would wrap every cell.
    console = Console(width=None if sys.stdout.isatty() else 140)
    if list_names:
        for name, measure in BENCHES.items():
            console.print(f"{name:22} {(measure.__doc__ or '').splitlines()[0]}", highlight=False)
        return
    only = [name for names in only or () for name in names.split(",")]
    if unknown := [name for name in only if name not in BENCHES]:
        raise typer.BadParameter(f"unknown bench {unknown[0]}: choose from {', '.join(BENCHES)}")
    if unknown_sizes := [size for size in millions or () if size not in MILLIONS]:
        raise typer.BadParameter(f"there is no table of {unknown_sizes[0]} million routes: choose 1 or 10")
    if baseline and not python_of(baseline).exists():
        raise typer.BadParameter(f"there is no {python_of(baseline)}: run `make venv` in {baseline}")
    try:
        fleet = FleetOptions(
            devices=fleet_devices,
            variants=chosen(fleet_variants, tuple(VARIANTS)),
            phases=chosen(fleet_phases, PHASES),
            comparisons=chosen(fleet_comparisons, COMPARISONS),
            has_peer=fleet_peer,
            limit=fleet_limit,
            pace=fleet_pace,
            stored=tuple(fleet_stored or _FLEET.stored),
        )
    except ValueError as error:
        raise typer.BadParameter(str(error)) from None
    console.print(machine(), highlight=False)
    scale = 1.0
    if quick:
        scale, rounds = 0.1, 1
        console.print("[yellow]Quick run: the figures are not representative.[/yellow]")
    wanted = only or [name for name in BENCHES if name not in ONLY_BY_NAME]
    with tempfile.TemporaryDirectory(prefix="sluicemq-bench-", ignore_cleanup_errors=True) as folder:
        environment = Environment(
            console,
            Path(folder),
            out,
            seconds=seconds,
            rounds=rounds,
            scale=scale,
            millions=millions or (1,),
            soak_minutes=soak_minutes,
            fleet=fleet,
            has_hivemq=hivemq,
            baseline=baseline,
        )
        with patch.dict(os.environ, {FSYNC_VARIABLE: str(fsync)}), closing(environment):
            failed = _run_benches(environment, [name for name in BENCHES if name in wanted])
    if failed:
        raise typer.Exit(1)


def _run_benches(environment: Environment, names: list[str]) -> list[str]:
    """Show and write each result. Returns the benches that have failed."""
    console, out = environment.console, environment.out
    results: list[Result] = []
    failed = []
    for name in names:
        if name not in ON_DELIVERY_STACK:
            environment.close()  # the others need an idle machine
        console.rule(name, align="left")
        began_at = time.monotonic()
        try:
            result = BENCHES[name](environment)
        except (AdminError, LoadError, OSError, RuntimeError) as error:
            # Keep the other benchmarks' results.
            kept = out / "failed" / name
            cause = str(error).replace(str(environment.folder), str(kept))
            console.print(f"[red]{name} failed:[/red] {cause}", highlight=False)
            failed.append(name)
            environment.close()
            _copy_logs(environment.folder, kept)
            continue
        result.seconds = time.monotonic() - began_at
        results.append(result)
        console.print(terminal_table(result))
        write_json(results, out)  # an interrupted run keeps what it has measured
    for file in write_files(results, out):
        console.print(f"wrote {file}", highlight=False)
    return failed


def _copy_logs(folder: Path, target: Path) -> None:
    """The run's folder is deleted at its end."""
    for log in folder.rglob("[a-z]*.log"):  # Kafka's segments have numbers for names
        copy = target / log.relative_to(folder)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(log, copy)


def main() -> None:
    """Run the command."""
    app(prog_name="python -m bench")
