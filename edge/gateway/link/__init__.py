"""An edge's Kafka clients: its downlinks and, without a coordinator in the process, its uplink."""
