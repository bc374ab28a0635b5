"""Shared subscriptions under crashes: each QoS 2 message goes to exactly one member."""

from contextlib import ExitStack

from tests.live.failures.kills import Scene
from tests.live.failures.subscriber import Subscriber, subscriber
from tests.live.peers import eventually

MESSAGES = 400


def together(members: list[Subscriber]) -> list[str]:
    return [payload for member in members for payload in member.payloads]


def check_given_once(pair: list[Subscriber], qos: int, sent: list[str]) -> None:
    """A group's members have all messages between them; at QoS 2 each of them once, and each member in order."""
    came = together(pair)
    if qos == 1:
        assert sorted(set(came), key=int) == sent
        return
    assert sorted(came, key=int) == sent
    for member in pair:
        assert member.payloads == sorted(member.payloads, key=int)


async def each_message_reaches_one_member(scene: Scene) -> None:
    """There are several groups at either QoS, so that either gateway dispatches some of them."""
    flows = [(await scene.connect(scene.near), f"{scene.topic}/{qos}", qos) for qos in (1, 2)]
    groups = {(name, qos): f"$share/{name}/{topic}" for name in "abcd" for _, topic, qos in flows}
    with ExitStack() as at_end:
        members = {
            (name, qos): [
                at_end.enter_context(subscriber(scene, f"member-{name}{qos}{n}", filter)) for n in range(2)
            ]
            for (name, qos), filter in groups.items()
        }
        sent = await scene.publish_across_kill(flows, MESSAGES // 2)
        await scene.restart()
        for (name, qos), pair in members.items():
            await eventually(lambda pair=pair: len(set(together(pair))) == len(sent), groups[name, qos], 120)
            check_given_once(pair, qos, sent)
