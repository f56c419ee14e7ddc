"""Each test damages a file in the data root, reads the daemon's advice, follows it and checks the stated cost."""

import contextlib
import http.client
import os
import shutil

import imagelib
import needs
import pytest
from disklib import own_daemon
from enginelib import IMAGE, shims, state
from shimlib import is_gone
from shoaldlib import Connection
from waiting import wait_for

pytestmark = needs.ENGINE + [pytest.mark.slow]


@pytest.fixture
def host(tmp_path):
    with own_daemon(tmp_path) as daemon:
        yield daemon


def run_pet(host, *options, image=IMAGE):
    created = host.docker("run", "-d", "--name", "pet", *options, image, "sleep", "1000")
    host.docker("exec", "pet", "sh", "-c", "echo precious >/own")
    return created


def assert_pet_restarts(host):
    host.docker("restart", "-t", "0", "pet")
    assert host.docker("exec", "pet", "cat", "/own") == "precious"


def remove(host, database):
    for file in host.root.glob(f"data/{database}*"):
        file.unlink()


def back_up(host, database, label="backup"):
    """Stops the daemon and copies the database with its -wal and -shm files."""
    host.stop()
    (host.root / label).mkdir()
    for file in host.root.glob(f"data/{database}*"):
        shutil.copy(file, host.root / label)


def restore(host, database, label="backup"):
    remove(host, database)
    shutil.copytree(host.root / label, host.root / "data", dirs_exist_ok=True, copy_function=shutil.copy)
    host.start()


def refusal(host):
    """Returns what a daemon logs that refuses to start."""
    host.log.write_text("")
    host.start(wait=False)
    assert host.process.wait(60) == 1
    return host.log.read_text()


def damage_and_start_empty(host, database, last_words):
    (host.root / "data" / database).write_bytes(b"noise" * 2000)
    said = refusal(host)
    assert f"{database} is damaged" in said and "start without one" in said and last_words in said
    remove(host, database)
    host.start()


def wait_logged(host, text):
    wait_for(f"'{text}' in the log", lambda: text in host.log.read_text(), show=host.log.read_text)


def test_a_backup_of_images_db_works_after_an_empty_one(host):
    run_pet(host)
    back_up(host, "images.db")
    damage_and_start_empty(host, "images.db", "before their containers can start")
    wait_logged(host, "layers/1 has no record in images.db and is kept")
    wait_logged(host, f"container pet cannot start until its image {IMAGE} is loaded")
    list(host.client().api.load_image(imagelib.image("other:1", b"must not take the place of layer 1")))
    host.docker("image", "prune", "-af")
    assert host.docker("exec", "pet", "cat", "/own") == "precious"
    host.stop()
    restore(host, "images.db")
    assert_pet_restarts(host)


def test_images_are_loaded_again_and_unrecorded_layers_deleted(host):
    run_pet(host)
    host.stop()
    damage_and_start_empty(host, "images.db", "loaded or pulled again")
    host.docker("load", "-i", host.root / "image.tar")
    assert_pet_restarts(host)
    wait_logged(host, "delete it once all containers have been restarted")
    shutil.rmtree(host.root / "data/layers/1")
    assert_pet_restarts(host)


def test_an_older_images_db_deletes_nothing(host):
    back_up(host, "images.db", "older")
    host.start()
    run_pet(host)
    host.docker("commit", "pet", "newer:1")
    back_up(host, "images.db", "newer")
    restore(host, "images.db", "older")
    wait_logged(host, "layers/2 has no record")
    assert "is using its referenced image" in host.run("rmi", IMAGE).stderr
    list(host.client().api.load_image(imagelib.image("other:1", b"other")))
    host.stop()
    restore(host, "images.db", "newer")
    assert host.docker("run", "--rm", "newer:1", "cat", "/own") == "precious"


def test_an_older_images_db_never_mistakes_another_layer_for_a_deleted_one(host):
    back_up(host, "images.db")
    host.start()
    host.docker("rmi", IMAGE)
    host.stop()
    remove(host, "images.db")
    host.start()
    list(host.client().api.load_image(imagelib.image("other:1", b"other")))
    host.stop()
    restore(host, "images.db")
    assert "load the image again" in host.run("run", "--rm", "--pull", "never", IMAGE, "true").stderr
    host.docker("load", "-i", host.root / "image.tar")
    host.docker("run", "--rm", IMAGE, "true")


