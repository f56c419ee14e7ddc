"""
The layers of a container as one tree, by both ways of mounting an overlay: a call for each layer, and, as on the
kernels of Debian 12, one text for all. Long paths take the second way on every kernel.
"""

import shutil

import needs
import pytest

pytestmark = needs.SHIM


@pytest.mark.parametrize("folder", ["short", "x" * 200 + ",:\\/" + "y" * 100])
def test_an_overlay_of_layers_that_the_host_does_not_see(make, tmp_path, rootfs, folder):
    # Long paths take the classic mount, as kernels before 6.5 do for all.
    top, upper, work = (tmp_path / folder / n for n in ("top", "upper", "work"))
    for d in (top, upper, work):
        d.mkdir(parents=True)
    (top / "etc").mkdir()
    (top / "etc/plain").write_text("from the top\n")
    c = make(
        "cat /etc/plain; echo new > /written; ls /bin/busybox",
        shim={"overlay": {"lower": [str(top), str(rootfs)], "upper": str(upper), "work": str(work)}},
        spec=lambda s: s.pop("root"),
    )
    c.shim["log"] = {"path": str(c.dir / "json.log")}
    assert c.run()["exit_code"] == 0
    assert c.output() == "from the top\n/bin/busybox\n"
    assert (upper / "written").read_text() == "new\n"


def test_a_hundred_layers_with_long_paths(make, tmp_path, rootfs):
    """Together they are far longer than the text that the classic mount takes."""
    folder = tmp_path / ("x" * 200) / ("y" * 60)
    layers = [folder / f"{i}" for i in range(125)]
    for layer in layers:
        layer.mkdir(parents=True)
        (layer / f"from{layer.name}").touch()
    shutil.copytree(rootfs, folder / "base", symlinks=True)
    lower = [str(layer) for layer in [*layers, folder / "base"]]
    c = make("ls -d /from* | wc -l", shim={"overlay": {"lower": lower}}, spec=lambda s: s.pop("root"))
    c.shim["log"] = {"path": str(c.dir / "json.log")}
    assert c.run()["exit_code"] == 0
    assert c.output() == "125\n"
