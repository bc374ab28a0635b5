"""Values without their secrets, for display."""

import json
import re
from typing import Any

MASK = "***"

_DATABASE_URL = re.compile(r"(sqlite|postgres(ql)?|mysql|mariadb)(\+\w+)?://")
_SECRET_NAME = re.compile(r"pass|pwd|secret|token|key|credential|auth", re.IGNORECASE)
_PLACEHOLDER = re.compile(r"\$\{\w+\}")


def masked(value: Any, *, is_secret: bool = False) -> Any:
    """Hide a secret, the password and query of a URL, and table entries that are named like secrets."""
    if value is None or value == "":
        return value
    if is_secret and not (isinstance(value, str) and _DATABASE_URL.match(value)):
        return MASK
    if isinstance(value, str) and value.lstrip().startswith("{"):
        try:
            value = json.loads(value)
        except ValueError, RecursionError:
            return MASK
    if isinstance(value, dict):
        return {name: masked(inner, is_secret=_looks_secret(name, inner)) for name, inner in value.items()}
    if isinstance(value, list | tuple):
        return [masked(inner) for inner in value]
    return _masked_url(value) if isinstance(value, str) else value


def _looks_secret(name: str, value: Any) -> bool:
    return bool(_SECRET_NAME.search(name)) and not _PLACEHOLDER.fullmatch(str(value))


def _masked_url(text: str) -> str:
    """Mask without a URL parser: a password with an unescaped `/`, `?`, `#` or `@` must stay hidden too."""
    scheme, separator, rest = text.partition("://")
    if not separator:
        return re.sub(r"(?<=:).*(?=@)|(?<=password=).*", MASK, text, flags=re.DOTALL)
    login, at, location = rest.rpartition("@")
    if "?" in login:  # The @ may end a password or be inside a query value.
        return f"{scheme}://{MASK}"
    if at:
        user, colon, _ = login.partition(":")
        login = f"{user}:{MASK}" if colon else MASK
    path, question, _ = location.partition("?")
    return f"{scheme}://{login}{at}{path}{question and f'?{MASK}'}"
