"""Inflating payloads, without Spark."""

import gzip
import zlib

import pytest

from sluicemq.formats.compression import inflate


@pytest.mark.parametrize("compress", [gzip.compress, zlib.compress])
def test_only_a_whole_stream_within_the_limit_is_inflated(compress):
    packed = compress(b"x" * 1_000)
    assert inflate(packed, 1_000) == inflate(packed + b"\0") == b"x" * 1_000
    with pytest.raises(ValueError, match="more than 999 bytes"):
        inflate(packed, 999)
    for damaged in (*(packed[:size] for size in range(len(packed))), packed * 2, packed[:-1] + b"?"):
        with pytest.raises(ValueError, match="damaged"):
            inflate(damaged)
