"""State shared by the benchmarks: options, a data folder and a lazily started stack."""

import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

from rich.console import Console

from bench.brokers import BASELINE, OURS
from bench.delivery_stack import DeliveryStack, delivery_stack
from bench.fleet.options import FleetOptions
from bench.load.process import ROOT


@dataclass
class Environment:
    """The options and processes of one benchmark run."""

    console: Console
    folder: Path
    """For working files; it is deleted after the run."""
    out: Path
    """For results."""
    seconds: float = 4.0
    """Length of one measurement of throughput."""
    rounds: int = 3
    """Repetitions of each measurement, alternating between brokers; the median is reported."""
    scale: float = 1.0
    """Scales the message and route counts. Below 1 only for smoke tests."""
    millions: Sequence[int] = (1,)
    """Table sizes in the `routes` benchmark, before scaling."""
    soak_minutes: float = 60.0
    fleet: FleetOptions = field(default_factory=FleetOptions)
    has_hivemq: bool = False
    """Whether the benches of deliveries and of the fleet also run on HiveMQ CE."""
    baseline: Path | None = None
    """Another checkout to compare with. It has its own `.venv`, because it may need another Python or Spark."""
    _resources: ExitStack = field(default_factory=ExitStack)
    _delivery_stack: DeliveryStack | None = None

    @property
    def million(self) -> int:
        """One million, scaled."""
        return int(1_000_000 * self.scale)

    @property
    def checkouts(self) -> dict[str, Path]:
        """This one and the baseline, if there is one, by their names in the tables."""
        return {OURS: ROOT, BASELINE: self.baseline} if self.baseline else {OURS: ROOT}

    def notify(self, what: str) -> None:
        """Print a progress line."""
        self.console.print(f"  [dim]{what}[/dim]", highlight=False)

    def delivery_stack(self) -> DeliveryStack:
        """The stack that the benches of deliveries share."""
        if self._delivery_stack is None:
            self.notify("starting a stack")
            folder = Path(tempfile.mkdtemp(prefix="delivered-", dir=self.folder))
            self._delivery_stack = self._resources.enter_context(delivery_stack(folder, self.scale))
        return self._delivery_stack

    def close(self) -> None:
        """Stop that stack if it runs. The next bench that needs it starts another."""
        self._resources.close()
        self._delivery_stack = None
