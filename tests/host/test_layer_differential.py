"""Containers have the same files as with dockerd 26.1, whatever the shape of the image's layers."""

import random

import differentiallib
import layershapes
import needs
import pytest
from differentiallib import Refused, base_layer, directory, hardlink, image_archive, member, tar
from layershapes import BIND_SERVICE, raw, xattrs
from waiting import chosen_seed

pytestmark = [*needs.ENGINE, pytest.mark.slow, pytest.mark.peers]


@pytest.fixture(scope="module")
def engines(daemon, tmp_path_factory):
    with differentiallib.engines(daemon, tmp_path_factory.mktemp("peer")) as both:
        for engine in both.shoald, both.dockerd:  # keeps the base layer unpacked
            assert differentiallib.load(engine, image_archive(base_layer(), name="base:1", author="base")) is None
        yield both


def differences(engines, layers):
    """Maps each path that differs to what shoald and dockerd have there."""
    ours, theirs = engines.files(image_archive(base_layer(), *layers))
    assert not isinstance(theirs, Refused), theirs
    assert not isinstance(ours, Refused), ours
    # dockerd's containers list a whiteout that hides nothing, although it cannot be opened.
    theirs = {path: facts for path, facts in theirs.items() if facts["mode"] != "listed, but missing"}
    return {path: (ours.get(path), theirs.get(path)) for path in {*ours, *theirs} if ours.get(path) != theirs.get(path)}


def each_of(shapes):
    return pytest.mark.parametrize("layers", shapes.values(), ids=[name.replace(" ", "-") for name in shapes])


@each_of(layershapes.shapes())
def test_a_shape_gives_the_same_files(engines, layers):
    assert differences(engines, layers) == {}


@pytest.mark.parametrize("number", range(20))
def test_random_layers_give_the_same_files(engines, number):
    rng = random.Random(f"{chosen_seed()} {number}")
    assert differences(engines, [layershapes.random_layer(rng) for _ in range(5)]) == {}


@each_of(layershapes.broken_shapes())
def test_both_refuse_a_broken_layer(engines, layers):
    assert engines.observe(image_archive(base_layer(), *layers), lambda daemon: None) == (Refused(), Refused())


@each_of({"old sparse format": [tar(layershapes.old_sparse_member("f", [(i * 9, b"x") for i in range(6)], 99))],
          "name twice": [tar(member("f"), member("f"))],
          "contiguous file": [tar(raw("f", b"x", type=b"7"))],
          "whiteout after its file": [tar(member("f"), member(".wh.f"))],
          "member below a whiteout": [tar(member(".wh.f"), member("f/g"))]})
def test_shoal_also_accepts_what_earlier_releases_did(engines, layers):
    ours, theirs = engines.files(image_archive(base_layer(), *layers))
    assert b"f" in ours and theirs == Refused()


def test_the_documented_differences(engines):
    layer = tar(xattrs({"security.capability": BIND_SERVICE}) + member("capable"), hardlink("link", "capable"),
                xattrs({"trusted.note": b"1"}) + member("trusted"),
                xattrs({"user.overlay.x": b"1"}) + member("overlay"),
                directory("was", mtime=5), member("/was"), member("same"))
    assert set(differences(engines, [layer])) == {b"capable", b"link", b"trusted", b"overlay", b"was"}
