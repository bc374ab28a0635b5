"""Which Kafka topics are synced to disk before a write is acknowledged (ADR 66).

Replicas protect a record from a power cut. A topic with one replica has only `flush.messages`, under which Kafka syncs
each batch before it acknowledges it or shows it to a reader. So no stored position can be beyond what is on disk.
"""

FSYNC_VARIABLE = "SLUICEMQ_FSYNC"
FLUSH = "flush.messages"
SYNCED = "1"
UNSYNCED = str(2**63 - 1)
"""Kafka's default."""
VOLATILE = str(2**63 - 2)
"""Like `UNSYNCED`, for a topic whose only reader loses power with the broker. A repair leaves this value alone."""

VOLATILE_TOPICS = ("msg.downlink.basic.{node}", "msg.downlink.persisted.{node}")
"""What a node on the broker's machine can lose. It reads these from their end, and stores no position in them.

No transaction may write them: a lost marker would leave it open for good.
"""
INTERNAL_TOPICS = ("__consumer_offsets", "__transaction_state")
"""Kafka's own. Unsynced, a transaction could survive in some of its topics only, or without its group's offsets."""
