"""How to reach Kafka: client properties, time limits and the options of Spark's connector. It has no Kafka client."""
