"""Shared subscriptions: one dispatcher for each group chooses the member that gets a message (docs/adr/0013).

`dispatch` decides, `dispatcher` runs it in a consumer group, and `commits` writes the results.
"""
