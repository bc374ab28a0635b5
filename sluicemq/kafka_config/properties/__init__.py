"""Reads client.properties files, in Java or librdkafka spelling."""
