"""Container options on a real shoald: the init layer, shared namespaces and volumes, image mounts, block I/O."""

import hashlib
import io
import json
import os
import stat
import tarfile
from pathlib import Path

import needs
import pytest
from enginelib import IMAGE, docker_sdk, kill, state
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.slow]

BLKIO = Path("/sys/fs/cgroup/blkio")


def create(daemon, host, command="sleep 1000", **config):
    """Creates a container through the API, because the docker CLI validates some modes itself."""
    body = {"Image": IMAGE, "Cmd": ["sh", "-c", command], "HostConfig": {"NetworkMode": "none", **host}, **config}
    return daemon.client().api.create_container_from_config(body)["Id"]


def start(daemon, host, command="sleep 1000"):
    ident = create(daemon, host, command)
    daemon.docker("start", ident)
    return ident


def refusal(daemon, host, **config):
    with pytest.raises(docker_sdk.errors.APIError) as caught:
        create(daemon, host, **config)
    return caught.value.status_code, caught.value.explanation


def namespace(daemon, ident, kind):
    return os.readlink(f"/proc/{state(daemon, ident)['Pid']}/ns/{kind}")


def processes(daemon, ident):
    return [row[1] for row in daemon.client().api.top(ident)["Processes"]]


def names_in(chunks):
    with tarfile.open(fileobj=io.BytesIO(b"".join(chunks))) as tar:
        return {m.name.rstrip("/"): m for m in tar}


def test_dockerenv_and_mtab_exist_and_are_no_changes(daemon, name):
    script = "stat -c '%a %s %u' /.dockerenv; readlink /etc/mtab; grep -c ' /proc proc' /etc/mtab"
    shown = daemon.docker("run", "--name", name, "--read-only", "-u", "7", IMAGE, "sh", "-c", script)
    assert shown.splitlines()[:2] == ["755 0 0", "/proc/mounts"]
    assert daemon.docker("diff", name) == ""
    image = daemon.docker("commit", name)
    assert not {".dockerenv", "etc/mtab"} & set(layer_names(daemon, image))


def test_diff_lists_their_removal(daemon, name):
    daemon.docker("run", "--name", name, IMAGE, "rm", "/.dockerenv", "/etc/mtab")
    assert daemon.docker("diff", name).splitlines() == ["D /.dockerenv", "C /etc", "D /etc/mtab"]


def test_an_image_does_not_hide_them(daemon, name):
    daemon.docker("run", "--name", name, IMAGE, "sh", "-c", "rm /.dockerenv /etc/mtab; touch /etc/mtab")
    image = daemon.docker("commit", name)
    assert daemon.docker("run", "--rm", image, "sh", "-c", "cat /.dockerenv && readlink /etc/mtab") == "/proc/mounts"


def test_an_unusual_etc_keeps_its_mode(daemon, name):
    daemon.docker("run", "--name", name, IMAGE, "chmod", "775", "/etc")
    image = daemon.docker("commit", name)
    assert daemon.docker("run", "--rm", image, "stat", "-c", "%a", "/etc", "/etc/mtab") == "775\n777"


@pytest.mark.parametrize("change", [
    "ln -s /run/missing/resolv.conf /copy/etc/resolv.conf",
    "ln -s /run/missing/resolv.conf /copy/etc/resolv.conf && chown 7:7 /copy/etc",
    "mv /copy/etc /copy/config && ln -s config /copy/etc",
])
def test_generated_files_are_mounted_in_an_unusual_etc(daemon, name, change):
    script = f"mkdir -p /copy/etc && cp -a /bin /copy && {change} && tar -cf /root.tar -C /copy ."
    daemon.docker("run", "--name", name, IMAGE, "sh", "-c", script)
    api = daemon.client().api
    with tarfile.open(fileobj=io.BytesIO(b"".join(api.get_archive(name, "/root.tar")[0]))) as tar:
        api.import_image_from_data(tar.extractfile("root.tar").read(), repository=name)
    shown = daemon.docker("run", "--rm", "--read-only", "-h", "own", "--dns", "192.0.2.1", name,
                          "/bin/cat", "/etc/hostname", "/etc/resolv.conf")
    assert shown.startswith("own\n") and "192.0.2.1" in shown


def test_an_export_has_empty_mount_points(daemon):
    exported = names_in(daemon.client().api.export(create(daemon, {})))
    assert [exported[f"etc/{file}"].size for file in ("hosts", "hostname", "resolv.conf")] == [0, 0, 0]


