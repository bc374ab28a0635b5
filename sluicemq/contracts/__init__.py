"""What the broker's programs exchange: Kafka topics, their records, and the link between edge and coordinator.

It builds on `sluicemq.formats`, which has the part that users' Spark jobs need too. Unlike that, it is not in the small
wheel, and may use msgspec and the latest Python. It imports no framework or client, because every program loads it.
"""
