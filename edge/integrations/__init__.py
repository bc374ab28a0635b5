"""The worker of `sluicemq integrate`. A bridge or webhook is an MQTT client with an APPLICATION's session (ADR 58)."""
