"""Migration from Mosquitto: its password hashes, password files and ACL files."""
