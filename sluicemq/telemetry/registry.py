"""The metrics that every process exports."""

from prometheus_client import (
    CollectorRegistry,
    Info,
    PlatformCollector,
    ProcessCollector,
    disable_created_metrics,
)

from sluicemq.telemetry.version import installed_version


def process_registry(part: str, **about: str) -> CollectorRegistry:
    """A registry with the standard process metrics and `sluicemq_process_info`.

    Args:
        part: The component: `gateway`, `coordinator`, `router`, `sink` or `admin`.
        about: Labels that identify the instance, such as `node`.
    """
    disable_created_metrics()  # type: ignore[no-untyped-call]  # they duplicate the process start time
    registry = CollectorRegistry()
    ProcessCollector(registry=registry)
    PlatformCollector(registry=registry)
    info = Info("sluicemq_process", "The component and version of this process; always 1.", registry=registry)
    info.info({"part": part, "version": installed_version(), **about})
    return registry
