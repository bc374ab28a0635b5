"""Moves the records of edges' uplinks and of `tbmq.msg.inbox` into the cluster's logs, exactly once.

`records` validates them, `sources` decides their effects, `commits` writes those in one transaction, and `peers` passes
requests to the event loop. `service` runs these steps as a member of a consumer group.
"""
