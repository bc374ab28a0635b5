"""The edge role: terminates MQTT and talks to Kafka. It imports no other program, and never pyspark."""
