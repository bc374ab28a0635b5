"""The reference of `sluicemq.spark`, from its signatures and docstrings."""

import ast
import inspect
import re
from collections.abc import Iterator
from itertools import pairwise
from textwrap import dedent
from typing import Any

import sluicemq.spark
from tools.reference.markdown import escape, table

_TABLES = {"Args": ("Argument", "Meaning"), "Raises": ("Error", "Cause")}


def blocks() -> dict[str, str]:
    """A section for each public name."""
    names = sorted(sluicemq.spark.__all__, key=lambda name: (name[0].isupper(), name))
    return {"names": "\n\n".join(part for name in names for part in _section(getattr(sluicemq.spark, name)))}


def _section(value: Any) -> Iterator[str]:
    node: Any = ast.parse(dedent(inspect.getsource(value))).body[0]
    if isinstance(node, ast.FunctionDef):
        yield f"## {node.name}"
        yield from _function(node)
        return
    yield f"## class {node.name}"
    yield from _docstring(node)
    fields = [
        (f"`{ast.unparse(field)}`", ast.literal_eval(after.value) if isinstance(after, ast.Expr) else "")
        for field, after in pairwise([*node.body, None])
        if isinstance(field, ast.AnnAssign) and not ast.unparse(field).startswith("_")
    ]
    if fields:
        yield table(("Field", "Meaning"), fields)
    for method in node.body:
        if isinstance(method, ast.FunctionDef) and not method.name.startswith("_"):
            yield f"### {node.name}.{method.name}"
            yield from _function(method)


def _function(node: ast.FunctionDef) -> Iterator[str]:
    arguments = re.split(r", (?![^\[]*\])", ast.unparse(node.args).replace("=", " = "))
    lines = "".join(f"    {argument},\n" for argument in arguments if argument != "self")
    yield f"```text\n{node.name}(\n{lines}) -> {ast.unparse(node.returns or ast.Constant(None))}\n```"
    yield from _docstring(node)


def _docstring(node: ast.FunctionDef | ast.ClassDef) -> Iterator[str]:
    text = re.sub(r"docs/([\w-]+)\.md", r"[\1](\1.md)", ast.get_docstring(node) or "")
    for paragraph in text.split("\n\n"):
        title, _, body = paragraph.partition(":\n")
        if title in _TABLES:
            entries = (entry.split(": ", 1) for entry in re.split(r"\n(?=\S)", dedent(body)))
            yield table(_TABLES[title], ((f"`{name}`", meaning) for name, meaning in entries))
        else:
            yield escape(paragraph)