def image_of_layers(daemon, tag, count):
    """Loads the test image with as many more layers as make `count`. Layer N adds the file /N."""
    def add(tar, member, data):
        info = tarfile.TarInfo(member)
        info.size = len(data)
        tar.addfile(info, io.BytesIO(data))

    with tarfile.open(fileobj=io.BytesIO(b"".join(daemon.client().api.get_image(IMAGE)))) as tar:
        layers = [tar.extractfile(path).read() for path in json.load(tar.extractfile("manifest.json"))[0]["Layers"]]
    while len(layers) < count:
        layer = io.BytesIO()
        with tarfile.open(fileobj=layer, mode="w") as tar:
            add(tar, str(len(layers) + 1), b"")
        layers.append(layer.getvalue())
    config = daemon.client().api.inspect_image(IMAGE)
    diff_ids = [f"sha256:{hashlib.sha256(layer).hexdigest()}" for layer in layers]
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for i, layer in enumerate(layers):
            add(tar, f"{i}.tar", layer)
        add(tar, "config.json", json.dumps({"os": "linux", "architecture": config["Architecture"], "config": {},
                                            "rootfs": {"type": "layers", "diff_ids": diff_ids}}).encode())
        add(tar, "manifest.json", json.dumps([{"Config": "config.json", "RepoTags": [tag],
                                               "Layers": [f"{i}.tar" for i in range(count)]}]).encode())
    list(daemon.client().api.load_image(archive.getvalue()))


def test_the_init_layer_fits_beside_the_most_layers(daemon, name):
    image_of_layers(daemon, f"{name}:1", 125)  # LIMIT_IMAGE_LAYERS
    host = {"Mounts": [image_mount(f"{name}:1", "/i")]}
    ident = create(daemon, host, "ls /125 /i/125 /.dockerenv", Image=f"{name}:1")
    assert len(daemon.docker("start", "-a", ident).split()) == 3
    assert "125" in names_in(daemon.client().api.get_archive(ident, "/125")[0])
    assert {"125", ".dockerenv", "etc/mtab"} <= set(names_in(daemon.client().api.export(ident)))
    assert ".dockerenv" not in daemon.docker("diff", ident)


def layer_names(daemon, image):
    """Returns the member names of the image's top layer."""
    saved = io.BytesIO(b"".join(daemon.client().api.get_image(image)))
    with tarfile.open(fileobj=saved) as tar:
        top = json.load(tar.extractfile("manifest.json"))[0]["Layers"][-1]
        return list(names_in([tar.extractfile(top).read()]))


@pytest.mark.parametrize("field, kind", [("PidMode", "pid"), ("IpcMode", "ipc"), ("UTSMode", "uts")])
def test_a_namespace_is_new_or_the_hosts_or_a_donors(daemon, field, kind):
    hosts = os.readlink(f"/proc/self/ns/{kind}")
    donor = start(daemon, {"IpcMode": "shareable"})
    assert namespace(daemon, donor, kind) != hosts
    for mode, expected in (("host", hosts), (f"container:{donor}", namespace(daemon, donor, kind))):
        ident = start(daemon, {field: mode})
        assert namespace(daemon, ident, kind) == expected
        assert daemon.docker("exec", ident, "readlink", f"/proc/self/ns/{kind}") == expected
    assert daemon.docker("exec", donor, "hostname") == donor[:12]


@pytest.mark.parametrize("mode", ["host", "container"])
@pytest.mark.parametrize("how", [["kill"], ["stop", "-t", "1"], ["rm", "-f"]], ids=lambda how: how[0])
def test_ending_a_container_ends_its_processes_and_no_others(daemon, mode, how):
    donor = start(daemon, {}, "sleep 1000 & exec sleep 1001")
    ident = start(daemon, {"PidMode": mode if mode == "host" else f"container:{donor}"},
                  "setsid sleep 1002 & sleep 1003 & exec sleep 1004")
    daemon.docker("exec", "-d", ident, "sleep", "1005")
    wait_for("all processes run", lambda: len(processes(daemon, ident)) == 4 and len(processes(daemon, donor)) == 2)
    own, others = processes(daemon, ident), processes(daemon, donor)
    daemon.docker(*how, ident)

    def alive(pid):
        try:
            return bool(Path(f"/proc/{pid}/cmdline").read_bytes())  # a zombie has none
        except OSError:
            return False

    wait_for("its processes have exited", lambda: not any(map(alive, own)))
    assert all(map(alive, others))


