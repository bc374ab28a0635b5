"""Reading the checkpoint folder of a router of release 9f661f1."""

import pytest

from admin.errors import AdminError
from admin.upgrade.router_position import position_on_disk
from sluicemq.contracts.router_record import PositionRecord
from tests.routing.fake_cluster import TOPICS, write_commit


@pytest.fixture
def folder(tmp_path):
    resumed = '{"behind": {"0": 5, "1": 7}, "caught-up": {"0": 5, "1": 9}}'
    generation = f'{{"number": 2, "offsets": {{"0": 100, "1": 9}}, "resumed": {resumed}}}'
    (tmp_path / "generation.json").write_text(generation)
    (tmp_path / "quarantine.json").write_text('["gone"]')
    write_commit(tmp_path / "2", 300)
    return tmp_path


def test_the_position_follows_the_last_commit(folder):
    assert position_on_disk(folder / "absent", TOPICS.publishes) is None
    assert position_on_disk(folder, TOPICS.publishes) == PositionRecord(
        2, {"0": 300, "1": 9}, resumed={"behind": {"0": 300, "1": 7}}, quarantine=("gone",)
    )


@pytest.mark.parametrize("content", ["", "null", 'v1\n{}\n{"tbmq.msg.all": {"0": 3'])
def test_damage_to_other_files_only_lengthens_the_replay(folder, content):
    for name in ("2/offsets/0", "quarantine.json"):
        (folder / name).write_text(content)
    position = position_on_disk(folder, TOPICS.publishes)
    assert (position.offsets, position.quarantine) == ({"0": 100, "1": 9}, ())


@pytest.mark.parametrize("content", ["", "{", "[]", '{"number": 1}'])
def test_a_damaged_generation_file_is_named(folder, content):
    (folder / "generation.json").write_text(content)
    with pytest.raises(AdminError, match=r"generation\.json"):
        position_on_disk(folder, TOPICS.publishes)
