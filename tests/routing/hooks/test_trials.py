"""What each hook does to a sample of messages."""

from datetime import UTC, datetime

import pytest

from routing.hooks.trials import count_effects
from sluicemq.contracts.hook_trial import HookCounts
from tests.routing.hooks.test_hooks import hooks, rule, sql

pytestmark = pytest.mark.integration

HOOKS = (
    sql("SELECT topic FROM messages WHERE topic != 'debug'")
    + sql(
        "SELECT if(topic = 'json', to_json(parse_json(string(payload))), string(payload)) AS payload FROM messages"
    )
    + rule("SELECT 'copy' AS topic FROM messages WHERE topic IN ('json', 'debug')", name="copies")
)


def test_each_hook_is_counted_on_what_the_earlier_ones_leave(spark, tmp_path):
    messages = [(b"debug", b""), (b"plain", b"x"), (b"json", b"{ }"), (b"json", b"{")]
    common = {"headers": [{"key": "qos", "value": b"1"}], "partition": 1, "timestamp": datetime.now(UTC)}
    sample = [common | {"key": key, "value": value, "offset": at} for at, (key, value) in enumerate(messages)]
    counts, left = count_effects(spark, hooks(spark, tmp_path, HOOKS).configuration, sample)
    assert counts[1].error.startswith("MALFORMED_RECORD")
    assert counts == (
        HookCounts("transformations[0]", 4, dropped=1),
        HookCounts("transformations[1]", 3, changed=1, dropped=1, failed=1, error=counts[1].error),
        HookCounts("rule copies", 2, derived=1),
    )
    assert [(record["key"], record["value"]) for record in left] == [(b"plain", b"x"), (b"json", b"{}")]
