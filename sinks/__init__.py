"""Sinks: Spark jobs that store persistent clients' queues, published messages and statistics.

job         the session sink; its logic is in `persisted`
archive, messages, historical
            the other sinks, each with its own job
several     any combination of them in one process
integrations
            the job between MQTT and users' Kafka topics

Built on `sluicemq.contracts`, `sluicemq.stores` and pyspark. It imports no other program.
"""
