"""Several routers in one stack."""

from unittest.mock import Mock

import pytest

from admin.errors import PartError
from admin.stack.data_folder import DataFolder
from admin.stack.embedded import Stack
from admin.stack.ports import LOOPBACK, free_ports
from admin.stack.router import router_part
from routing.supervision.metrics import RouterMetrics
from routing.supervision.router_stats import STANDBY, RouterStats
from sluicemq.telemetry.server import serving


def test_the_active_router_is_found_and_stopped_last(tmp_path):
    ports = dict(zip(("router", "router2"), free_ports(2), strict=True))
    urls = {name: f"http://{LOOPBACK}:{port}/metrics" for name, port in ports.items()}
    stack = Stack([], "", tmp_path, Mock(names=["kafka", *ports]), metrics=urls)
    stats = RouterStats(STANDBY)
    with serving(RouterMetrics(stats).registry, (LOOPBACK, ports["router2"]), {}):
        assert stack.routers_in_role("standby") == ["router2"]
        with pytest.raises(PartError, match="0 routers are active"):
            stack.active_router(0)
        stats.activated(took_over=True)
        assert stack.active_router() == "router2"
        stack.stop_standbys()
    stack.supervisor.stop_part.assert_called_once_with("router")


def test_the_heap_is_set_only_on_request(tmp_path):
    for heap, expected in ((None, []), (2048, ["spark.driver.memory=2048m", "spark.executor.memory=2048m"])):
        command = router_part(DataFolder(tmp_path, lock=-1), "localhost:1", 1, heap=heap).command
        assert [word for word in command if ".memory=" in word] == expected
