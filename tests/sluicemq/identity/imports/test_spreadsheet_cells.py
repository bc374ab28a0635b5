"""Exported cells survive a spreadsheet."""

import pytest

from sluicemq.identity.imports.spreadsheet_cells import escape_cell, unescape_cell


@pytest.mark.parametrize(
    "value", ["1.10", "1,50", "3E-4", "1e5", "12-1", "1/2", "10:30", "007", "123456789012"]
)
def test_a_value_that_reads_as_a_number_or_date_is_escaped(value):
    assert escape_cell(value) == f"'{value}"
    assert unescape_cell(escape_cell(value)) == value


@pytest.mark.parametrize("value", ["0", "42", "12345678901", "pump-7", "1a"])
def test_other_values_are_unchanged(value):
    assert escape_cell(value) == value
