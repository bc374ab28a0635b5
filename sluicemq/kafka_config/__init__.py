"""How to reach Kafka: client properties, time limits and the options of Spark's connector.

It has no Kafka client, so it is in the small wheel. The clients that use these settings are in `sluicemq.kafka_io`.
"""
