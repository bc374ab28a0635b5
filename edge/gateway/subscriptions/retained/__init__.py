"""Reads retained messages from the coordinator, and sends them in order with live ones (I9). Start with `service`."""
