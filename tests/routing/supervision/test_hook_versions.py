"""A message is routed under one version of the hooks, whichever router routes it again."""

from hypothesis import example, given
from hypothesis import strategies as st

from routing.hooks.configuration import HooksConfiguration, Lookup, Rule, Statement, Transformation
from routing.supervision.generations import Generation
from routing.supervision.hook_versions import HookVersions
from routing.supervision.planning import QueryPlan

LOOKUPS = (Lookup("devices", "jdbc", ("id",), options={"password": "secret"}),)
MOVING = HooksConfiguration(LOOKUPS, (Transformation("file", Statement("SELECT 'new' AS topic", "file")),))
DERIVING = HooksConfiguration(LOOKUPS, rules=(Rule("copy", 1, Statement("SELECT 'copy' AS topic", "file")),))
NONE = HooksConfiguration()


class Log:
    value = None

    def load_hooks(self):
        return self.value

    def store_hooks(self, value):
        self.value = value


def router(log, **options):
    return HookVersions(log, lambda _: None, **options)


def steps_by_offset(versions, configuration, start, end):
    """What a query that starts now does to each message from `start` to the second after `end`."""
    hooks = versions.for_plan(
        QueryPlan(generation=Generation(1, {0: start}), source_ends={0: end}), configuration
    )
    found = {}
    for offset in range(start, end + 2):
        earlier = (replaced.configuration for replaced in hooks.replaced if offset < replaced.ends[0])
        found[offset] = steps(next(earlier, hooks.configuration))
    return found


def steps(configuration):
    return configuration.transformations, configuration.rules


@given(
    st.lists(st.tuples(st.sampled_from(["edit", "crash", "stop"]), st.sampled_from([MOVING, DERIVING, NONE])))
)
@example([("edit", MOVING), ("edit", NONE), ("crash", NONE)])
def test_no_message_gets_two_versions(events):
    log, routed = Log(), {}
    versions = router(log)
    for start, (event, configuration) in enumerate(events):
        end = 2 * start
        if event == "stop":
            versions.store({0: end})
        if event != "edit":
            versions = router(log)
        found = steps_by_offset(versions, configuration, start, end)
        assert found[end] == steps(configuration)
        assert all(routed.setdefault(offset, applied) == applied for offset, applied in found.items())
        assert b"secret" not in log.value


def test_what_is_published_after_a_stop_gets_the_next_hooks():
    stopped = router(log := Log())
    steps_by_offset(stopped, NONE, 0, 0)
    stopped.store({0: 1})
    found = steps_by_offset(router(log), MOVING, 0, 9)
    assert [found[0], found[1]] == [steps(NONE), steps(MOVING)]


def test_old_hooks_that_make_no_progress_are_given_up():
    steps_by_offset(router(log := Log()), MOVING, 0, 0)
    starts = [steps_by_offset(router(log), DERIVING, 0, 9)[0] for _ in range(2)]
    assert starts == [steps(MOVING), steps(DERIVING)]


def test_a_router_that_warms_up_beside_the_active_one_stores_nothing():
    steps_by_offset(router(log := Log(), may_store=lambda: False), MOVING, 0, 0)
    assert log.value is None
