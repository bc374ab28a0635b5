"""Describes a syntax error in JSON that a person wrote. It never quotes the text, which may hold a secret."""

from json import JSONDecodeError


def describe_json_error(error: Exception) -> str:
    """The line, column and cause of what `json.loads` raised."""
    if not isinstance(error, JSONDecodeError):
        return "it is nested too deeply" if isinstance(error, RecursionError) else "a value cannot be read"
    rest = error.doc[error.pos :]
    cause = error.msg[:1].lower() + error.msg[1:].removesuffix(" at").removesuffix(" starting")
    if "trailing comma" in error.msg:
        cause = "remove the trailing comma"
    elif rest.startswith(("//", "/*", "#")):
        cause = "remove the comment"
    elif rest.startswith(("'", "\u201c", "\u201d")):
        cause = "use straight double quotes"
    return f"line {error.lineno}, column {error.colno}: {cause}"
