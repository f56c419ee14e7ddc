"""Signing in with a real provider, the npm package oidc-provider, in a real browser."""

import json
import os
import re
import subprocess
from pathlib import Path

import outside
import pytest
from accesslib import OperatorCa
from browserlib import ENTER, Browser, axe_source, in_hub, sign_in
from proxylib import NO_CA, enable, wait_served
from ssolib import CLIENT, cli_login
from swarmlib import BIN, IMAGE
from tokenlib import LISTEN, PORT, Client, answer_of, token, wait_closed
from trafficlib import HUB, node_address
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.peers]
UI, SECRET = "ui.localhost", "the secret: of/the+client"
GROUPS = {"ann": ["shop"], "bob": ["shop", "bank"], "eve": ["<b>guests</b>"]}
STACK = f"services: {{web: {{image: '{IMAGE}', command: [httpd, -f], stop_grace_period: 0s}}}}"


def ui_url(node):
    return f"https://{node_address(node)}:{PORT}/ui/"


@pytest.fixture(scope="module")
def swarm(make_shared_cluster):
    return make_shared_cluster(2, 1, LISTEN, "--tls-swarm", "--ui", f"--no-proxy={HUB}")


@pytest.fixture(scope="module")
def provider(swarm, tmp_path_factory):
    """Yields a function that sets the rule for a group."""
    node, modules = outside.conda_program("nodejs", "bin/node"), outside.npm_modules("oidc-provider")
    axe_source()
    ca = OperatorCa(tmp_path_factory.mktemp("sso") / "provider")
    cert, key = ca.sign("provider", f"subjectAltName=IP:{HUB}")
    uris = [f"https://{UI}/ui/", *map(ui_url, swarm.managers),
            *(f"http://127.0.0.1:8250/callback/{node_address(node)}" for node in swarm.managers)]
    (settings := ca.root / "settings.json").write_text(json.dumps({
        "module": str(modules / "oidc-provider/lib/index.js"), "address": HUB, "cert": str(cert), "key": str(key),
        "client": {"client_id": CLIENT, "client_secret": SECRET, "redirect_uris": uris}, "groups": GROUPS}))
    for manager in swarm.managers:
        Client(swarm).wait_status(manager, 401)
    with in_hub(swarm):
        process = subprocess.Popen([node, Path(__file__).with_name("sso_provider.mjs"), settings],
                                   stdout=subprocess.PIPE, text=True)

    def set_rule(group):
        swarm.ask("m1", "PUT", f"/oidc/rules/{group}", {
            "Issuer": issuer, "IssuerCA": ca.pem.read_text(), "ClientID": CLIENT, "ClientSecret": SECRET,
            "Claims": [f"groups={group}"], "Role": "deploy", "Stacks": [group], "Grants": ["exec"]})
        for manager in swarm.managers:
            swarm.get(manager, f"/oidc/rules/{group}?consistent=1")

    with process:
        try:
            issuer = next(line for line in process.stdout if line.startswith("https://")).strip()
            set_rule("shop")
            set_rule("bank")
            yield set_rule
        finally:
            process.kill()


@pytest.fixture
def page(swarm, provider, tmp_path):
    with in_hub(swarm), Browser(tmp_path) as browser:
        yield browser


def authenticate(page, person):
    page.type("[name=login]", person)
    page.type("[name=password]", "any" + ENTER)
    page.click("Continue")


def choose_provider(page):
    page.sees("Sign in with")
    page.run("document.querySelector('.providers button').click()")


def token_of(page):
    return page.driver.execute_async_script("""const done = arguments[0], base = document.querySelector("script").src;
        import(new URL("api/client.js", base)).then(client => done(client.credential()))""")


def follower(swarm):
    return next(node for node in swarm.managers if node != swarm.leader())


def test_the_cli_signs_in_and_docker_uses_its_certificate(swarm, page, tmp_path):
    (tmp_path / "ca.pem").write_text(swarm.get("m1", "/access/ca")["Certificates"])
    env = {"PATH": os.environ["PATH"], "DOCKER_CONFIG": str(tmp_path), "DOCKER_TLS_VERIFY": "1",
           "DOCKER_HOST": f"tcp://{node_address(follower(swarm))}:{PORT}"}

    def run(*argv, **more):
        return subprocess.run(argv, env={**env, **more}, input="x", text=True, capture_output=True, timeout=60)

    with cli_login([BIN / "shoal"], env) as (process, link):
        page.driver.get(link)
        authenticate(page, "ann")
        page.sees("return to the terminal")
        out, errors = process.communicate(timeout=60)
    assert "ann@example.com with the rule shop" in out, errors
    directory, label = re.search("DOCKER_CERT_PATH=(.*)", out)[1], "--label=com.docker.stack.namespace=shop"
    for done in (run(BIN / "shoal", "config", "create", label, "shop_a", "-"),
                 run("docker", "config", "create", label, "shop_b", "-", DOCKER_CERT_PATH=directory)):
        assert done.returncode == 0, done.stderr
    assert [r["Caller"]["Identity"].split()[:2] for r in swarm.get("m1", "/audit?tail=all&consistent=1")
            if r["Caller"].get("Operation") == "ConfigCreate"] == [["ann@example.com", "sub=ann"]] * 2
    assert run(BIN / "shoal", "logout", "--sso", DOCKER_CERT_PATH=directory).returncode == 0
    assert "authentication required" in run(BIN / "shoal", "config", "ls").stderr


