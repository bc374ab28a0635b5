"""Starts only as many connects as the node can finish (I21).

    accepted socket ──► `ConnectAdmission` ──► handshake ──► `ConnectQueue` ──► authentication, session, SUBSCRIBE
                        waits unread                         waits for a place

Both stages shed load by delaying or closing, never with a CONNACK: some clients do not retry after a refusal.
"""
