"""Publishes the messages in `tbmq.msg.delayed` when they are due, each once (docs/adr/0021-delayed-publish.md)."""