def test_the_ui_signs_in_changes_the_rule_and_signs_out(swarm, provider, page):
    node = follower(swarm)
    page.driver.get(ui_url(node) + "#/services")
    page.sees("Sign in with")
    page.audit("login with a provider")
    choose_provider(page)
    authenticate(page, "bob")
    page.sees("bob@example.com (deploy)")
    page.audit("signed in with several rules")
    assert page.driver.current_url == ui_url(node) + "#/services"

    def stacks():
        return json.loads(Client(swarm, token_of(page)).ask(node, "GET", "/access/self").body).get("Stacks")

    first = token_of(page)
    assert stacks() == ["bank"]
    page.run("location.hash = '#/stacks/shop'")
    page.sees("Your rule bank does not include the stack shop", "Switch to shop")
    page.audit("stack of another rule")
    page.click("shop", "option")
    wait_for("the other rule applies", lambda: token_of(page) and stacks() == ["shop"], show=page.text,
             passing=(page.errors.WebDriverException,))
    page.sees("bob@example.com (deploy)")
    Client(swarm, first).wait_status(node, 401)
    swarm.ask("m1", "DELETE", "/oidc/rules/shop")
    page.sees("The session has ended")
    provider("shop")
    choose_provider(page)
    page.sees("bob@example.com (deploy)")
    last = token_of(page)
    page.run("""window.realFetch = fetch;
        window.fetch = async () => new Response('{"message": "there is no quorum"}', {status: 503})""")
    page.click("Sign out")
    page.sees("its token is still valid. There is no quorum.", "Cannot list the identity providers")
    page.audit("login during an outage")
    page.run("window.fetch = realFetch")
    page.sees("Sign in with")
    page.loses("no quorum")
    Client(swarm, last).wait_status(node, 401)


def test_the_ui_shows_a_refusal_and_ignores_a_foreign_response(page):
    page.driver.get(ui_url("m1"))
    choose_provider(page)
    page.click("[ Cancel ]")
    page.sees("The provider refused the sign-in")
    choose_provider(page)
    page.sees("Sign-in")
    page.driver.get(ui_url("m1") + "?code=of-someone-else&state=" + "s" * 43)
    page.sees("This browser has not started that sign-in")
    choose_provider(page)
    authenticate(page, "eve")
    page.sees("cannot sign in eve@example.com", 'the claim groups does not match: it is ["<b>guests</b>"]')
    assert "shop" not in page.text() and page.driver.current_url == ui_url("m1")


def test_a_tab_accepts_the_response_to_another_tabs_request(page):
    page.driver.get(ui_url("m1"))
    choose_provider(page)
    page.sees("Sign-in")
    form = page.driver.current_url
    page.driver.switch_to.new_window("tab")
    page.driver.get(form)
    authenticate(page, "ann")
    page.sees("ann@example.com (deploy)")


def test_a_refused_person_chooses_another_account(page):
    page.driver.get(ui_url("m1"))
    choose_provider(page)
    authenticate(page, "eve")
    page.click("Use another account")
    page.sees("Sign-in")
    authenticate(page, "ann")
    page.sees("ann@example.com (deploy)")


