"""The Spark job between MQTT and users' Kafka topics (docs/kafka-integrations.md).

job          the process
integration  keeps one integration's query running, and reports its state
query        one run of that query
records      its transforms, from the expressions of `read_stream` and `write_stream`
positions    how far it has read
"""
