"""Shell completion: the candidates that `shoal __complete` prints, and the scripts in real interactive shells."""

import os
import pty
import select
import shutil
import subprocess

import needs
import pytest
from fakedaemon import SHOAL

pytestmark = needs.SHOAL
# How each shell is started, and how it loads the script. compinit -u trusts the directories of any user.
SHELLS = {
    "bash": (["bash", "--norc", "-i"], "source <(shoal completion bash)"),
    "zsh": (["zsh", "-f", "-i"], "autoload compinit; compinit -u -D; source <(shoal completion zsh)"),
    "zsh-fpath": (["zsh", "-f", "-i"],
                  "shoal completion zsh >_shoal; fpath=($PWD $fpath); autoload compinit; compinit -u -D"),
}
# What is typed before Tab, and the last word afterwards.
TYPED = {
    "shoal service reb": "rebalance",
    "shoal -H unix:///none --config=a:b stac": "stack",
    "shoal run -e 'A=b c' --read-o": "--read-only",
    "shoal stack deploy -c compo": "compose.yaml",
}


def candidates(*words):
    done = subprocess.run([SHOAL, "__complete", *words], capture_output=True, text=True, timeout=30, check=False)
    assert (done.returncode, done.stderr) == (0 if done.stdout else 1, "")
    return [line.split("\t")[0] for line in done.stdout.splitlines()]


@pytest.mark.parametrize("words, expected", [
    (["se"], ["secret", "service"]),
    (["--ho"], ["--host"]),
    (["-H", "unix:///none", "ver"], ["version"]),
    (["task", ""], ["exec", "logs"]),
    (["image", "l"], ["load", "ls"]),
    (["help", "node", "dem"], ["demote"]),
    (["container", "ls", "--la"], ["--last", "--latest"]),
    (["service", "update", "web", "--replicas", "2", "--forc"], ["--force"]),
    (["rename", "-"], ["--help"]),
    (["run", "--storage"], []),  # not supported
    (["run", "--name", "--r"], []),  # the value of a flag
    (["run", "image", "--r"], []),  # an argument of the container's command
    (["-H", ""], []),
    (["bogus", ""], []),
    ([], []),
])
def test_candidates(words, expected):
    assert candidates(*words) == expected


@pytest.fixture(name="options")
def options_fixture(tmp_path):
    """The arguments with which to start a shell that finds `shoal` and has a file to complete."""
    (tmp_path / "compose.yaml").touch()
    return {"cwd": tmp_path, "env": {"PATH": f"{os.path.dirname(SHOAL)}:{os.environ['PATH']}", "HOME": str(tmp_path),
                                     "TERM": "dumb"}}


def slow_shell(name, program):
    return pytest.param(name, marks=[pytest.mark.slow,
                                     pytest.mark.skipif(not shutil.which(program), reason=f"needs {program}")])


@pytest.mark.parametrize("shell", ["bash", slow_shell("zsh", "zsh"), slow_shell("zsh-fpath", "zsh")])
def test_tab_completes_the_word(shell, options):
    argv, load = SHELLS[shell]
    terminal, inner = pty.openpty()
    screen = b""

    def await_prompt(number):
        nonlocal screen
        while f"ready{number}> ".encode() not in screen:
            assert select.select([terminal], [], [], 30)[0], screen
            screen += os.read(terminal, 4096)

    with subprocess.Popen(["setsid", "--ctty", *argv], stdin=inner, stdout=inner, stderr=inner, **options) as process:
        try:
            # `last` records its last argument. Each call changes the prompt, which shows that the shell is ready.
            os.write(terminal, (f'{load}; n=0; PS1="ready$n> "; '
                                'last() { echo "${@: -1}" >>words; PS1="ready$((++n))> "; }\n').encode())
            for number, typed in enumerate(TYPED):
                await_prompt(number)
                # Ctrl-A moves to the start of the line, so that `last` runs instead of shoal.
                os.write(terminal, f"{typed}\t\x01last \n".encode())
            await_prompt(len(TYPED))
        finally:
            process.kill()
            os.close(terminal)
            os.close(inner)
    assert (options["cwd"] / "words").read_text().split() == list(TYPED.values())


@pytest.mark.parametrize("shell", [slow_shell("fish", "fish")])
def test_fish_completes_the_word(shell, options):
    for typed, word in TYPED.items():
        done = subprocess.run([shell, "--no-config", "-c", "shoal completion fish | source; complete -C $argv", typed],
                              capture_output=True, text=True, timeout=30, check=True, **options)
        assert ([line.split("\t")[0] for line in done.stdout.splitlines()], done.stderr) == ([word], "")
