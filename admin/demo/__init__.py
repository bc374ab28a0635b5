"""The demo: publishes weather readings of two cities and verifies their delivery to each subscriber."""
