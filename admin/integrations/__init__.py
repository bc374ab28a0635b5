"""The parts of `sluicemq integrate` that need the embedded stack or Kafka: the check and the Spark job."""
