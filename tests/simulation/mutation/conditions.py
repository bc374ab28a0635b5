"""Finds the conditions in a module's functions, and replaces their values while the module stays loaded.

A condition becomes `(A if condition else B)`. It is still evaluated, so its side effects remain.
"""

import ast
import inspect
import re
from collections import Counter
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from types import CodeType

_PREDICATE = re.compile(r"_*(is|has|have|may|can|was|needs)_\w+|isinstance|bool|any|all")
"""The name of a truth value, or of a function that returns one."""


@dataclass(frozen=True)
class Condition:
    """A test without `and`, `or` and `not`."""

    module: str
    function: str
    text: str
    occurrence: int
    """Among those of its function with the same text."""
    line: int

    @cached_property
    def name(self):
        """It stays the same when other code changes."""
        return f"{self.module}:{self.function}: {self.text}" + f" ({self.occurrence})" * (self.occurrence > 1)


def conditions_of(module):
    """In the order of the source."""
    rewriter = _Rewriter(module.__name__, lambda _condition: None)
    rewriter.visit(_parse(module))
    return rewriter.found


def rewrite(module, values_of):
    """`values_of` takes a condition, and returns the expressions for a true and for a false one, or None to keep it.

    The function objects stay, so the change also reaches whoever has imported or registered them.

    Returns:
        All of the module's new code objects.
    """
    tree = _Rewriter(module.__name__, values_of).visit(_parse(module))
    compiled = compile(ast.fix_missing_locations(tree), module.__file__, "exec", dont_inherit=True)
    codes = list(_nested_in(compiled))
    by_place = {(code.co_qualname, code.co_firstlineno): code for code in codes}
    for function in _functions_in(vars(module), module):
        old = function.__code__
        if old.co_filename == module.__file__ and old.co_name != "<lambda>":
            function.__code__ = by_place[old.co_qualname, old.co_firstlineno]
    return codes


def _parse(module):
    return ast.parse(Path(module.__file__).read_text("utf-8"))


def _nested_in(code):
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield constant
            yield from _nested_in(constant)


def _functions_in(namespace, module):
    for name, member in list(namespace.items()):
        if isinstance(member, type):
            is_defined_here = member.__module__ == module.__name__ and member.__name__ == name
            yield from _functions_in(vars(member), module) if is_defined_here else ()
        elif isinstance(member, property):
            yield from filter(inspect.isfunction, (member.fget, member.fset))
        elif isinstance(member, cached_property):
            yield member.func
        elif callable(member) or isinstance(member, classmethod):
            yield from filter(inspect.isfunction, [inspect.unwrap(member)])


class _Rewriter(ast.NodeTransformer):
    def __init__(self, module, values_of):
        self.found = []
        self._module, self._values_of = module, values_of
        self._scopes, self._occurrences, self._tests = [], Counter(), set()

    def visit(self, node):
        if isinstance(node, ast.Assert):  # It decides nothing.
            return node
        if isinstance(node, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
            self._scopes.append(node)
            self.generic_visit(node)
            return self._scopes.pop()
        self._tests.update(_tests_in(node, is_test=node in self._tests))
        is_in_function = bool(self._scopes) and not isinstance(self._scopes[-1], ast.ClassDef)
        if not (is_in_function and self._is_condition(node)):
            return self.generic_visit(node)
        condition = self._add(node)
        self.generic_visit(node)
        values = self._values_of(condition)
        return node if values is None else ast.copy_location(ast.IfExp(node, *values), node)

    def _is_condition(self, node):
        if isinstance(node, ast.BoolOp | ast.Constant) or _is_negation(node):
            return False
        return node in self._tests or isinstance(node, ast.Compare)

    def _add(self, node):
        place = ".".join(scope.name for scope in self._scopes), ast.unparse(node)
        self._occurrences[place] += 1
        self.found.append(Condition(self._module, *place, self._occurrences[place], node.lineno))
        return self.found[-1]


def _tests_in(node, is_test):
    """The children of which only the truth is used. In `name or default`, the values themselves are."""
    match node:
        case ast.If() | ast.While() | ast.IfExp():
            return [node.test]
        case ast.comprehension():
            return node.ifs
        case ast.match_case(guard=ast.expr() as guard):
            return [guard]
        case ast.UnaryOp(op=ast.Not()):
            return [node.operand]
        case ast.BoolOp():
            return [operand for operand in node.values if is_test or _is_predicate(operand)]
    return []


def _is_negation(node):
    return isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Not)


def _is_predicate(node):
    match node:
        case ast.Call(func=called):
            return _is_predicate(called)
        case ast.Name(id=name) | ast.Attribute(attr=name):
            return _PREDICATE.fullmatch(name) is not None
    return False
