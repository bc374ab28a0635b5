"""Single-pass substitution of `${…}` placeholders.

Substituted values are not scanned again, so `${username}` inside a client id stays literal.
"""

import re
from collections.abc import Collection, Mapping

_PLACEHOLDER = re.compile(r"\$\{([^}]*)\}")


def placeholders_in(template: str) -> list[str]:
    """The names in `${…}`, in their order."""
    return _PLACEHOLDER.findall(template)


def check_template(template: str, known: Collection[str]) -> None:
    """Raise ValueError if a template has an unknown placeholder."""
    for name in placeholders_in(template):
        if name not in known:
            choices = ", ".join(f"${{{each}}}" for each in known)
            raise ValueError(f"unknown placeholder ${{{name}}}: use one of {choices}")


def fill(template: str, values: Mapping[str, str | None]) -> str | None:
    """Substitute the placeholders; None if any of their values is missing."""
    if any(values[name] is None for name in placeholders_in(template)):
        return None
    return _PLACEHOLDER.sub(lambda match: values[match[1]] or "", template)
