"""The permitted differences from dockerd. differences.md lists them."""

import re
from pathlib import Path

PAGE = Path(__file__).with_suffix(".md")


def permitted(section):
    """Returns the names in the first column of the section's table, as patterns. In a name, * stands for any text."""
    text = PAGE.read_text().split(f"\n## {section}\n")[1].split("\n## ")[0]
    cells = re.findall(r"^\| (`.*?) \|", text, re.M)
    return [".*".join(map(re.escape, name.split("*"))) for cell in cells for name in re.findall("`(.*?)`", cell)]


def unexplained(section, found):
    """Returns a line for each (name, ours, theirs) whose name does not end with a permitted one."""
    pattern = re.compile(rf"(^|\W)({'|'.join(permitted(section))})$")
    return [f"{name}: Shoal has {ours!r}, Docker has {theirs!r}" for name, ours, theirs in found
            if not pattern.search(name)]
