"""The administration HTTP API, used by the console and by scripts.

It talks only to Kafka and the databases, never to a gateway, so any number of instances can run.
"""
