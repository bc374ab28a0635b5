"""Answers "why does this client not get that message?".

`inquiry` collects the facts from the cluster, `causes` names the cause, and `near_misses` finds a mistyped filter.
"""
