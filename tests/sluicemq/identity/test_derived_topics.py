"""A deny rule also holds where the broker repeats its messages."""

import pytest

from sluicemq.identity.answers import Rules
from sluicemq.identity.rules import Permissions

BIRTH = "spBv1.0/secret/NBIRTH/n"
DEAD_LETTERS = "$integrations/alarms/dead-letters"


@pytest.mark.parametrize(
    ("denied", "copy", "other"),
    [
        ("spBv1.0/secret/#", f"$sparkplug/certificates/{BIRTH}", "$sparkplug/certificates/spBv1.0/open/#"),
        ("+/secret/#", f"$sparkplug/certificates/{BIRTH}", "$sparkplug/certificates/spBv1.0/open/#"),
        ("eu/acme/#", "$tenant/eu/acme/$aws/things/7", "$tenant/eu/globex/$aws/#"),
        ("acme/spBv1.0/secret/#", f"$tenant/acme/$sparkplug/certificates/{BIRTH}", "$tenant/acme/$aws/#"),
        ("alarms/secret", DEAD_LETTERS, "$sparkplug/#"),
    ],
)
def test_a_copy_of_a_denied_message_is_denied(denied, copy, other):
    rules = (".*", f"(?deny){denied}")
    permissions = Permissions(Rules(rules, rules), "c", None)
    assert not permissions.may_receive(copy)
    assert not permissions.accepts(f"{copy.partition('/')[0]}/#")
    assert permissions.accepts(other)
    assert permissions.publish(copy)


@pytest.mark.parametrize("rule", ["(?filter)$integrations/alarms/#", r"\$integrations/alarms/.*"])
def test_a_rule_that_names_the_dead_letters_allows_them(rule):
    assert Permissions(Rules(subscribe=("(?filter)#", rule, "(?deny)secret")), "c", None).accepts(
        DEAD_LETTERS
    )
