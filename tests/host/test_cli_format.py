"""
--format: the same template, given to both command lines in front of the same daemon, prints the same.
No root is needed.
"""

import fakedaemon
import needs
import pytest
from fakedaemon import needs_docker, run, shoal

pytestmark = needs.SHOAL + [pytest.mark.slow]
daemon = fakedaemon.daemon

ROWS = [
    '{{.Label "a"}}|{{.Label "none"}}', '{{.ID}} {{upper .Names}} {{lower .Image}}',
    '{{truncate .ID 4}}', '{{if eq .State "running"}}up{{else}}down{{end}} {{.Names}}',
    '{{range split .Ports ", "}}{{println .}}{{end}}', '{{json .Names}}', '{{json .Ports}}',
    '{{printf "%-20s|%5s|%q" .Names .State .Image}}', '{{title .State}}',
    '{{with .Labels}}<{{.}}>{{end}}', '{{join (split .Names "e") "E"}}', '{{pad .State 1 2}}|',
    '{{- .ID -}}  x', '{{/* nothing */}}{{.ID}}', '{{.Names | upper | printf "%s!"}}',
    '{{$x := .ID}}{{$x}}', '{{len .ID}}', '{{and .Ports .ID}}', '{{or .Ports .ID}}', '{{not .Ports}}',
    '{{if and (eq .State "exited") (ne .Image "x")}}a{{else if .Ports}}b{{end}}',
    'table {{.ID}}\\t{{.Label "com.example.b-c"}}\\t{{.Names}}', 'table {{upper .ID}} {{.Status}}',
    'table {{truncate .ID 3}}\\t{{json .Names}}\\t{{.Ports}}', 'table {{.Names}}: {{title .Image}}',
    'table', '', '{{.ID}}\\n-',
]
OBJECT = [
    '{{.Name}} {{.State.Running}} {{.RestartCount}}', '{{.State.Pid}}',
    '{{range .Mounts}}{{.Source}}:{{.Destination}}{{"\\n"}}{{end}}',
    '{{range $i, $m := .Mounts}}{{$i}}={{$m.Type}} {{end}}',
    '{{range $name, $n := .NetworkSettings.Networks}}{{$name}} {{$n.IPAddress}};{{end}}',
    '{{range $p, $c := .NetworkSettings.Ports}}{{$p}} -> {{if $c}}{{(index $c 0).HostPort}}{{end}} {{end}}',
    '{{(index (index .NetworkSettings.Ports "80/tcp") 0).HostPort}}',
    '{{index .Config.Labels "com.example.b-c"}}', '[{{index .Config.Labels "none"}}]',
    '{{index .Config.Env 1}}', '{{json .Config.Env}}', '{{json .Config.Labels}}',
    '{{join .Config.Env ","}}', '{{.Config.Env}} {{.Config.Labels}}', '{{len .Mounts}}',
    '{{with index .NetworkSettings.Networks "net9"}}{{.Aliases}}{{end}}', '{{.Config.Cmd}}',
    '{{if .State.Health}}{{.State.Health.Status}}{{else}}none{{end}}', '{{json .State.Health}}',
    '{{.HostConfig.Memory}}', '{{.Config.User}}|{{.HostConfig.Privileged}}|{{.HostConfig.CapAdd}}',
    '{{.ID}}', '{{.Id}}', '{{range .Config.Env}}{{if eq . "A=1"}}{{continue}}{{end}}{{.}}{{end}}',
    '{{range .Config.Cmd}}x{{else}}empty{{end}}', '{{range .Config.Env}}{{break}}{{end}}!',
    '{{$n := 1}}{{range .Mounts}}{{$n = 2}}{{end}}{{$n}}', '{{print 1 2 "a" 3}}', '{{println 1 "a"}}',
    '{{printf "%d %v %5d|%-5d|%05d %x" .State.Pid .State.Running 1 2 3 255}}', '{{1.5}} {{0x10}} {{true}}',
    '{{gt .RestartCount 1}} {{le 2 1}} {{eq .RestartCount 1 2}}', '{{$.Name}}', '{{`raw \\n`}}',
    '{{slice .Name 1}}', '{{.HostConfig.NetworkMode}}', '{{json .Name}} {{json .State.Pid}}',
    '{{not .State.Health}}', '{{len .Config.Labels}}{{len .Config.Cmd}}', '{{.Created}}',
    '{{range $k, $v := .Config.Labels}}{{$k}}={{$v}} {{end}}',
]
WRONG = ['{{.Nothing}}', '{{if .Name}}', '{{end}}', '{{nosuch .Name}}', '{{.Name', '{{index .Mounts 9}}',
         '{{$x}}', '{{"a}}', '{{upper .State.Pid}}',
         '{{eq .Name 1}}', '{{(.Name}}', '{{|}}', '{{}}', '{{else}}', '{{.Name 1}}', '{{len}}']


def both(daemon, *args):
    for _ in range(3):  # an age may turn between the two
        ours, theirs = shoal(daemon, *args), run("docker", daemon, *args)
        if ours.stdout == theirs.stdout:
            break
    return ours, theirs


@needs_docker
@pytest.mark.parametrize("template", ROWS)
def test_rows_are_dockers(daemon, template):
    ours, theirs = both(daemon, "ps", "-a", "--format", template)
    assert theirs.returncode == 0, theirs.stderr
    assert (ours.stdout, ours.returncode) == (theirs.stdout, 0), ours.stderr


@needs_docker
@pytest.mark.parametrize("template", OBJECT)
@pytest.mark.docker_cli(20, 28)
def test_objects_are_dockers(daemon, template):
    ours, theirs = both(daemon, "container", "inspect", "-f", template, "web")
    assert theirs.returncode == 0, theirs.stderr
    assert (ours.stdout, ours.returncode) == (theirs.stdout, 0), ours.stderr


@needs_docker
@pytest.mark.parametrize("template", WRONG)
def test_what_is_wrong_is_refused_by_both(daemon, template):
    ours, theirs = both(daemon, "container", "inspect", "-f", template, "web")
    assert theirs.returncode != 0
    assert ours.returncode == 1 and ours.stderr.startswith("template"), ours.stdout


def test_values_stay_text(daemon):
    """What a value holds is no template, and no other row."""
    result = shoal(daemon, "container", "inspect", "-f", "{{index .Config.Env 1}}{{`{{.Name}}`}}", "web")
    assert result.stdout == "B=<2>{{.Name}}\n"
    deep = "(" * 70 + "1" + ")" * 70
    assert "nesting is too deep" in shoal(daemon, "ps", "--format", "{{%s}}" % deep).stderr
