"""Replay and what-if analysis: routes past messages with a historical or modified subscription table.

replay        the Python API, for notebooks
records       a range of messages, from Kafka or the archive
table         the table at a point in time, with what-if changes
destinations  the Kafka topics that a replay writes to
run           a resumable replay into Kafka topics
job           the command `python -m routing.replay`

Nothing here writes to a Kafka topic that gateways read.
"""
