"""State shared by the benchmarks: options, a data folder, the peers and a lazily started stack."""

import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from rich.console import Console

from admin.stack.embedded import Stack
from bench.brokers import OURS, PEERS, Broker, broker_of, is_installed
from bench.delivery_stack import DeliveryStack, delivery_stack
from bench.fleet.options import FleetOptions
from bench.load.burst import BurstLoad
from bench.load.latency import LatencyLoad
from bench.load.process import run
from bench.stacks import stack_with_routes

SMALL_TABLE = 1_000
BATCH_SECONDS = 20
"""Length of the shared stack's batches: short, so that a run of minutes sees ten rollovers."""
BURST = 20_000
"""Messages that a persistent client is sent at once."""
_BURSTS, _TRICKLE = 5, 30.0
"""The warm-up: bursts to a persistent client, then seconds of 200 messages a second to a clean session. Until it is
done, JIT compilation in three JVMs takes most of two cores.
"""


@dataclass
class Environment:
    """The options and processes of one benchmark run."""

    console: Console
    seconds: float = 4.0
    """Length of one measurement of throughput."""
    rounds: int = 3
    """Repetitions of each measurement, alternating between brokers; the median is reported."""
    rollovers: int = 10
    scale: float = 1.0
    """Scales the message and route counts. Below 1 only for smoke tests."""
    messages: int = 5_000_000
    """Messages in the `replay` benchmark, before scaling."""
    millions: Sequence[int] = (1,)
    """Table sizes in the `routes` benchmark, before scaling."""
    folder: Path = Path()
    soak_minutes: float = 60.0
    out: Path = Path()
    """The folder for results, which outlasts the run."""
    fleet: FleetOptions = field(default_factory=FleetOptions)
    has_hivemq: bool = False
    """Whether the benches of deliveries and of the fleet also run on HiveMQ CE."""
    _resources: ExitStack = field(default_factory=ExitStack)
    _stack: Stack | None = None
    _delivery_stack: DeliveryStack | None = None
    _peers: dict[str, Broker | None] = field(default_factory=dict)

    @property
    def million(self) -> int:
        """One million, scaled."""
        return int(1_000_000 * self.scale)

    def notify(self, what: str) -> None:
        """Print a progress line."""
        self.console.print(f"  [dim]{what}[/dim]", highlight=False)

    def stack(self) -> Stack:
        """The shared stack: two gateways, 1,000 routes, batches of `BATCH_SECONDS`."""
        if self._stack is None:
            self.notify(f"starting the stack, {SMALL_TABLE:,} routes, batches of {BATCH_SECONDS} s")
            stack = stack_with_routes(self.folder / "stack", SMALL_TABLE, BATCH_SECONDS)
            self._stack = self._resources.enter_context(stack)
            self._stack.wait_ready("sink")  # its startup would take CPU from the measurement
            self._warm_up(broker_of(self._stack))
        return self._stack

    def _warm_up(self, broker: Broker) -> None:
        self.notify("warming up")
        addresses = (broker.host, broker.ports[0], broker.subscribe_port)
        for _ in range(_BURSTS):
            run(BurstLoad(*addresses, messages=int(BURST * self.scale)), 120)
        run(LatencyLoad(*addresses, _TRICKLE * self.scale), 120)

    def delivery_stack(self) -> DeliveryStack:
        """The stack that the benches of deliveries share, on an otherwise idle machine."""
        if self._delivery_stack is None:
            self.stop_stack()
            self.notify("starting a stack")
            folder = Path(tempfile.mkdtemp(prefix="delivered-", dir=self.folder))
            self._delivery_stack = self._resources.enter_context(delivery_stack(folder, self.scale))
        return self._delivery_stack

    def stop_delivery_stack(self) -> None:
        """Stop that stack if it runs."""
        if self._delivery_stack is not None:
            self.stop_stack()

    def stop_stack(self) -> None:
        """Stop the shared stacks and the peers, for a benchmark that needs an idle machine."""
        self._resources.close()
        self._stack = self._delivery_stack = None
        self._peers.clear()

    def ours(self) -> Broker:
        """Our broker on the shared stack."""
        return broker_of(self.stack())

    def peers(self) -> dict[str, Broker | None]:
        """All peers by name; None for one that is not installed."""
        if not self._peers:
            for name, running in PEERS.items():
                self._peers[name] = self._resources.enter_context(running(self.folder))
        return self._peers

    def contenders(self) -> dict[str, Broker]:
        """Ours and all peers that are installed."""
        return {OURS: self.ours()} | {name: peer for name, peer in self.peers().items() if peer is not None}

    def beside(self, values: dict[str, float]) -> dict[str, float | None]:
        """The peers' values for a `Figure`: None if a peer is not installed, omitted if it was not measured."""
        return {name: values.get(name) for name in PEERS if name in values or not is_installed(name)}


@contextmanager
def open_environment(
    console: Console,
    seconds: float,
    rounds: int,
    rollovers: int,
    scale: float = 1.0,
    messages: int = 5_000_000,
    millions: Sequence[int] = (1,),
    soak_minutes: float = 60.0,
    out: Path = Path(),
) -> Iterator[Environment]:
    """Make an environment with a temporary folder; at the end everything is stopped and removed."""
    with tempfile.TemporaryDirectory(prefix="sluicemq-bench-", ignore_cleanup_errors=True) as folder:
        environment = Environment(
            console, seconds, rounds, rollovers, scale, messages, millions, Path(folder), soak_minutes, out
        )
        try:
            yield environment
        finally:
            environment.stop_stack()
