"""Monitoring of an edge, a coordinator, or both in one process.

Each role describes itself with `Indicators`. `Observed` serves them over HTTP, and `StatusReporter` writes them to
Kafka. Nothing here is on a message's path.
"""