def test_a_container_exits_with_its_pid_donor(daemon):
    donor = start(daemon, {})
    ident = start(daemon, {"PidMode": f"container:{donor}"})
    daemon.docker("kill", donor)
    assert daemon.docker("wait", ident) == "137"
    assert f"{donor} is not running" in daemon.run("start", ident).stderr
    daemon.docker("start", donor)
    kill(daemon)
    daemon.start()
    daemon.docker("start", ident)
    assert namespace(daemon, ident, "pid") == namespace(daemon, donor, "pid")


def test_shm_follows_the_ipc_mode(daemon):
    donor = start(daemon, {"IpcMode": "shareable", "ShmSize": 1 << 20})
    second = start(daemon, {"IpcMode": f"container:{donor}"})
    third = start(daemon, {"IpcMode": f"container:{second}"})
    daemon.docker("exec", third, "sh", "-c", "echo shared >/dev/shm/file")
    assert daemon.docker("exec", donor, "cat", "/dev/shm/file") == "shared"
    daemon.docker("rm", "-f", donor)
    assert daemon.docker("exec", second, "cat", "/dev/shm/file") == "shared"
    assert "size=1024k" in daemon.docker("exec", second, "grep", "/dev/shm", "/proc/mounts")
    assert "/dev/shm" not in daemon.docker("exec", start(daemon, {"IpcMode": "none"}), "cat", "/proc/mounts")
    device = daemon.docker("exec", start(daemon, {"IpcMode": "host"}), "stat", "-c", "%d", "/dev/shm")
    assert int(device) == os.stat("/dev/shm").st_dev


@pytest.mark.parametrize("mode", ["private", "none"])
def test_an_ipc_donor_must_be_shareable(daemon, mode):
    ident = create(daemon, {"IpcMode": f"container:{start(daemon, {'IpcMode': mode})}"})
    assert "non-shareable IPC (hint: use IpcMode:shareable" in daemon.run("start", ident).stderr


@pytest.mark.parametrize("host, config, text", [
    ({"PidMode": "none"}, {}, "invalid PID mode: none"),
    ({"PidMode": "container:"}, {}, "invalid PID mode: container:"),
    ({"IpcMode": "other"}, {}, "invalid IPC mode: other"),
    ({"UTSMode": "other"}, {}, "invalid UTS mode: other"),
    ({"UTSMode": "host"}, {"Hostname": "a"}, "conflicting options: hostname and the UTS mode"),
    ({"UTSMode": "host"}, {"Domainname": "a"}, "conflicting options: domainname and the UTS mode"),
    ({"IpcMode": "host", "Sysctls": {"kernel.shmmax": "1"}}, {}, "would affect the whole host"),
    ({"BlkioWeight": 5}, {}, "Range of blkio weight is from 10 to 1000"),
    ({"BlkioDeviceReadBps": [{"Path": "/dev/null", "Rate": 1}]}, {}, "not a block device"),
    ({"BlkioDeviceWriteBps": [{"Path": "/no/such", "Rate": 1}]}, {}, "No such file"),
    ({"BlkioDeviceReadIOps": [{"Path": "/dev/null", "Rate": -1}]}, {}, "Rate is negative"),
    ({"BlkioDeviceWriteIOps": [7]}, {}, "BlkioDeviceWriteIOps"),
    ({"BlkioDeviceReadBps": [{"Rate": 10}]}, {}, "absolute Path"),
    ({"VolumesFrom": ["nobody"]}, {}, "No such container: nobody"),
    ({"VolumesFrom": ["nobody:nocopy"]}, {}, "invalid mode: nocopy"),
    ({"Mounts": [{"Type": "image", "Target": "/i"}]}, {}, "Source must not be empty"),
    ({"Mounts": [{"Type": "volume", "Target": "/i", "ImageOptions": {}}]}, {}, "ImageOptions must not be specified"),
    *(({"Mounts": [{"Type": kind.lower(), "Source": "v", "Target": "/v", f"{kind}Options": {"Subpath": path}}]}, {},
       "subpath must be a relative path") for kind in ("Volume", "Image") for path in ("..", "a/./../../b", "/a")),
    ({"Mounts": [{"Type": "tmpfs", "Target": "/../t"}]}, {}, "leads outside the container"),
    ({"Binds": ["v:/../t"]}, {}, "/../t leads outside"),
    ({}, {"Volumes": {"/../t": {}}}, "/../t leads outside"),
    ({"Tmpfs": {"/a/../../t": ""}}, {}, "leads outside the container"),
    ({"Tmpfs": {"/a/..": ""}}, {}, "destination can't be '/'"),
    ({"MaskedPaths": ["/../etc"]}, {}, "leads outside the container"),
    ({"ReadonlyPaths": ["/../etc"]}, {}, "leads outside the container"),
    ({"CgroupParent": "/../other"}, {}, "must not contain"),
])
def test_bad_options_are_refused(daemon, host, config, text):
    status, message = refusal(daemon, host, **config)
    assert status == 400 and text in message


