"""A site with an empty spool and no link."""

import pytest

from tests.edge.gateway.spool.harness import Site


@pytest.fixture
async def site(tmp_path):
    site = Site(tmp_path / "spool")
    await site.restart()
    yield site
    await site.stop()
    assert not site.fatal
