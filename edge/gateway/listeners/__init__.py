"""The TCP, TLS and WebSocket listeners."""
