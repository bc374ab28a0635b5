"""The edge role: terminates MQTT, and reaches the cluster only through a link. Start with `gateway`."""
