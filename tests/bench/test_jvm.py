"""Parsing JVM heap reports."""

from bench.jvm import live_bytes, used_areas

SAID = """\
4711:
 def new generation   total 196608K, used 1024K [0x0000000080000000, 0x000000008d550000, 0x00000000aaaa0000)
  eden space 174784K,   0% used [0x0000000080000000, 0x0000000080000000, 0x000000008aab0000)
  from space 21824K,   0% used [0x000000008aab0000, 0x000000008aab0000, 0x000000008c000000)
 tenured generation   total 436928K, used 2048K [0x00000000aaaa0000, 0x00000000c5550000, 0x0000000100000000)
   the space 436928K,  34% used [0x00000000aaaa0000, 0x00000000b3d1c1a8, 0x00000000b3d1c200)
 Metaspace       used 113000K, committed 114000K, reserved 1179648K
  class space    used 14000K, committed 15000K, reserved 1048576K
"""


def test_live_bytes_sum_both_heap_generations() -> None:
    assert live_bytes(SAID) == 3072 * 1024


def test_memory_areas_are_read_by_column_name() -> None:
    said = "  OC    OU    MC    MU  CGC\n 64.0  10.5  32.0  20.0  -\n"
    assert used_areas(said) == {"old generation": 10_752, "metaspace": 20_480}
    assert used_areas(said.replace("20.0", "-")) == {"old generation": 10_752}
    assert used_areas("") == used_areas("4711 not found\n") == {}
