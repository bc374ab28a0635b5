"""The router: a Spark Structured Streaming job that joins every message against the subscription table.

`job` is the composition root, and `pipeline.route` is the plan for both batch and stream. Its steps are in
`sluicemq.router_steps`, and its table in `sluicemq.routes`. It runs no Python per message, and imports no other
program.
"""
