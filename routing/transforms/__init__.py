"""Transforms, DataFrame → DataFrame; the select at the start and the end of each is its contract.

Expressions that do not change between generations are cached for their session. Each node of one takes several calls
into the JVM, which a takeover would wait for.
"""
