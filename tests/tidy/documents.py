"""
What is read must lead somewhere: every file of the tree that a document names exists, and every link
has its page and its heading. Other files that name a document are held to the same. Capitals, dots and
stars in a name ("core_NAME.c", "test_….py") stand for anything.
"""

import functools
import re

from source import FLOORS, files, line_at, text_of

TOPS = (*FLOORS, "tests", "bench", "deploy", "docs", "cmake")
# A path from the top of the tree, anywhere in the text; or in code marks the end of one: `core.h`.
NAMES = (re.compile(r"(?<![\w./<`-])((?:" + "|".join(TOPS) + r")/[\w./*…-]*[\w*…])"),
         re.compile(r"`((?:[\w.*…-]+/)*[\w.*…-]+\.(?:c|h|py|md)|(?:" + "|".join(TOPS) + r")/[\w./*…-]+)`"))
LINK = re.compile(r"\]\(([^)\s]+)\)")
PAGE = re.compile(r"(?<![\w./-])((?:" + "|".join(TOPS) + r")/[\w./-]+\.md)\b")
HEADING = re.compile(r"^#+ +(.+?) *$", re.M)
FENCE = re.compile(r"^```.*?^```", re.M | re.S)
ANY = re.compile(r"\\\*|…|(?<![a-zA-Z])[A-Z]{2,}(?!\.md|[a-zA-Z])")


def tree_of(root):
    """All files and folders of the tree, one a line, each with a slash before it."""
    found = {"/" + str(path) for path in files(root)}
    found |= {name[:at.start()] for name in found for at in re.finditer("/", name)}
    return "\n".join(sorted(found))


def is_there(tree, name):
    """Whether a path of the tree ends with it."""
    if f"/{name}\n" in tree:
        return True
    pattern = ANY.sub("[^/\n]*", re.escape(name.rstrip("/")))
    return re.search(f"/{pattern}$", tree, re.M) is not None


@functools.cache
def anchors(text):
    """The headings of a page as links name them."""
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")
            for heading in HEADING.findall(FENCE.sub("", text))}


def link_fault(root, page, target):
    """Why a link of the page leads nowhere; None when it does not."""
    name, _, anchor = target.partition("#")
    path = root / page.parent / name if name else root / page
    if re.match(r"[a-z]+:", target):
        return None
    if not path.exists():
        return "does not exist"
    if anchor and anchor not in anchors(text_of(path) or ""):
        return "has no such heading"
    return None


def same_names(root):
    """Files that are one on a system that ignores case."""
    seen = {}
    for path in files(root):
        seen.setdefault(str(path).lower(), []).append(str(path))
    return [" and ".join(names) + " differ in case alone" for names in seen.values() if len(names) > 1]


def astray(root):
    findings, tree = [], tree_of(root)
    for path in files(root):
        text = text_of(root / path) or ""
        if path.suffix == ".md":
            links = [(m, link_fault(root, path, m.group(1))) for m in LINK.finditer(text)]
            text = LINK.sub(lambda m: "]" + " " * (len(m.group()) - 1), text)
            names = [(m, "is not in the tree") for pattern in NAMES for m in pattern.finditer(text)
                     if not is_there(tree, m.group(1))]
        elif path.parts[:2] != ("tests", "tidy"):
            links, names = [], [(m, "does not exist") for m in PAGE.finditer(text if ".md" in text else "")
                                if not (root / m.group(1)).exists()]
        else:
            continue
        findings += [f"{path}:{line_at(text, match.start())}: {match.group(1)} {why}"
                     for match, why in links + names if why]
    return findings
