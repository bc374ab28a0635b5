"""Delivery to persistent DEVICEs (docs/adr/0008).

`streams` receives their messages from the forwarders, `buffer` holds one client's, `feed` sends them, and
`acknowledgements` writes the outcome back to `tbmq.msg.persisted`.
"""
