"""Sparkplug B messages as a table of metrics (docs/sparkplug.md).

protocol   the protobuf messages
values     a metric's value, by its data type
nodes      an edge node's births and sequence; turns its messages into rows
metrics    runs that in Spark, for batches and streams

The first three are pickled by value, so executors need no SluiceMQ. They must import nothing else of it.
"""
