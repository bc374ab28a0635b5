"""Sparkplug B messages as a table of metrics (docs/sparkplug.md).

protocol   the protobuf messages, and their parser
values     a metric's value, by its data type
details    a metric's quality, flags, properties and parameters
nodes      an edge node's births and sequence; turns its messages into rows
metrics    runs that in Spark, for batches and streams

The first four and `sluicemq.formats.compression` are pickled by value, so executors need no SluiceMQ. They must import
nothing else of it.
"""
