"""Time series of gateway counters in SQL, written by `sinks/historical`."""

from sluicemq.stores.historical.store import Point, StatisticsStore

__all__ = ["Point", "StatisticsStore"]
