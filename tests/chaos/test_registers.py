"""
Whatever happens to managers, no acknowledged write is lost and no read is wrong: clients use services as registers
while managers are killed, stand still, are cut off and change their role; then their histories are judged.
"""

import pytest
from breaking import break_things, wait_mended
from registers import Registers


@pytest.fixture(name="swarm", params=[3, 5], ids=["three managers", "five managers"])
def swarm_fixture(request, make_cluster):
    return make_cluster(request.param, 0)


def test_no_write_is_lost(swarm, chance, seconds):
    with Registers(swarm, chance) as registers:
        break_things(swarm, chance, seconds)
    wait_mended(swarm)
    assert registers.check() > 0
