"""Publishes the messages in `tbmq.msg.delayed` when they are due, each once (ADR 21)."""
