"""Administration of Kafka: ACLs, inspection, and changes to existing topics."""
