"""The quotas that running nodes report as nearly full; pure."""

from admin.cluster.states import StateView
from admin.formatting import size
from sluicemq.contracts import quotas
from sluicemq.contracts.quotas import QuotaUsage

_SUBJECTS = {
    quotas.RETAINED: "retained messages",
    quotas.RETAINED_BYTES: "retained messages",
    quotas.DELAYED: "delayed messages",
    quotas.DELAYED_BYTES: "delayed messages",
    quotas.WILL_BYTES: "large wills",
    quotas.SESSIONS: "sessions",
    quotas.APPLICATIONS: "APPLICATION sessions",
    quotas.SUBSCRIPTIONS: "subscriptions",
    quotas.SUBSCRIPTION_BYTES: "subscriptions",
    quotas.SHAPES: "filter shapes",
}


def nearly_full(view: StateView) -> dict[str, QuotaUsage]:
    """By setting, the highest usage that a node reports."""
    reported = [quota for state in view.running_nodes() for quota in state.quotas]
    reported.sort(key=lambda quota: (quota.setting, quota.ratio))
    return {quota.setting: quota for quota in reported if quota.setting in _SUBJECTS}


def describe(usage: QuotaUsage) -> str:
    """The state of a quota and the remedy, without a full stop."""
    used, limit = (
        size(amount) if usage.setting.endswith("_BYTES") else f"{amount:,}"
        for amount in (usage.used, usage.limit)
    )
    whose = ""
    remedy = "remove some"
    if usage.client_id is not None:
        whose = f" of client {usage.client_id!r}"
        remedy = "check the client"
    state = "full" if usage.ratio >= 1 else "nearly full"
    return (
        f"The quota of {_SUBJECTS[usage.setting]}{whose} is {state} ({used} of {limit}), and what exceeds it is"
        f" rejected: {remedy}, or raise {usage.setting}"
    )
