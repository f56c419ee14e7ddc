"""
The Terraform provider kreuzwerker/docker, run by OpenTofu, manages a swarm's objects.

Both run in a node's network namespace, which has no route to the outside.
"""

import base64
import json
import os
import subprocess

import outside
import pytest
from swarmlib import IMAGE
from trafficlib import host
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.peers, pytest.mark.swarm(1, 0)]

CONFIGURATION = """
terraform {
  required_providers {
    docker = { source = "registry.terraform.io/kreuzwerker/docker" }
  }
}
variable "socket" {}
variable "image" {}
variable "release" { default = 1 }
provider "docker" { host = "unix://${var.socket}" }

resource "docker_network" "back" {
  name       = "back"
  driver     = "overlay"
  attachable = true
  ipam_config {
    subnet  = "10.77.0.0/24"
    gateway = "10.77.0.1"
  }
  labels {
    label = "team"
    value = "shop"
  }
}
resource "docker_network" "front" {
  name   = "front"
  driver = "overlay"
}
resource "docker_network" "local" { name = "local" }
resource "docker_volume" "data" {
  name = "data"
  labels {
    label = "team"
    value = "shop"
  }
}
resource "docker_secret" "key" {
  name = "key-${var.release}"
  data = base64encode("secret ${var.release}\\n")
  labels {
    label = "team"
    value = "shop"
  }
  lifecycle { create_before_destroy = true }
}
resource "docker_config" "settings" {
  name = "settings-${var.release}"
  data = base64encode("config ${var.release}\\n")
  lifecycle { create_before_destroy = true }
}

resource "docker_service" "plain" {
  name = "plain"
  task_spec {
    container_spec {
      image       = var.image
      stop_signal = "SIGKILL"
    }
  }
}
resource "docker_service" "agent" {
  name = "agent"
  mode { global = true }
  task_spec {
    container_spec {
      image       = var.image
      stop_signal = "SIGKILL"
    }
  }
  endpoint_spec {
    ports { target_port = 80 }
  }
}
resource "docker_service" "web" {
  name = "web"
  labels {
    label = "shoal.publish.on"
    value = "127.0.0.1"
  }
  task_spec {
    container_spec {
      image             = var.image
      command           = ["sleep"]
      args              = ["100000"]
      hostname          = "web"
      env               = { RELEASE = var.release }
      dir               = "/"
      user              = "0"
      groups            = ["70"]
      read_only         = true
      stop_signal       = "SIGKILL"
      stop_grace_period = "2s"
      sysctl            = { "net.core.somaxconn" = "512" }
      cap_drop          = ["CAP_NET_RAW"]
      labels {
        label = "tier"
        value = "web"
      }
      mounts {
        target = "/data"
        source = docker_volume.data.name
        type   = "volume"
        volume_options { no_copy = true }
      }
      mounts {
        target = "/scratch"
        type   = "tmpfs"
        tmpfs_options { size_bytes = 1048576 }
      }
      healthcheck {
        test     = ["CMD", "true"]
        interval = "1s"
        timeout  = "30s"
        retries  = 4
      }
      hosts {
        host = "db"
        ip   = "192.0.2.7"
      }
      dns_config {
        nameservers = ["127.0.0.1"]
        search      = ["example.test"]
        options     = ["timeout:3"]
      }
      secrets {
        secret_id   = docker_secret.key.id
        secret_name = docker_secret.key.name
        file_name   = "key"
      }
      configs {
        config_id   = docker_config.settings.id
        config_name = docker_config.settings.name
        file_name   = "/settings"
      }
    }
    resources {
      limits { memory_bytes = 67108864 }
      reservation { nano_cpus = 1000000 }
    }
    restart_policy {
      condition    = "on-failure"
      delay        = "1s"
      max_attempts = 4
      window       = "10s"
    }
    placement {
      constraints  = ["node.role==manager"]
      max_replicas = 4
    }
    networks_advanced {
      id      = docker_network.back.id
      aliases = ["www"]
    }
    log_driver {
      name    = "json-file"
      options = { max-size = "1m" }
    }
  }
  mode {
    replicated { replicas = var.release }
  }
  update_config {
    parallelism       = 2
    delay             = "1s"
    failure_action    = "rollback"
    monitor           = "1s"
    max_failure_ratio = "0.1"
    order             = "start-first"
  }
  rollback_config { order = "stop-first" }
  endpoint_spec {
    ports {
      name           = "http"
      target_port    = 80
      published_port = 8080
    }
  }
  converge_config {
    delay   = "1s"
    timeout = "3m"
  }
}
"""


