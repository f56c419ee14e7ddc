"""
Runs docs/tasks/install-without-internet.md as it is printed, on the servers of guidelib.py, which reach no registry.
test_tutorial.py runs upgrade-shoal.md.
"""

import pytest
from guidelib import OFFLINE, Admin, Servers, load_nginx
from manuallib import blocks

pytestmark = pytest.mark.slow


def test_servers_without_internet_get_shoal_and_the_images_from_the_first(make_cluster):
    swarm = make_cluster(4, 0, formed=False, kind=Servers)
    swarm.prepare()
    admin = Admin(swarm, {})

    swarm.install("m4", swarm.version)  # as the computer with internet access
    load_nginx(swarm, "m4")
    admin.log_in("m4")
    admin.read(OFFLINE)
    admin.follow("apt install")
    swarm.copy_home(swarm.base / "home-m4/admin/images.tar", "m1", "images.tar")
    swarm.switch_off("m4")

    swarm.install("m1", swarm.version)
    (swarm.base / "home-m1/admin/compose.yaml").write_text(blocks(OFFLINE, "yaml")[0])
    admin.log_in("m1")
    admin.follow()
    admin.check("sudo shoal service ps --filter desired-state=running --format '{{.Node}}' shop_web | sort",
                "m1\nm2\nm3\n")
    assert len(swarm.running("m1", "shop_web")) == 3