def test_block_io_limits_reach_the_cgroup(daemon, tmp_path):
    disk = sorted(Path("/sys/block").glob("*/dev"))[-1].read_text().strip()
    node = tmp_path / "disk"
    os.mknod(node, stat.S_IFBLK, os.makedev(*map(int, disk.split(":"))))
    rates = {"read-bps": 1 << 30, "write-bps": 1 << 29, "read-iops": 30000, "write-iops": 40000}
    flags = [f"--device-{key}=/dev/..{node}:{rate}" for key, rate in rates.items()]  # the CLI insists on /dev/
    ident = daemon.docker("run", "-d", *flags, IMAGE, "sleep", "1000")
    daemon.docker("update", "--pids-limit", "50", ident)
    for key, rate in rates.items():
        if BLKIO.exists():
            file = BLKIO / daemon.cgroup / ident / f"blkio.throttle.{key.replace('-', '_')}_device"
            assert file.read_text() == f"{disk} {rate}\n"
        else:
            file = BLKIO.parent / daemon.cgroup / ident / "io.max"
            assert f" {key[0]}{key.split('-')[1]}={rate}" in file.read_text()


def test_volumes_from(daemon, tmp_path):
    donor = daemon.docker("run", "-d", "-v", "/anonymous", "-v", "named:/named", "-v", f"{tmp_path}:/bound:ro",
                          "--tmpfs", "/own", IMAGE, "sh", "-c", "echo kept >/anonymous/file")
    daemon.docker("wait", donor)

    def mounts(*flags):
        ident = daemon.docker("create", *flags, IMAGE, "cat", "/anonymous/file")
        shown = daemon.client().api.inspect_container(ident)["Mounts"]
        return ident, {m["Destination"]: (m.get("Name"), m["RW"]) for m in shown}

    heir, got = mounts("--volumes-from", donor, "-v", "other:/named")
    anonymous = got["/anonymous"][0]
    assert got == {"/anonymous": (anonymous, True), "/named": ("other", True), "/bound": (None, False)}
    second, got = mounts("--volumes-from", f"{donor}:ro")
    assert got == {"/anonymous": (anonymous, False), "/named": ("named", False), "/bound": (None, False)}
    daemon.docker("rm", "-v", second, donor)
    assert daemon.docker("start", "-a", heir) == "kept"


def test_inherited_mounts_keep_their_options(daemon, name, data_image):
    daemon.docker("run", "--rm", "-v", f"{name}:/v", IMAGE, "sh", "-c", "mkdir /v/part; touch /v/outer /v/part/inner")
    donor = create(daemon, {"Mounts": [
        {"Type": "volume", "Source": name, "Target": "/v", "VolumeOptions": {"Subpath": "part"}},
        {"Type": "bind", "Source": "/dev", "Target": "/flat", "BindOptions": {"NonRecursive": True}},
        image_mount(data_image, "/i", "data")]})
    script = "ls /v; cat /i/file; grep -c ' /flat' /proc/mounts"
    heir = create(daemon, {"VolumesFrom": [f"{donor}:ro"]}, script)
    whole = create(daemon, {"Binds": [f"{name}:/v"]})
    overridden = create(daemon, {"VolumesFrom": [donor, whole]}, script)
    daemon.docker("rm", donor)
    kill(daemon)
    daemon.start()
    for ident in heir, create(daemon, {"VolumesFrom": [heir]}, script):
        assert daemon.docker("start", "-a", ident).split() == ["inner", name, "1"]
    assert daemon.docker("start", "-a", overridden).split() == ["outer", "part", name, "1"]
    assert set(names_in(daemon.client().api.get_archive(heir, "/i")[0])) == {"i", "i/file", "i/above"}


