"""The view of who is in which group."""

from coordinator.subscriptions.groups import Member, ShareGroups
from sluicemq.contracts.session_event import APPLICATION, DEVICE
from sluicemq.contracts.subscription_record import APPLICATION_KIND, DEVICE_KIND, SubscriptionRecord

G = "$share/g/a/+"


def record(client_id: str, online: bool = True, group: str | None = "g") -> SubscriptionRecord:
    return SubscriptionRecord(client_id, "a/+", "n", 1, group, kind=DEVICE_KIND, online=online)


def test_members_join_go_offline_and_leave() -> None:
    groups = ShareGroups()
    groups.put(record("a"))
    groups.put(record("b"))
    groups.put(record("c", group=None))
    assert groups.members(G) == (Member("a", "n", 1, True), Member("b", "n", 1, True))
    assert groups.take_changed() == {G}
    assert groups.take_changed() == set()
    groups.put(record("a", online=False))
    assert groups.members(G)[0].is_online is False
    groups.remove("a", G)
    groups.remove("b", "a/+")
    groups.remove("nobody", G)
    assert [member.client_id for member in groups.members(G)] == ["b"]
    assert groups.take_changed() == {G}
    groups.remove("b", G)
    assert groups.members(G) == ()


def test_applications_are_not_members() -> None:
    groups = ShareGroups()
    groups.put(SubscriptionRecord("a", "a/+", "n", 1, "g"))
    groups.put(SubscriptionRecord("a", "a/+", "n", 1, "g", kind=APPLICATION_KIND, target="a.slw"))
    assert groups.members(G) == ()


def test_only_members_of_the_same_kind_can_take_over() -> None:
    groups = ShareGroups()
    for device, application, expected in (("a", "x", False), ("b", "y", True)):
        groups.put(record(device, online=False))
        groups.put(SubscriptionRecord(application, "a/+", "n", 1, "g", kind=APPLICATION_KIND, target="a.slw"))
        assert groups.has_taker("x", G, APPLICATION) == expected
        assert not groups.has_taker("a", G, DEVICE)  # the other is offline
