"""Compares the expansion of templates in a service's settings, configs and secrets with that of dockerd 26.1."""

import needs
import pytest
from differences import unexplained
from enginelib import IMAGE
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.peers]

FORMS = r"""
{{"{{.Title}}"}} {{`a\n{{ .B }}`}} {{ "{{" }} x {{ "}}" }} \t
a {{- .Task.Slot -}} b {{/* }} */}} {{- /* c */ -}} d
{{"\x41\102\u00e9\U0001F600\t"}} {{1}} {{-0x10}} {{1.5}} {{true}}
{{printf "%s-%02s|%-4s|%4.1s|%q|%x|%v|%%" .Service.Name .Task.Slot "é" "éa" "a\"\x01" "az" 1}}
{{printf "%03d %+d %04d %X %o %.2f %t %.3d" 7 7 -7 255 8 1.5 true 5}}
{{print 1 2 "a" 3}} {{println "a" 1}}
{{join "," .Service.Name .Task.Slot}} {{join ","}} {{"c" | join "-" "a" "b"}}
{{slice .Service.Name 1 3}} {{len (slice .Node.ID 0 5)}} {{index .Service.Name 0}} {{len .Service.Labels}}
{{with .Service}}{{.Name}} {{len .Labels}} {{$.Task.Slot}}{{end}} {{(.Task).Slot}}
{{with index .Service.Labels "none"}}a{{else}}{{.Task.Slot}}{{end}} {{index .Service.Labels "a.b" | len}}
{{range $k, $v := .Service.Labels}}{{$k}}={{$v}};{{end}} {{.Service.Labels}}
{{range .Service.Labels}}{{if eq . "c"}}{{continue}}{{end}}{{.}}{{break}}{{end}}
{{$a := 1}}{{if lt .Task.Slot "2"}}{{$a = 2}}{{end}}{{$a}} {{or "" "b"}} {{and 1 0}} {{not ""}}
{{define "d"}}<{{.Task.Slot}}>{{end}}{{template "d" .}} {{block "b" "x"}}{{$}}{{end}}
{{urlquery "a b/é~*&"}} {{html "<a href='x'>&\""}} {{js "a'\"\\<=\n"}}
""".strip().splitlines()
FILE_FORMS = ['{{secret "word" | urlquery}} {{len (secret "word")}} {{config "plain"}}',
              '{{or (env "NONE") "default"}} {{if eq (env "E") "e"}}yes{{end}} {{"E" | env}}',
              '{{.Service.Labels.tier | printf "%s!"}} {{.Service.Labels.tier -}} . {{(.Service).Labels.tier}}']
DOUBTFUL = {
    "unknown-function": "{{upper `a`}}",
    "unknown-field": "{{.Task.slot}}",
    "file-function": '{{env "A"}}',
    "unclosed": "{{if 1}}",
    "comparison": "{{eq .Task.Slot 1}}",
    "variable": "{{$a}}",
    "range-struct": "{{range .Task}}{{end}}",
    "undefined": '{{template "a"}}',
    "missing-label": "{{.Service.Labels.none}}",
    "printf-mismatch": '{{printf "%d" .Task.Slot}}',
    "unused-branch": "{{if 0}}{{.None}}{{end}}",
}


@pytest.fixture(scope="module")
def engines(swarm, dockerd):
    dockerd.docker("swarm", "init", "--advertise-addr", "127.0.0.1", "--listen-addr", "127.0.0.1:2377")
    return swarm, dockerd


def expanded(engine):
    def log():
        text = engine.run("service", "logs", "--raw", "forms").stdout
        return text.endswith("end\n") and text.splitlines()

    engine.docker("secret", "create", "word", "-", text="p@ss\0word")
    engine.docker("config", "create", "plain", "-", text="{{plain}}")
    for kind in "secret", "config":
        engine.docker(kind, "create", "--template-driver", "golang", "forms", "-", text="\n".join(FORMS + FILE_FORMS))
    script = "".join(f'echo "$V{i}"; ' for i in range(len(FORMS)))
    engine.docker("service", "create", "-d", "--no-resolve-image", "--name=forms", "--restart-condition=none",
                  "--label=tier=front", "--label=a.b=c", "--secret=word", "--secret=forms", "--config=plain",
                  "--config=forms", "--hostname=h{{printf `%02s` .Task.Slot}}", "--env=E=e",
                  "--mount=src=v{{len `ab`}},dst=/m/{{.Task.Slot}},volume-label=l={{.Node.Platform}}",
                  *(f"--env=V{i}={form}" for i, form in enumerate(FORMS)),
                  IMAGE, "sh", "-c", script + "cat /forms /run/secrets/forms; hostname; ls /m; echo end")
    lines = wait_for("the output", log, show=lambda: engine.docker("service", "ps", "--no-trunc", "forms"))
    return [*lines, engine.docker("volume", "inspect", "-f", "{{.Labels.l}}", "v2")]


def test_templates_expand_to_the_same_text(engines):
    ours, theirs = map(expanded, engines)
    assert len(theirs) > 3 * len(FORMS)
    assert ours == theirs


def test_the_same_templates_are_refused(engines):
    def accepts(engine, form):
        return engine.run("service", "create", "-d", "--no-resolve-image", "--replicas=0", f"--env=V={form}",
                          IMAGE).returncode == 0

    results = [(name, *(accepts(engine, form) for engine in engines)) for name, form in DOUBTFUL.items()]
    assert not unexplained("Templates", [result for result in results if result[1] != result[2]])
