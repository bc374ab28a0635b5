"""The edge's side of sessions: it asks the owner of a client id for the session, and reports the end."""
