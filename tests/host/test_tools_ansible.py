"""A playbook of Ansible's community.docker sets up a host and a swarm, and changes nothing the second time."""

import os
import re
import subprocess

import needs
import outside
import pytest
from enginelib import IMAGE

pytestmark = [*needs.ENGINE, pytest.mark.peers]

PLAYBOOK = """
- hosts: localhost
  gather_facts: false
  collections: [community.docker]
  tasks:
  - docker_host_info: {containers: true, images: true, networks: true, volumes: true, disk_usage: true}
  - docker_image: {name: "{{ image }}", source: local, repository: "copy:1"}
  - docker_image_info: {name: "copy:1"}
  - docker_network: {name: back, ipam_config: [{subnet: 172.30.1.0/24}], labels: {team: a}}
  - docker_volume: {name: data, labels: {team: a}}
  - docker_container:
      name: web
      image: "{{ image }}"
      command: [httpd, -f, -p, "80", -h, /data]
      init: true
      env: {A: b}
      labels: {team: a}
      networks: [{name: back, aliases: [site], ipv4_address: 172.30.1.9}]
      published_ports: ["8080:80"]
      volumes: ["data:/data"]
      memory: 64M
      cpus: 0.5
      ulimits: ["nofile:1000:1000"]
      restart_policy: unless-stopped
      log_driver: local
      log_options: {max-size: 1m}
      healthcheck: {test: [CMD, "true"], interval: 1m}
  - docker_container:
      name: sidecar
      image: "{{ image }}"
      command: [sleep, "1000"]
      stop_signal: SIGKILL
      pid_mode: host
      volumes_from: [web]
  - docker_container_copy_into: {container: web, content: hello, container_path: /data/index.html, mode: 0644}
  - docker_container_exec: {container: sidecar, argv: [cat, /data/index.html]}
    register: page
    changed_when: false
    failed_when: page.stdout != "hello"
  - docker_container_info: {name: web}
  - docker_swarm: {state: present, advertise_addr: "127.0.0.1", listen_addr: "127.0.0.1:2377"}
  - docker_swarm_info: {nodes: true, services: true, tasks: true}
    register: swarm
  - docker_node: {hostname: "{{ swarm.nodes[0].ID }}", labels: {zone: a}}
  - docker_node_info: {self: true}
  - docker_network: {name: over, driver: overlay, attachable: true}
  - docker_secret: {name: password, data: sesame}
  - docker_config: {name: settings, data: "a=b"}
  - docker_swarm_service:
      name: api
      image: "{{ image }}"
      resolve_image: false
      command: [sleep, "1000"]
      stop_signal: SIGKILL
      replicas: 2
      networks: [over]
      publish: [{published_port: 8081, target_port: 80}]
      secrets: [{secret_name: password}]
      configs: [{config_name: settings, filename: /settings}]
      placement: {constraints: [node.labels.zone == a]}
      limits: {memory: 64M}
      update_config: {parallelism: 1, order: start-first}
  - docker_swarm_service_info: {name: api}
"""


def test_a_playbook_is_idempotent(daemon, tmp_path):
    def changed():
        done = subprocess.run([outside.debian_program("ansible", "ansible-playbook"), "-v", "--diff", "play.yml", "-e",
                               f"image={IMAGE} ansible_python_interpreter=/usr/bin/python3"],
                              cwd=tmp_path, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=600, check=False)
        assert done.returncode == 0, done.stdout[-3000:] + done.stderr
        return re.findall(r"TASK \[(\w+)\](?:(?!TASK \[).)*?^changed:", done.stdout, re.S | re.M)

    env = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "LC_ALL": "C.UTF-8",
           "DOCKER_HOST": f"unix://{daemon.sock}"}
    (tmp_path / "play.yml").write_text(PLAYBOOK)
    try:
        assert len(changed()) == 12
        assert changed() == []
    finally:
        daemon.run("swarm", "leave", "--force")
