"""The router: a Spark Structured Streaming job that joins every message against the subscription table.

`job` is the composition root, and `pipeline.route` is the plan for both batch and stream. Routing runs no Python per
message, and nothing here imports `edge`, `sinks` or `admin`.
"""
