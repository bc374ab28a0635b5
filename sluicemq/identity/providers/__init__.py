"""Authentication providers: basic, X.509, JWT, HTTP and SCRAM. User guide: docs/authentication.md.

Each maps a connection attempt to success, skipped or failure. `identity.settings` builds them and `identity.chain`
runs them. They never expose or log a client's secrets.
"""