def test_tabs_share_a_session_and_a_draft_stays_with_its_person(swarm, page):
    def in_tab(number):
        page.driver.switch_to.window(tabs[number])

    def sessions():
        return [t["ID"] for t in swarm.get("m1", "/tokens?consistent=1") if t.get("Client") == "browser"]

    before = sessions()
    page.driver.get(ui_url("m1") + "#/configs")
    tabs = [page.driver.current_window_handle]
    page.sees("Sign in with")
    page.driver.switch_to.new_window("tab")
    tabs.append(page.driver.current_window_handle)
    page.driver.get(ui_url("m1"))
    choose_provider(page)
    authenticate(page, "ann")
    page.sees("ann@example.com (deploy)")
    page.driver.refresh()
    page.sees("ann@example.com (deploy)", "Live")
    bearer = token_of(page)
    assert bearer[-50:] not in page.run("return JSON.stringify([localStorage, sessionStorage, document.cookie])")
    assert [c["sameSite"] for c in page.driver.get_cookies()] == ["Lax"]  # for tabs that another site opens
    with Client(swarm).connect("m1") as sock:
        Client(swarm).send(sock, "GET", "/_ping", Cookie=page.run("return document.cookie"))
        assert answer_of(sock).status == 401

    in_tab(0)
    page.click("New config")
    page.type("main textarea", "ann's draft")
    assert len(set(sessions()) - set(before)) == 1
    in_tab(1)
    page.click("Sign out")
    page.sees("Unsaved changes: those in other tabs")
    page.click("Sign out", "dialog button")
    Client(swarm, bearer).wait_status("m1", 401)
    in_tab(0)
    page.sees("The session has ended")
    assert "ann" not in page.text() + page.run("return JSON.stringify(sessionStorage)")
    in_tab(1)
    choose_provider(page)
    authenticate(page, "bob")  # the provider asks again
    page.sees("bob@example.com (deploy)")

    in_tab(0)
    page.type("main textarea", "bob's draft")
    assert Client(swarm, token_of(page)).ask("m1", "POST", "/oidc/logout").status < 300  # like an expiry
    page.sees("The session has ended", "Sign in as bob@example.com")
    in_tab(1)
    page.sees("The session has ended")
    page.type("[name=value]", token(swarm, "colleague") + ENTER)
    page.sees("colleague (admin)")
    in_tab(0)
    page.sees("Discard the unsaved changes of bob@example.com")
    assert not page.run("return document.querySelector('textarea')")
    page.click("Discard and sign in")
    page.sees("colleague (admin)")

    page.driver.delete_all_cookies()  # as closing the browser does
    page.driver.refresh()
    page.sees("Sign in with")


def test_an_admin_removes_a_person(swarm, page, tmp_path):
    page.driver.get(ui_url("m1"))
    choose_provider(page)
    authenticate(page, "ann")
    page.sees("ann@example.com (deploy)", "Live")
    ann = Client(swarm, token_of(page))
    for path, body in [("/stacks/shop?resolve-image=never", {"Files": {"compose.yaml": STACK}}),
                       ("/follows/shop", {"Spec": {"URL": f"https://{HUB}:9/shop.git"}})]:
        assert ann.ask("m1", "PUT", path, body).status < 300
    task, = swarm.wait_running("m1", "shop_web", 1)
    execution = json.loads(ann.ask("m1", "POST", f"/tasks/{task['ID']}/exec",
                                   {"Cmd": ["sleep", "3600"], "AttachStdout": True}).body)["Id"]
    upgrade = {"Connection": "Upgrade", "Upgrade": "tcp"}
    streams = {"terminal": ann.stream("m1", "POST", f"/exec/{execution}/start", {}, **upgrade),
               "port forward": ann.stream("m1", "POST", "/tasks/shop_web/forward?port=80", **upgrade)}
    with Browser(tmp_path / "admin") as admin:
        sign_in(admin, "m2", token(swarm, "ops"))
        admin.sees("Live")
        for link in "tokens", "activity/audit", "stacks/shop/versions", "people?q=ann":
            admin.run("location.hash = '#/nodes'")
            admin.loses("ann@example.com")
            admin.run("location.hash = arguments[0]", f"#/{link}")
            admin.sees("ann@example.com")
            assert admin.run("const e = document.querySelector('.scroll'); return e.scrollWidth <= e.clientWidth"), link
            admin.screenshot(re.sub(r"\W", "-", link))
        admin.click("ann@example.com")
        admin.sees("Only the records of ann@example.com", "StackDeploy")
        assert "OIDCRuleSet" not in admin.text()
        admin.screenshot("audit-of-a-person")
        admin.driver.back()
        admin.sees("Created tokens")
        admin.audit("people")
        admin.click("Remove")
        admin.sees("Remove ann@example.com?", "no more commits")
        admin.audit("people remove")
        admin.click("Remove")
        admin.sees("Removed ann@example.com", "--take-over")
        admin.click("Close")
        admin.act("Readmit")
        admin.sees("Nobody is signed in")
    page.sees("The session has ended")
    wait_closed(streams)


def test_the_ui_signs_in_through_the_proxy_of_a_worker(swarm, provider, tmp_path):
    swarm.ask("m1", "POST", "/proxy", {"ACME": {"Directory": NO_CA}})
    enable(swarm, "--ui-host", UI)
    wait_served(swarm, "w1", UI, "/ui/")
    with in_hub(swarm), Browser(tmp_path, {UI: node_address("w1")}) as page:
        page.driver.get(f"https://{UI}/")
        choose_provider(page)
        authenticate(page, "ann")
        page.sees("ann@example.com (deploy)", "Live")
