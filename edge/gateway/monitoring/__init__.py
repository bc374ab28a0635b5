"""Metrics, `$SYS` topics, status reports and tracing."""
