"""Whether `sluicemq up` leaks: a long run with frequent rollovers, subscription churn and moderate traffic."""

import asyncio
import shutil
import signal
import time
import traceback
from collections.abc import Mapping
from contextlib import AsyncExitStack, suppress
from pathlib import Path

import uvloop

from admin.stack.ports import LOOPBACK, free_ports
from bench.environment import Environment
from bench.figures import Result
from bench.load.churn import Churn, shifting_filter
from bench.load.mixed import STREAMS, MixedTraffic, Stream
from bench.load.webhooks import serve_batches
from bench.router_metrics import router_metrics
from bench.soak.expirations import shorten_expirations
from bench.soak.samples import Sample, append_sample, read_samples
from bench.soak.usage import collected_usage, disk_space, folder_usage, process_usage
from bench.soak.verdict import ROLLOVER_SECONDS, judge
from bench.up import Up, running_up
from edge.mqtt.packets import Publish

_WARM_UP_SHARE = 0.5
_SAMPLE_SECONDS = 13.0
"""No multiple of the rollover interval, so that samples fall into all its phases."""
_FEWEST_SAMPLES = 20
_CHURN_CLIENTS, _CHANGES_PER_VISIT = 5, 15
_VISITORS = 15
_POSTED = Stream("webhook", 10, is_posted=True)
_STREAMS = (*STREAMS, _POSTED)
_WEBHOOK = '[webhook.soak]\nurl = "http://{host}:{port}"\nfilters = "mixed/webhook/+"\nbatch_size = 100\n'
_SCRATCH = ("router/scratch", "router/snapshots", "router/checkpoint", "sink")
_METRICS = ("generation", "table_routes", "table_shapes", "query_failures_total", "rollovers_total")


def measure_soak(environment: Environment) -> Result:
    """Memory, threads, files and folders over two hours of rollovers, churn and traffic. Only with --only."""
    out = environment.out / time.strftime("soak-%Y%m%d-%H%M%S")
    data, temporary = environment.folder / "soak", environment.folder / "soak-tmp"
    out.mkdir(parents=True)
    temporary.mkdir()
    file = out / "samples.jsonl"
    folders = {f"folder {name}": data / name for name in _SCRATCH} | {"temporary folder": temporary}
    # A temporary folder of its own, so that other programs' files do not count.
    variables = {"TMPDIR": str(temporary), "JAVA_TOOL_OPTIONS": f'-Djava.io.tmpdir="{temporary}"'}
    environment.notify(f"starting a stack on {data}; to see the results so far: python -m bench.soak {file}")
    [endpoint] = free_ports(1)
    (integrations := out / "integrations.toml").write_text(_WEBHOOK.format(host=LOOPBACK, port=endpoint))
    flags = [
        f"--batch-seconds={ROLLOVER_SECONDS}",
        f"--archive={data}-archive",
        f"--integrations={integrations.absolute()}",
    ]
    with running_up(data, *flags, variables=variables) as up:
        (data / "ballast").unlink(missing_ok=True)  # it would hide the growth of the rest
        try:
            shorten_expirations(up.ready["kafka"], up.ready["store"])
            uvloop.run(
                _Soak(up, folders, file, endpoint).run(60 * environment.soak_minutes * environment.scale)
            )
        except Exception as error:
            if not file.exists():
                raise RuntimeError(f"the traffic did not start: {error!r}") from error
            traceback.print_exc()  # The samples so far still get their verdict, as an unfinished soak.
        finally:
            with suppress(OSError):
                shutil.copy(up.error_log, out / "up.log")
                shutil.copytree(data / "logs", out / "logs")
                _list_files(folders, out / "scratch.txt")
    result = judge(read_samples(file))
    result.details["samples"] = str(file)
    return result


def _list_files(folders: Mapping[str, Path], file: Path) -> None:
    """The folders are removed with the stack, and their names show what has grown."""
    file.write_text("".join(f"{path}\n" for folder in folders.values() for path in sorted(folder.rglob("*"))))


class _Soak:
    """Runs the clients, and writes the samples."""

    def __init__(self, up: Up, folders: Mapping[str, Path], file: Path, endpoint: int) -> None:
        self._endpoint = endpoint
        self._up, self._folders, self._file = up, folders, file
        host, ports = up.ready["mqtt"][0]["host"], [address["port"] for address in up.ready["mqtt"]]
        self._traffic = MixedTraffic(host, ports, _STREAMS)
        self._visitors = Churn(host, ports, _VISITORS, changes_per_visit=1, publishes=True)
        self._churn = Churn(
            host, ports, _CHURN_CLIENTS, shifting_filter, _CHANGES_PER_VISIT, "mixed/retained/0"
        )
        self._began_at = 0.0

    async def run(self, seconds: float) -> None:
        """SIGTERM ends the run early, with a verdict."""
        stopping = asyncio.Event()
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stopping.set)
        async with AsyncExitStack() as stack, self._traffic.flowing(), asyncio.TaskGroup() as tasks:
            stack.callback((await serve_batches(self._posted, LOOPBACK, self._endpoint)).close)
            self._began_at = time.monotonic()
            churning = tasks.create_task(self._churn.run())
            visiting = tasks.create_task(self._visitors.run())
            interval = min(_SAMPLE_SECONDS, seconds / _FEWEST_SAMPLES)
            for is_warm, until in ((False, _WARM_UP_SHARE * seconds), (True, seconds)):
                while (left := until - self._elapsed) > 0 and not stopping.is_set():
                    await self._sample(is_warm)
                    with suppress(TimeoutError):
                        async with asyncio.timeout(min(interval, left)):
                            await stopping.wait()
                await self._sample(is_warm, collects=True)
            churning.cancel()
            visiting.cancel()
        self._write(Sample(self._elapsed, is_warm=True, restarted=self._up.restarted(), is_drained=True))

    def _posted(self, payload: bytes) -> None:
        self._traffic.ledgers[_POSTED.name].receive(Publish("", payload))

    @property
    def _elapsed(self) -> float:
        return time.monotonic() - self._began_at

    async def _sample(self, is_warm: bool, collects: bool = False) -> None:
        sample = Sample(self._elapsed, is_warm)
        try:
            await asyncio.to_thread(self._measure, sample, collects)
        except Exception as error:  # one failed sample must not end the run
            sample.error = repr(error)
        self._write(sample)

    def _measure(self, sample: Sample, collects: bool) -> None:
        sample.restarted = self._up.restarted()
        metrics = router_metrics(self._up.ready["metrics"]["router"])
        sample.router = {name: value for name, value in metrics.items() if name.partition("{")[0] in _METRICS}
        sample.usage = process_usage(self._up.pid) | folder_usage(self._folders)
        sample.usage["data folder"] = {"disk space": disk_space(Path(self._up.ready["data"]))}
        if collects:
            sample.collected = collected_usage(self._up.pid)

    def _write(self, sample: Sample) -> None:
        sample.streams = {name: ledger.counts() for name, ledger in self._traffic.ledgers.items()}
        sample.changes = self._churn.changes
        sample.visits = self._visitors.changes
        sample.client_failures = self._traffic.failures + self._churn.failures + self._visitors.failures
        append_sample(self._file, sample)