@pytest.mark.docker_cli(26)
def test_a_subpath_follows_only_symlinks_that_stay_in_the_volume(daemon):
    daemon.docker("run", "--rm", "-v", "linked:/v", IMAGE, "sh", "-c",
                  "cd /v; mkdir etc; echo in >etc/file; ln -s etc inside; ln -s /etc absolute; ln -s ../etc above")
    mount = "type=volume,src=linked,dst=/v,volume-subpath="
    for inside in "inside", "etc/../etc":
        assert daemon.docker("run", "--rm", "--mount", mount + inside, IMAGE, "cat", "/v/file") == "in"
    for outside in "absolute", "above":
        assert "leads outside the volume" in daemon.run("run", "--rm", "--mount", mount + outside, IMAGE, "true").stderr


@pytest.fixture(name="data_image")
def image_with_data(daemon, name):
    """An image of two layers, of which the upper one deletes a file."""
    daemon.docker("run", "--name", name, IMAGE, "sh", "-c",
                  f"mkdir /data; echo {name} >/data/file; rm /bin/vi; ln -s ../.. /data/above")
    daemon.docker("commit", name, f"{name}:1")
    return f"{name}:1"


def image_mount(source, target, subpath=None):
    return {"Type": "image", "Source": source, "Target": target, "ImageOptions": {"Subpath": subpath}}


def test_an_image_mount_shows_the_image_or_a_part_read_only(daemon, name, data_image):
    ident = start(daemon, {"Mounts": [image_mount(data_image, "/all"), image_mount(data_image, "/part", "data"),
                                      image_mount(data_image, "/one", "data/file"), image_mount(IMAGE, "/base")]})
    assert daemon.docker("exec", ident, "cat", "/all/data/file", "/part/file", "/one").split() == [name] * 3
    daemon.docker("exec", ident, "sh", "-c", "! ls /all/bin/vi && /base/bin/busybox ls /base/bin/vi")
    assert "Read-only" in daemon.run("exec", ident, "touch", "/all/new").stderr
    shown = daemon.client().api.inspect_container(ident)["Mounts"][0]
    assert (shown["Type"], shown["RW"]) == ("image", False)
    daemon.docker("restart", "-t", "0", ident)
    assert daemon.docker("run", "--rm", "--volumes-from", create(daemon, {"Mounts": [image_mount(data_image, "/all")]}),
                         IMAGE, "cat", "/all/data/file") == name
    for subpath, text in ("data/above", "leads outside the image"), ("missing", "No such file"):
        assert text in daemon.run("start", create(daemon, {"Mounts": [image_mount(data_image, "/i", subpath)]})).stderr
    assert refusal(daemon, {"Mounts": [image_mount("missing:1", "/i")]}) == (404, "No such image: missing:1")


def test_a_mounted_image_cannot_be_removed(daemon, name, data_image):
    image = daemon.docker("inspect", "-f", "{{.Id}}", data_image)
    ident = start(daemon, {"Mounts": [image_mount(data_image, "/i")]})
    kill(daemon)
    daemon.start()
    assert f"container {ident[:12]} is using" in daemon.run("rmi", data_image).stderr
    assert "being used by running container" in daemon.run("rmi", "-f", image).stderr
    daemon.docker("kill", ident)
    daemon.docker("image", "prune", "-af")
    assert "being used by stopped container" in daemon.run("rmi", image).stderr
    daemon.docker("start", ident)
    assert daemon.docker("exec", ident, "cat", "/i/data/file") == name
    daemon.docker("rm", "-f", ident)
    assert "Deleted" in daemon.docker("rmi", data_image)


@pytest.mark.docker_cli(28)
def test_a_service_mounts_an_image(swarm, name, data_image):
    swarm.docker("service", "create", "-d", "--name", name, "--no-resolve-image", "--mode", "replicated-job", "--mount",
                 f"type=image,src={data_image},dst=/i,image-subpath=data", IMAGE, "cat", "/i/file")
    wait_for("the task prints the file", lambda: swarm.docker("service", "logs", "--raw", name) == name)
    swarm.docker("service", "rm", name)
