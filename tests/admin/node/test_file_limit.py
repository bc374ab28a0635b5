"""A node can hold as many connections as the hard open-file limit allows."""

import resource

from admin.node import server


def test_a_node_raises_its_soft_limit(monkeypatch):
    seen = []

    async def serve(_config):
        seen.append(resource.getrlimit(resource.RLIMIT_NOFILE))

    monkeypatch.setattr(server, "serve", serve)
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (1024, hard))
    try:
        server.run(None)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
    assert seen[0][0] > 1024
