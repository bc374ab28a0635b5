"""Replay and what-if analysis: routes past messages with a historical or modified subscription table.

replay   the Python API, for notebooks
records  a range of messages, from Kafka or the archive
table    the table at a point in time, with what-if changes
"""