def test_a_backup_of_containers_db_works_after_an_empty_one(host):
    created = run_pet(host, "-v", "/anonymous")
    host.docker("exec", "pet", "sh", "-c", "echo data >/anonymous/file")
    (shim,) = shims(host)
    back_up(host, "containers.db")
    damage_and_start_empty(host, "containers.db", "`volume prune` is refused")
    wait_logged(host, f"container {created} has no record in containers.db: killing")
    wait_logged(host, f"containers/{created} has no record in containers.db and is kept")
    assert is_gone(shim, 60)
    host.docker("image", "prune", "-af")
    host.stop()
    restore(host, "containers.db")
    assert not state(host, "pet")["Running"]
    assert_pet_restarts(host)
    assert host.docker("exec", "pet", "cat", "/anonymous/file") == "data"


def test_deleting_an_unrecorded_container_releases_its_image(host):
    created = host.docker("create", IMAGE, "true")
    host.stop()
    damage_and_start_empty(host, "containers.db", "no longer listed")
    wait_logged(host, "delete it and restart the daemon")
    shutil.rmtree(host.root / "data/containers" / created)
    host.stop()
    host.start()
    host.docker("rmi", IMAGE)
    assert os.listdir(host.root / "data/layers") == ["0"]


@pytest.mark.parametrize("remedy", ["backup", "create again"])
def test_networks_db(host, remedy):
    host.docker("network", "create", "net")
    run_pet(host, "--network", "net")
    host.docker("run", "-d", "--name", "plain", IMAGE, "sleep", "1000")
    host.docker("run", "-d", "--name", "alone", "--network", "none", IMAGE, "sleep", "1000")
    back_up(host, "networks.db")
    damage_and_start_empty(host, "networks.db", "until they are restarted")
    assert state(host, "pet")["Running"]
    if remedy == "backup":
        host.stop()
        restore(host, "networks.db")
    else:
        host.docker("network", "create", "net")
        host.docker("network", "disconnect", "net", "pet")
        host.docker("network", "connect", "net", "pet")
    assert_pet_restarts(host)
    host.docker("run", "--rm", "--network", "net", IMAGE, "ping", "-c", "1", "pet")
    host.docker("restart", "-t", "0", "plain", "alone")
    assert "inet " in host.docker("exec", "plain", "ip", "address", "show", "eth0")


def test_engine_id(host):
    run_pet(host)
    host.stop()
    (host.root / "data/engine-id").write_bytes(b"\xff\0noise")
    assert "engine-id is damaged: delete it" in refusal(host)
    (host.root / "data/engine-id").unlink()
    host.start()
    assert len(host.docker("info", "-f", "{{.ID}}")) == 36 and state(host, "pet")["Running"]


def test_volume_json(host):
    host.docker("run", "--rm", "-v", "data:/v", IMAGE, "sh", "-c", "echo precious >/v/file")
    about = host.root / "data/volumes/data/volume.json"
    about.write_text("{")
    read = ["run", "--rm", "-v", "data:/v", IMAGE, "cat", "/v/file"]
    said = host.run(*read).stderr
    assert f"{about} is damaged" in said and "delete that file" in said
    about.unlink()
    assert host.docker(*read) == "precious"


def test_a_save_that_fails_at_once_ends_its_response(host):
    """The error can arrive while the daemon is still starting the response, so it takes many attempts."""
    (host.root / "other.tar").write_bytes(imagelib.image("other:1", b"content"))
    host.docker("load", "-i", host.root / "other.tar")
    (host.root / "data/layers/2/diff/file").write_text("damaged")
    cut_off = (http.client.HTTPException, ConnectionError)
    for _ in range(300):
        with contextlib.closing(Connection(host.sock)) as c, pytest.raises(cut_off):
            c.request("GET", "/images/get?names=other:1")
            c.getresponse().read()


@pytest.mark.parametrize("file", ["recipe", "diff/file"])
def test_a_layer(host, file):
    archive = host.root / "other.tar"
    archive.write_bytes(imagelib.image("other:1", b"content"))
    host.docker("load", "-i", archive)
    (host.root / "data/layers/2" / file).write_text("damaged")
    said = host.run("save", "-o", host.root / "saved.tar", "other:1")
    assert said.returncode != 0
    wait_for("the advice", lambda: "remove the images and containers that use this layer"
             in said.stderr + host.log.read_text(), show=host.log.read_text)
    host.docker("rmi", "other:1")
    host.docker("load", "-i", archive)
    host.docker("save", "-o", host.root / "saved.tar", "other:1")
