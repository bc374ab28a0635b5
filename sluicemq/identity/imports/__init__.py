"""Imports credentials, rules and blocked clients from CSV and Mosquitto's files, and exports credentials."""
