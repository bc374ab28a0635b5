"""Finds the subscriptions that apply to a message. No I/O, and no knowledge of connections."""
