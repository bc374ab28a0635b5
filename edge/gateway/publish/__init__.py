"""The path of a PUBLISH from a connection to Kafka."""
