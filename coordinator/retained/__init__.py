"""The cluster's retained messages, and the reads that edges request. Start with `service`."""
