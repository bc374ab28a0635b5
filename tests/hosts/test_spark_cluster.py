"""The router and the sink on a standalone Spark cluster that loses one of its two workers."""

import pytest

from tests.chaos import history
from tests.hosts.commands import wait_for
from tests.hosts.recipe import H3, WORKERS, follow, prepare
from tests.hosts.traffic import checked_traffic
from tests.hosts.units import GATEWAY_UNITS, SINK, Unit, get, run_only, start_only, wait_ready

pytestmark = [pytest.mark.hosts, pytest.mark.timeout(1800)]

JOBS = Unit(H3, "router"), SINK
MASTER = "spark://h3:7077"


def start_daemon(host, arguments):
    host.write("/etc/spark/spark-defaults.conf", f"spark.master {MASTER}\nspark.worker.timeout 20\n")
    host.sh(
        "systemd-run --collect --unit=spark -p DynamicUser=yes -p StateDirectory=spark"
        " -E SPARK_HOME=/opt/sluicemq/spark -E SPARK_CONF_DIR=/etc/spark"
        f" /opt/sluicemq/spark/bin/spark-class org.apache.spark.deploy.{arguments} --host {host.name}"
    )


def live_workers():
    workers = get(f"http://{H3.address}:8080/json/").json()["workers"]
    return {worker["host"] for worker in workers if worker["state"] == "ALIVE"}


@pytest.fixture(autouse=True)
def _spark(_machines):
    start_only(*GATEWAY_UNITS)
    try:
        start_daemon(H3, "master.Master")
        for host in WORKERS:
            prepare(host)
            # Either has enough slots for both jobs.
            start_daemon(host, f"worker.Worker {MASTER} --cores 20 --memory 4g --work-dir /var/lib/spark")
        wait_for("the workers", lambda: len(live_workers()) == len(WORKERS))
        H3.sh("echo SPARK_CONF_DIR=/etc/spark >> /etc/sluicemq/cluster.env")
        yield
    finally:
        start_only(*GATEWAY_UNITS)
        follow("Settings", H3)
        for host in WORKERS:
            host.kill()
        H3.sh("systemctl stop spark")


def test_an_unplugged_worker(results):
    run_only(*JOBS, *GATEWAY_UNITS)
    surviving, lost = WORKERS
    assert int(lost.sh("pgrep --count --full '[C]oarseGrainedExecutorBackend'")) == len(JOBS)
    with checked_traffic(results) as traffic, traffic.failure([lost], history.ROUTER, history.SINK):
        traffic.timeline.announce(f"unplug {lost.name}")
        lost.unplug()
        traffic.wait_flowing(300)
        wait_for("the master to notice", lambda: live_workers() == {surviving.name})
        stored = SINK.metric("sluicemq_sink_stored_total")
        wait_for("the sink to write", lambda: SINK.metric("sluicemq_sink_stored_total") > stored, 180)
        wait_ready(*JOBS)
