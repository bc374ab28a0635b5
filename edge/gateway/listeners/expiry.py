"""When the listeners' certificates and revocation lists expire, for Prometheus."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from datetime import datetime
from pathlib import Path

from prometheus_client.core import GaugeMetricFamily, Metric
from prometheus_client.registry import Collector
from typing_extensions import override

from telemetry.node.counted import PREFIX

_BLOCK = re.compile(rb"-----BEGIN (CERTIFICATE|X509 CRL)-----.*?-----END \1-----", re.DOTALL)


def earliest_expiry(path: Path) -> float | None:
    """The Unix time at which the first certificate or revocation list in a PEM file expires; None if none does."""
    from cryptography import x509  # only nodes with TLS pay for loading it

    times: list[datetime | None] = []
    with suppress(OSError):
        for block in _BLOCK.finditer(path.read_bytes()):
            with suppress(ValueError, x509.InvalidVersion):  # OpenSSL accepts a little more
                if block[1] == b"CERTIFICATE":
                    times.append(x509.load_pem_x509_certificate(block[0]).not_valid_after_utc)
                else:
                    times.append(x509.load_pem_x509_crl(block[0]).next_update_utc)
    return min((one.timestamp() for one in times if one is not None), default=None)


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
