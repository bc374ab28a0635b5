"""Shared subscriptions: one dispatcher for each group chooses the member that gets a message (ADR 13).

`dispatch` decides, `dispatcher` runs it in a consumer group, and `commits` writes the results.
"""
