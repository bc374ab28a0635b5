"""When one of Kafka's log directories will be full, from the sizes of its partitions over time. No I/O."""

import math
from collections import Counter
from collections.abc import Mapping

from sluicemq.contracts.state_record import DiskState
from sluicemq.kafka_io.admin.inspection import LogDirectory
from sluicemq.kafka_io.offsets import Partition

_AVERAGE_SECONDS = 6 * 3_600.0  # a burst or a quiet hour should not decide a forecast of days
_NAMED = 3
_AS_THE_WHOLE = -2  # a local retention that equals the whole one

Settings = Mapping[str, Mapping[str, str]]
"""Kafka's settings, by topic."""


class DiskForecast:
    """For one directory. Each partition grows at its recent rate, until it holds what its retention allows."""

    def __init__(self, folder: LogDirectory, now: float) -> None:
        self._folder = folder
        self._began_at = self._sampled_at = now
        self._rates: dict[Partition, float] = {}

    def add(self, folder: LogDirectory, now: float) -> None:
        """Take the next sample."""
        seconds = now - self._sampled_at
        weight = min(seconds / min(now - self._began_at, _AVERAGE_SECONDS), 1.0)
        rates = {}
        for partition, size in folder.sizes.items():
            rate = self._rates.get(partition, 0.0)
            grown = size - self._folder.sizes.get(partition, size)
            # A deletion hides what was written meanwhile.
            rates[partition] = rate if grown < 0 else rate + weight * (grown / seconds - rate)
        self._folder = folder
        self._sampled_at = now
        self._rates = rates

    def fastest(self, count: int) -> set[str]:
        """The topics of the partitions that grow most."""
        return {topic for topic, _ in sorted(self._rates, key=self._rates.__getitem__)[-count:]}

    def state(self, settings: Settings, default: Mapping[str, str]) -> DiskState:
        """The forecast; `default` is for the topics that `settings` lacks."""
        folder = self._folder
        topics = Counter[str]()
        growing = []
        for partition, size in folder.sizes.items():
            topics[partition[0]] += size
            config = settings.get(partition[0], default)
            rate = self._rates.get(partition, 0.0)
            if rate and config.get("cleanup.policy") != "compact":
                growing.append((max(_most_bytes(config, rate) - size, 0.0) / rate, rate))
        return DiskState(
            broker=folder.broker,
            used_bytes=topics.total(),
            free_bytes=folder.free_bytes,
            total_bytes=folder.total_bytes,
            written_per_s=round(sum(rate for _, rate in growing), 1),
            full_in_s=None if folder.free_bytes is None else _seconds_to_fill(folder.free_bytes, growing),
            observed_s=round(self._sampled_at - self._began_at),
            largest=dict(topics.most_common(_NAMED)),
        )


def _most_bytes(config: Mapping[str, str], rate: float) -> float:
    """Kafka deletes whole segments, so a partition holds up to one more than its retention."""

    def setting(name: str) -> int:
        """With tiered storage, the disk has only the local part."""
        is_tiered = config.get("remote.storage.enable") == "true"
        local = int(config.get(f"local.{name}", _AS_THE_WHOLE)) if is_tiered else _AS_THE_WHOLE
        return int(config.get(name, -1)) if local == _AS_THE_WHOLE else local

    def limit(name: str) -> float:
        limits = rate * setting(f"{name}.ms") / 1_000, setting(f"{name}.bytes")
        return min((size for size in limits if size >= 0), default=math.inf)

    return limit("retention") + limit("segment")


def _seconds_to_fill(free: float, growing: list[tuple[float, float]]) -> float | None:
    """`growing` has for how many seconds, and at which rate, each partition grows."""
    total = sum(rate for _, rate in growing)
    for seconds, rate in sorted(growing):
        if total > 0 and free <= total * seconds:
            return round(free / total)
        free -= rate * seconds
        total -= rate
    return None
