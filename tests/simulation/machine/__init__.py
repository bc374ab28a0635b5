"""What an operating system gives a node: threads, clocks and sockets. Nothing here knows of MQTT or Kafka."""
