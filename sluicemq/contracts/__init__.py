"""Definitions shared by all components: the topic grammar, Kafka topics and Kafka record formats.

This package must not import a framework, a client or another SluiceMQ package: gateways, the router, sinks and
notebooks all use it, and must not inherit each other's dependencies.
"""
