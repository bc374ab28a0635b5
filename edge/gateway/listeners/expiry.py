"""When the listeners' certificates and revocation lists expire, for Prometheus."""

from collections.abc import Callable, Iterable, Mapping
from typing import override

from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from sluicemq.telemetry.node.counted import PREFIX


class ExpiryCollector(Collector):
    """Reports the files that are in use, which may be older than those on disk."""

    def __init__(self, expiries: Callable[[], Mapping[str, Mapping[str, float]]]) -> None:
        """`expiries` returns the times by listener and file."""
        self._expiries = expiries

    @override
    def collect(self) -> Iterable[Metric]:
        family = GaugeMetricFamily(
            f"{PREFIX}certificate_expiry_time_seconds",
            "When the first certificate or revocation list in a listener's file expires, in Unix time.",
            labels=["listener", "file"],
        )
        for listener, files in self._expiries().items():
            for file, seconds in files.items():
                family.add_metric([listener.lower(), file], seconds)
        return [family] if family.samples else []
