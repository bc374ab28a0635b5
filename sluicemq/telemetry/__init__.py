"""Metrics, health checks and logging for all components."""
