"""Keeps the guide short enough to read, and each page of the manual reachable from the index."""

import os
from pathlib import Path

from documents import LINK
from source import files

INDEX = Path("docs/README.md")
GUIDE = Path("docs/guide")
GUIDE_PAGES = 5
GUIDE_WORDS = 5_000


def pages_of(root):
    return {path: (root / path).read_text() for path in files(root, ".md", under=("docs",))}


def long_guide(root):
    """Words are counted as `wc -w` counts them. Generated pages are left out."""
    words = {path: len(text.split()) for path, text in pages_of(root).items() if not text.startswith("<!-- Generated")}
    guide = [count for path, count in words.items() if path.parent == GUIDE]
    totals = [(f"{GUIDE} has {len(guide)} pages", len(guide), GUIDE_PAGES),
              (f"{GUIDE} has {sum(guide)} words", sum(guide), GUIDE_WORDS)]
    return [f"{fact}, and may have {limit}" for fact, total, limit in totals if total > limit]


def unreachable_pages(root):
    pages, reached, todo = pages_of(root), set(), [INDEX]
    while todo:
        if (page := todo.pop()) in pages and page not in reached:
            reached.add(page)
            todo += [Path(os.path.normpath(page.parent / link.partition("#")[0])) for link in LINK.findall(pages[page])]
    return [f"{page}: no chain of links leads here from {INDEX}" for page in pages if page not in reached]
