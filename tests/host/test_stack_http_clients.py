"""Stacks with third-party clients: curl, and one that is generated from the OpenAPI file."""

import json
import shutil
import subprocess

import accesslib
import needs
import outside
import pytest
from enginelib import IMAGE, TOP
from referencelib import DOCS
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.slow, pytest.mark.peers]

SHOP = """
services:
  db:
    image: postgres:test
    command: /start
    stop_signal: SIGINT
    environment: [RELEASE=$RELEASE]
    volumes: [data:/var/lib/postgresql/data]
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 500ms, start_period: 2m, start_interval: 500ms}
    deploy: {update_config: {monitor: 100ms}}
  app:
    image: postgres:test
    command:
      - ${PROGRAM:-sh}
      - -c
      - |
        until psql -h db -U postgres -Atc "create table if not exists starts (release text);
            insert into starts values ('$RELEASE'); select string_agg(release, '+') from starts"; do sleep 1; done
        exec sleep 1000
    stop_grace_period: 0s
    depends_on: {db: {condition: service_healthy}}
    deploy: {update_config: {monitor: 100ms}}
volumes:
  data:
"""


def test_curl_deploys_updates_and_rolls_back_a_database(swarm, tmp_path):
    def curl(path, *args, code=0):
        done = subprocess.run(["curl", "-sS", "--fail-with-body", "--unix-socket", swarm.sock, f"http://shoal{path}",
                               *args], capture_output=True, text=True, errors="replace", timeout=180, cwd=tmp_path)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout

    def expect_rows(rows):
        wait_for(rows, lambda: f"{rows}\n" in curl("/services/shop_app/logs?stdout=1"))

    outside.postgres_archive(tmp_path / "postgres.tar")
    curl("/images/create?fromSrc=-&repo=postgres:test", "-X", "POST", "-T", "postgres.tar")
    (tmp_path / "postgres.tar").unlink()
    (tmp_path / "compose.yaml").write_text(SHOP)
    lines = curl("/stacks/shop?wait=1&var=RELEASE=one", "-T", "compose.yaml").splitlines()
    assert json.loads(lines[-1])["State"] == "succeeded", lines
    expect_rows("one")
    etag = json.loads(lines[0])["Result"]["ETag"]
    curl("/stacks/shop?wait=1&progress=0&var=RELEASE=two", "-T", "compose.yaml", "-H", f"If-Match: {etag}")
    expect_rows("one+two")
    curl("/stacks/shop?wait=1&progress=0&var=RELEASE=two&var=PROGRAM=/missing", "-T", "compose.yaml", code=22)
    curl("/stacks/shop/rollback?version=1&wait=1&progress=0", "-X", "POST")
    expect_rows("one+two+one")
    curl("/stacks/shop", "-X", "DELETE")


PROGRAM = """
import assert from "node:assert/strict";
import http from "node:http";
import { Api } from "./Api.js";

const [socketPath, image] = process.argv.slice(2);
const customFetch = (url, { method, headers, body }) => new Promise((resolve, reject) => http.request(
  url, { socketPath, method, headers }, r => resolve(new Response(r, { status: r.statusCode }))
).on("error", reject).end(body));
const { stacks } = new Api({ customFetch, baseApiParams: { format: "json" } });
const source = USER => ({
  Files: { "compose.yaml": `services: {web: {image: "${image}", user: $USER, deploy: {replicas: 0}}}` },
  Variables: { USER },
});

const first = await stacks.stackDeploy("gen", source("a"), { wait: true, progress: false });
assert.equal(first.data.Verdict.State, "succeeded");
const plan = await stacks.stackDeploy("gen", source("b"), { "dry-run": true });
assert.equal(plan.data.Plan.Services[0].Changes[0].To, "b");
const guarded = { headers: { "If-Match": first.data.ETag } };
await stacks.stackDeploy("gen", source("b"), { "dry-run": false, profile: ["x", "y"] }, guarded);
await assert.rejects(stacks.stackDeploy("gen", source("c"), {}, guarded), r => r.status === 412);
assert.equal((await stacks.stackRollback("gen", { version: 1 })).data.Version, 3);
assert.equal((await stacks.stackInspect("gen")).data.Source.Variables.USER, "a");
assert.equal((await stacks.stackVersions("gen")).data.length, 3);
await stacks.stackDelete("gen");
assert.ok((await stacks.stackList()).data.every(stack => stack.Name !== "gen"));
"""


def test_a_generated_client_uses_every_route(swarm, tmp_path):
    node = outside.conda_program("nodejs", "bin/node")
    generator = outside.npm_modules("swagger-typescript-api") / ".bin/swagger-typescript-api"
    (tmp_path / "package.json").write_text('{"type": "module"}')
    (tmp_path / "main.js").write_text(PROGRAM)
    for argv in [generator, "generate", "--js", "-p", DOCS / "openapi.yaml", "-o", "."], ["main.js", swarm.sock, IMAGE]:
        subprocess.run([node, *argv], cwd=tmp_path, check=True, timeout=180)


def test_a_generated_client_runs_the_automation_example(tmp_path):
    """Runs the commands of the example's README. The compiler checks the program against the generated types."""
    example = shutil.copytree(TOP / "examples/automation", tmp_path / "examples/automation")
    (tmp_path / "docs").symlink_to(TOP / "docs")
    node = outside.conda_program("nodejs", "bin/node")
    programs = outside.npm_modules("swagger-typescript-api") / ".bin"
    lines = (example / "README.md").read_text().split("```console\n")[1].split("```")[0].splitlines()
    for line in lines[:2]:
        program, *args = line.removeprefix("$ npx ").split()
        subprocess.run([node, programs / program, *args], cwd=example, check=True, timeout=180)
    (tmp_path / "daemon").mkdir()
    with accesslib.tls_daemon(tmp_path / "daemon") as daemon:
        env = {"SHOAL_TOKEN": daemon.token("ci", "deploy", ["shop"]), "NODE_EXTRA_CA_CERTS": str(daemon.ca)}
        output = daemon.remote().output(node, example / "main.js", f"https://127.0.0.1:{accesslib.PORT}", "shop", IMAGE,
                                        env=env, timeout=300)
    assert output.splitlines() == lines[3:]
