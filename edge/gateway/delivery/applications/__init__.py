"""Delivery to persistent APPLICATIONs, each from its own Kafka topic (ADR 12).

`readers` consumes the topics, `feed` sends one client's messages, `reading` tracks its progress, and `reporting` sends
that to the session's owner.
"""
