"""One table for each section of the settings catalog."""

import ast
import inspect
from collections.abc import Iterator
from itertools import pairwise

from sluicemq.configuration.catalog import SECTIONS
from sluicemq.configuration.model import Section
from tools.reference.markdown import literal, table

_HEADER = ("Key", "Variable", "Default", "Description")


def blocks() -> dict[str, str]:
    """The tables by the section's class name."""
    return {section.__name__: table(_HEADER, _rows(section)) for section in SECTIONS}


def _rows(section: type[Section]) -> Iterator[tuple[str, ...]]:
    declaring = [base for base in section.__mro__ if base.__module__ == section.__module__]
    descriptions = {name: text for base in declaring for name, text in _field_docstrings(base)}
    for name, setting in section.settings().items():
        if name not in descriptions:
            raise ValueError(f"{section.__name__}.{name} has no description. Add a docstring below it.")
        field = setting.field
        default = "required" if field.is_required() else literal(field.get_default(call_default_factory=True))
        yield literal(setting.key), literal(setting.variable), default, descriptions[name]


def _field_docstrings(section: type) -> Iterator[tuple[str, str]]:
    # pydantic's use_attribute_docstrings would make every process parse the source at startup.
    (definition,) = ast.parse(inspect.getsource(section)).body
    for pair in pairwise(ast.iter_child_nodes(definition)):
        match pair:
            case ast.AnnAssign(target=ast.Name(id=name)), ast.Expr(value=ast.Constant(value=str(text))):
                yield name, text
