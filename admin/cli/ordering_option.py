"""`--ordering-rule`, for the commands that create, check or grow a cluster's topics."""

from typing import Annotated

import typer

from admin.errors import UsageError, reported_as
lazy from sluicemq.contracts.ordering import OrderingRules
lazy from sluicemq.formats.errors import ContractError

OrderingRule = Annotated[
    list[str] | None,
    typer.Option(
        "--ordering-rule",
        metavar="RULE",
        help="Keep related topics in one order: a pattern such as `devices/{id}/#`, `sparkplug` or `none`."
        " Repeatable; an existing cluster's rules change only by growing.",
        show_default="the cluster's rules; sparkplug and tenant-sparkplug for a new one",
    ),
]


def ordering_rules(given: list[str] | None) -> OrderingRules | None:
    """The rules of the option, or None without it; raises UsageError if one is invalid."""
    with reported_as(UsageError, ContractError):
        return OrderingRules.parse(given) if given else None
