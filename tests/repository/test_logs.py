"""No payload or secret is passed to a logger."""

import ast
from collections.abc import Iterator

import pytest

from admin.stack.wheel import SOURCE, packages

_LEVELS = {"debug", "info", "warning", "error", "exception", "critical", "log"}
_SECRET = {
    "payload",
    "password",
    "secret",
    "token",
    "value",
    "authentication_data",
    "get_secret_value",
    "correlation_data",
}


def logged(tree: ast.AST) -> Iterator[tuple[int, str]]:
    """(line, name) of every name passed to a logger, including within f-strings and calls."""
    for node in ast.walk(tree):
        if not (isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute)):
            continue
        owner = node.func.value
        if (
            node.func.attr in _LEVELS
            and isinstance(owner, ast.Name)
            and owner.id in ("log", "_log", "logger")
        ):
            for given in [*node.args, *(keyword.value for keyword in node.keywords)]:
                for part in ast.walk(given):
                    if isinstance(part, ast.Attribute):
                        yield node.lineno, part.attr
                    elif isinstance(part, ast.Name):
                        yield node.lineno, part.id


def test_the_scanner_finds_logged_names() -> None:
    tree = ast.parse('log.warning("%s", packet.payload, extra={"a": f"{token}"})')
    assert {name for _, name in logged(tree)} >= {"payload", "token"}


@pytest.mark.integration
@pytest.mark.parametrize("package", packages())
def test_no_payload_password_or_token_is_logged(package: str) -> None:
    found = [
        (str(file.relative_to(SOURCE)), line, name)
        for file in (SOURCE / package).rglob("*.py")
        for line, name in logged(ast.parse(file.read_text("utf-8")))
        if name in _SECRET
    ]
    assert found == []
