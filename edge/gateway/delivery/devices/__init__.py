"""Delivery to persistent DEVICEs (ADR 8).

`streams` receives their messages from the forwarders, `buffer` holds one client's, `feed` sends them, and
`acknowledgements` writes the outcome back to `tbmq.msg.persisted`.
"""
