"""Administration of MQTT clients through Kafka and the session store, without contacting a gateway.

An in-memory view follows the compacted topics of sessions, subscriptions and retained messages. Commands go to
the session owners, and messages are published through the delayed-message schedulers.
"""
