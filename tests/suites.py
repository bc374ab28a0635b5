"""Which tests get the marks `system`, `slow` and `long` by their path, besides those that carry one."""

from __future__ import annotations

SYSTEM_PATHS = (
    "tests/admin/cli/test_up.py",
    "tests/admin/stack/test_kafka.py",
    "tests/admin/stack/test_wheel.py",
    "tests/bench/chaos/test_run.py",
    "tests/cluster/",
    "tests/docs/deployment/",
    "tests/docs/test_tutorial.py",
    # Every test in these five files starts its own cluster of gateways.
    "tests/coordinator/shares/applications/test_on_kafka.py",
    "tests/edge/gateway/delivery/applications/test_on_kafka.py",
    "tests/coordinator/sessions/test_cluster.py",
    "tests/coordinator/shares/test_appends.py",
    "tests/coordinator/shares/test_dispatcher.py",
    "tests/live/failures/",
    "tests/live/test_spark_cluster.py",
    "tests/notebooks/",
    "tests/packaging/",
    "tests/routing/hooks/test_on_kafka.py",
    "tests/slow_kafka/",
    "tests/upgrade/",
)

SLOW_PATHS = (
    "tests/admin/cli/test_up.py",
    "tests/admin/stack/test_sink.py",
    "tests/bench/chaos/test_run.py",
    "tests/cluster/",
    "tests/docs/test_tutorial.py",
    "tests/library/",
    "tests/live/",
    "tests/notebooks/",
    "tests/packaging/test_alerts_example.py",
    "tests/packaging/test_spark_wheel.py",
    "tests/packaging/test_wheel_install.py",
    "tests/routing/",
    "tests/sinks/",
    "tests/slow_kafka/",
    "tests/upgrade/",
)
"""The system tests here start a stack, a Spark job or three brokers. They never run beside one another."""

LONG_PATHS = (
    "tests/live/test_initial_messages.py::test_mosquitto_sub_removes_a_retained_tree",
    "tests/routing/hooks/test_failures.py::test_any_expression_on_any_payload_gives_its_value_or_a_report",
    "tests/routing/hooks/test_hooks.py::test_a_lookup_enriches[jdbc",
    "tests/routing/hooks/test_hooks.py::test_a_lookup_enriches[parquet",
    "tests/routing/hooks/test_check.py",
    "tests/routing/hooks/test_reloading.py",
    "tests/routing/replay/test_replay.py::test_an_archive_is_replayed_in_order",
    "tests/routing/replay/test_replay.py::test_an_interrupted_replay_into_kafka_resumes",
    "tests/routing/replay/test_replay.py::test_explain_lists_receivers_and_their_routes",
    "tests/routing/replay/test_replay.py::test_the_command_prints_receivers",
    "tests/routing/routes/test_views.py",
    "tests/sinks/archive/test_archive.py::test_a_conflicting_commit_is_rejected",
    "tests/sinks/archive/test_archive.py::test_compaction_does_not_affect_readers",
    "tests/sinks/test_persisted.py::test_a_restored_store_catches_up[sqlite",
    "tests/sinks/test_persisted.py::test_an_emptied_store_is_rebuilt_from_the_log[sqlite",
    "tests/sinks/test_persisted.py::test_messages_acknowledged_in_the_same_batch_cost_no_writes[sqlite",
    "tests/sinks/test_persisted.py::test_the_sink_waits_for_an_unavailable_store[sqlite",
    "tests/stores/test_expiry.py::test_a_queue_agrees_with_a_list[postgresql",
)
"""Only `make test-long` runs these: slow Spark tests off the delivery path, and slow variants of other tests."""

LONG_SYSTEM_PATHS = (
    "tests/admin/cli/test_up.py",
    "tests/admin/console/test_layout.py",
    "tests/admin/stack/test_sink.py",
    "tests/bench/chaos/test_run.py",
    "tests/cluster/test_gateway_groups.py",
    "tests/cluster/test_growing.py",
    "tests/cluster/test_installed_demo.py",
    "tests/cluster/test_router_failover.py",
    "tests/cluster/test_security.py::test_all_clients_log_in_and_reveal_no_secret",
    "tests/cluster/test_security.py::test_the_spark_api_works_with_the_documented_acls",
    "tests/cluster/test_sink_failover.py",
    "tests/cluster/test_topic_replication.py",
    "tests/docs/test_tutorial.py",
    "tests/live/failures/test_first_start.py",
    "tests/live/failures/test_pile.py",
    "tests/live/failures/test_router_obstacles.py",
    "tests/live/failures/test_stale_table.py",
    "tests/live/test_console.py",
    "tests/live/test_console_pages.py",
    "tests/live/test_spark_cluster.py",
    "tests/notebooks/test_notebooks.py::test_notebook_runs_against_a_broker",
    "tests/notebooks/test_notebooks.py::test_notebook_runs_standalone",
    "tests/packaging/test_alerts_example.py",
    "tests/routing/hooks/",
    "tests/routing/test_backlogs.py",
    "tests/routing/supervision/test_checkpoints.py",
    "tests/routing/test_fences.py",
    "tests/routing/test_recovery.py",
    "tests/routing/supervision/test_supervision.py",
    "tests/sinks/",
)
"""Only `make test-long` runs the system tests here. tests/repository/test_ci.py names those that must stay in CI."""


def is_system_test(item):
    """Whether a test is in one of these paths, or drives a browser."""
    return item.nodeid.startswith(SYSTEM_PATHS) or "browser" in item.fixturenames


def is_slow_test(item):
    """Whether it is a system test in one of the slow paths."""
    return item.get_closest_marker("system") is not None and item.nodeid.startswith(SLOW_PATHS)


def is_long_test(item):
    """Whether a test is in one of the long paths."""
    is_system = item.get_closest_marker("system") is not None
    return item.nodeid.startswith(LONG_PATHS + LONG_SYSTEM_PATHS if is_system else LONG_PATHS)
