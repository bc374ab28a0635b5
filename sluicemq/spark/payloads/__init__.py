"""Converts payloads to typed columns with native expressions, and says what it rejects (docs/payloads.md).

Spark's JSON parser only splits a container into the texts of its parts. Each part is then converted by itself, so one
bad field spares the others. The expressions are generated as SQL, because Spark 3.5 has `try_cast` only there.

sql          literals, and named intermediate results
scalars      numbers, times and other single values
containers   objects, arrays and maps, and the whole payload
columns      the columns that `read` adds
"""
