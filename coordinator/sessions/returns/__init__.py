"""Returns a member's queued messages to its share groups (ADR 13).

Only the session's owner does that. Its transaction writes a message to the group and removes it from the session, and
is ordered with the grants, so no connection sends a message that has returned.

`state` decides what to read and applies the result, `reader` reads it, and `scheduler` runs the reads in threads.
"""
