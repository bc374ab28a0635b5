"""What a cluster needs for a number of devices (docs/sizing.md)."""

ROUTES_PER_DEVICE = 4
"""The routes of a persistent session with two subscriptions of its own at QoS 1."""
DEFAULT_HEAP_MIB = 640
"""The router's in spark-defaults.conf."""

_BASE_HEAP_MIB = 256
_ROUTE_BYTES = 900  # about twice what a rollover needs, which holds two tables
_BROADCAST_ROUTE_BYTES = 230  # in Spark's hash table
_MOST_BROADCAST_ROWS = 357_913_941  # no setting raises this
_SPARE = 1.25  # so that status does not warn of a fleet of exactly the planned size
_FEWEST_PARTITIONS, _MOST_PARTITIONS = 4, 1_024
_DEVICES_PER_PARTITION = 32_000  # an owner loads so many sessions in a second or two


def heap_for_routes(routes: int) -> int:
    """The heap that leaves a router with this many routes room to grow."""
    return _BASE_HEAP_MIB + (routes * _ROUTE_BYTES >> 20)


def routes_in_broadcast(limit_bytes: int) -> int:
    """About the most routes that Spark broadcasts, with this `spark.sql.maxBroadcastTableSize`."""
    return min(limit_bytes // _BROADCAST_ROUTE_BYTES, _MOST_BROADCAST_ROWS)


def heap_for_devices(devices: int | None) -> int | None:
    """MiB for a router's driver and each executor; None if the defaults are enough."""
    heap = heap_for_routes(int((devices or 0) * ROUTES_PER_DEVICE * _SPARE))
    return heap if heap > DEFAULT_HEAP_MIB else None


def devices_for_heap(mib: int) -> int:
    """The inverse of `heap_for_devices`."""
    return int((max(0, mib - _BASE_HEAP_MIB) << 20) / (_ROUTE_BYTES * ROUTES_PER_DEVICE * _SPARE))


def client_partitions(devices: int | None) -> int:
    """The partitions of the session topics and of `tbmq.msg.persisted` in a new cluster: its most coordinators."""
    count = _FEWEST_PARTITIONS
    while count * _DEVICES_PER_PARTITION < (devices or 0) and count < _MOST_PARTITIONS:
        count *= 2
    return count
