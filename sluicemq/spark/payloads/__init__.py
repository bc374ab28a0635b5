"""Converts payloads to typed columns with native expressions, and says what it rejects (docs/payloads.md).

A payload is *plain* if Spark's JSON parser reads it by our rules. Most are, and are parsed once. Any other is first
rewritten as JSON that the parser reads correctly, which also finds its errors. Both steps get the schema as a
constant, so the plan has no checks for each field. The expressions are generated as SQL, because Spark 3.5 has
`try_cast` only there.

sql          literals, named values, and Spark's JSON parser
kinds        walks and maps the types of a schema
scalars      numbers, times and other single values
plain        the regular expression that recognizes plain payloads
rewriting    takes other payloads apart, and checks each value
conversion   a payload's text → its value and its errors
texts        a payload's bytes → its text
columns      the columns that `read` adds
"""
