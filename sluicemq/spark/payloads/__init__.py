"""Converts payloads to typed columns with native expressions, and says what it rejects (docs/payloads.md).

A payload is *plain* if Spark's JSON parser reads it by our rules. Most are, and are parsed once. Any other is
taken apart and checked value by value: by `containers`, which is faster, or for a large schema by `rewriting`, whose
plan does not grow with the schema. The expressions are generated as SQL, because Spark 3.5 has `try_cast` only there.

sql          literals, named values, and Spark's JSON parser
kinds        walks and maps the types of a schema
scalars      numbers, times and other single values
numbers      keeps the text of numbers that the parser would respell
plain        the regular expression that recognizes plain payloads
fields       finds the fields of a struct, in any letter case
containers   converts other payloads with an expression for each container
rewriting    converts them with one loop for all containers
conversion   a payload's text → its value and its errors
texts        a payload's bytes → its text
columns      the columns that `read` adds
"""
