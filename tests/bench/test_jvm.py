"""Parsing JVM heap reports."""

from bench.jvm import used_areas


def test_memory_areas_are_read_by_column_name() -> None:
    said = "  OC    OU    MC    MU  CGC\n 64.0  10.5  32.0  20.0  -\n"
    assert used_areas(said) == {"old generation": 10_752, "metaspace": 20_480}
    assert used_areas(said.replace("20.0", "-")) == {"old generation": 10_752}
    assert used_areas("") == used_areas("4711 not found\n") == {}