class Tofu:
    def __init__(self, swarm, directory):
        self.swarm, self.directory = swarm, directory
        provider = outside.conda_program("terraform-provider-docker", "terraform-provider-docker_v*")
        version, platform = provider.parts[-3:-1]
        plugins = directory / "plugins/registry.terraform.io/kreuzwerker/docker" / version
        plugins.mkdir(parents=True)
        (plugins / platform).symlink_to(provider.parent)
        (directory / "main.tf").write_text(CONFIGURATION)
        self.variables = {"socket": swarm.socket("m1"), "image": IMAGE}
        self.run("init", "-plugin-dir=plugins")

    def run(self, command, *argv):
        environment = {"PATH": os.environ["PATH"], "HOME": self.directory, "CHECKPOINT_DISABLE": "1", "TF_INPUT": "0",
                       "OTEL_SDK_DISABLED": "true", **{f"TF_VAR_{k}": str(v) for k, v in self.variables.items()}}
        done = subprocess.run(["nsenter", f"--net={host(self.swarm, 'm1')}", outside.conda_program("opentofu", "tofu"),
                               command, "-no-color", *argv], cwd=self.directory, env=environment, text=True,
                              stdin=subprocess.DEVNULL, capture_output=True, timeout=600, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def apply(self):
        self.run("apply", "-auto-approve")
        self.run("plan", "-detailed-exitcode")

    def ids(self):
        state = json.loads((self.directory / "terraform.tfstate").read_text())
        return {f"{r['type']}.{r['name']}": r["instances"][0]["attributes"]["id"] for r in state["resources"]}


def wait_release(swarm, release):
    script = r"tr '\0' '\n' </proc/1/environ | sed -n s/^RELEASE=//p; cat /run/secrets/key /settings"

    def seen():
        return [swarm.exec_in(task, "sh", "-c", script).stdout for task in swarm.tasks("m1", "web")]

    wait_for(f"release {release}", lambda: seen() == [f"{release}\nsecret {release}\nconfig {release}\n"] * release, 90,
             show=seen, every=0.5)


def names(swarm):
    found = {item["Spec"]["Name"] for path in ("/services", "/secrets", "/configs") for item in swarm.get("m1", path)}
    found |= {item["Name"] for item in swarm.get("m1", "/networks") + swarm.get("m1", "/volumes")["Volumes"]}
    return found - {"bridge", "host", "none", "ingress", "shoal_gwbridge"}


def test_objects_are_created_updated_imported_and_destroyed(swarm, tmp_path):
    tofu = Tofu(swarm, tmp_path)
    tofu.apply()
    wait_release(swarm, 1)
    created = tofu.ids()

    tofu.variables["release"] = 2
    tofu.apply()
    wait_release(swarm, 2)
    assert names(swarm) == {"back", "front", "local", "data", "key-2", "settings-2", "plain", "agent", "web"}
    assert base64.b64decode(swarm.get("m1", "/configs/settings-2")["Spec"]["Data"]) == b"config 2\n"
    updated = tofu.ids()
    assert {name for name, _ in created.items() - updated.items()} == {"docker_secret.key", "docker_config.settings"}

    # The provider cannot import a secret, because no daemon reveals its data.
    imported = {name: value for name, value in updated.items() if name != "docker_secret.key"}
    state = json.loads((tmp_path / "terraform.tfstate").read_text())
    state["resources"] = [r for r in state["resources"] if r["type"] == "docker_secret"]
    (tmp_path / "terraform.tfstate").write_text(json.dumps(state))
    (tmp_path / "imports.tf").write_text("".join(f'import {{\n  to = {name}\n  id = "{value}"\n}}\n'
                                                 for name, value in imported.items()))
    tasks = {task["ID"] for task in swarm.tasks("m1", "web")}
    tofu.apply()
    assert tofu.ids() == updated and {task["ID"] for task in swarm.tasks("m1", "web")} == tasks

    (tmp_path / "imports.tf").unlink()
    tofu.run("destroy", "-auto-approve")
    wait_for("no objects", lambda: not names(swarm), show=lambda: names(swarm))
