"""Authentication and authorization: credentials, rules, admin users, and blocked and unauthorized clients.

Gateways query the identity database; the CLI and API manage it. It never connects to Kafka.
User guide: docs/identity.md.
"""
