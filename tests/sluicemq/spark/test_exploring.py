"""Topic patterns, without Spark."""

from sluicemq.formats.topics import matches
from sluicemq.spark.exploring.patterns import find_patterns


def test_devices_become_wildcards():
    expected = {
        "tele/+/SENSOR": ["tele/kitchen/SENSOR", "tele/hall/SENSOR"],
        "tele/+/STATE": ["tele/kitchen/STATE", "tele/hall/STATE"],
        "zigbee2mqtt/+": ["zigbee2mqtt/0x00158d0001", "zigbee2mqtt/0x00158d0002"],
        "zigbee2mqtt/bridge/state": ["zigbee2mqtt/bridge/state"],
        "+/status": ["shellyplug-a1b2/status", "shellyplug-c3d4/status"],
        "city/+": [f"city/{letter}" for letter in "abcdefghijklmnopqrstuvwxyz"],
        "$SYS/broker/uptime": ["$SYS/broker/uptime"],
        "/" * 5_000: ["/" * 5_000],
    }
    found = find_patterns(topic for topics in expected.values() for topic in topics)
    assert {pattern: set(topics) for pattern, topics in found.items()} == {
        pattern: set(topics) for pattern, topics in expected.items()
    }
    assert all(matches(pattern, topic) for pattern, topics in found.items() for topic in topics)


def test_words_among_many_variable_levels_are_data():
    """The topics have the form of Helsinki's vehicle positions."""
    signs = ["Kamppi", "Pasila", "Itäkeskus (M)", "Rautatientori", "Otaniemi", "Terminal 2", "Eira"]
    topics = [
        f"/hfp/v2/journey/vp/bus/{bus % 4:04}/{bus:05}/{500 + bus}/{bus % 2}/{signs[bus % 7]}/07:{bus:02}/{rest}"
        for bus in range(30)
        for rest in (f"11{bus % 9}/4/60;24/{bus % 5}/73", f"EOL/3/60;25/19/{bus % 6}", "/0///")
    ]
    assert list(find_patterns(topics)) == ["/hfp/v2/journey/vp/bus" + "/+" * 11]
    kinds = ["shellies/+/relay/0", "shellies/+/input/1", "site/+/+/+/state", "site/+/+/+/alarm"]
    assert set(find_patterns(kind.replace("+", name) for kind in kinds for name in ("a1", "b2"))) == set(
        kinds
    )
