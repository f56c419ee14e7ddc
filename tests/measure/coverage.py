"""
Reports the line and branch coverage that `deploy/test meta:coverage` has recorded; README.md describes the method.

usage: python3 -m measure.coverage
"""

import subprocess
from collections import Counter, defaultdict
from pathlib import Path

from . import areas
from .areas import TOP

BUILD = TOP / "build-coverage"
PROFILES = BUILD / "profiles"  # as in cmake/shoal.cmake
UNCOVERED = BUILD / "uncovered.txt"


def export():
    """Returns the coverage of the product's programs in the format of lcov."""
    merged = BUILD / "merged.profdata"
    # A program that was killed while it created its profile leaves an invalid one.
    subprocess.run(["llvm-profdata", "merge", "--sparse", "--failure-mode=all", "-o", merged, PROFILES], check=True)
    programs = [f"--object={path}" for path in BUILD.glob("bin/shoal*")]
    return subprocess.check_output(["llvm-cov", "export", "--format=lcov", "--skip-functions", "--skip-expansions",
                                    f"--instr-profile={merged}", *programs], text=True)


def read_lcov(text):
    """Returns {file: counts} and {file: lines that never ran}. The counts are lines and branches, found and hit."""
    counts, missed = defaultdict(Counter), defaultdict(list)
    for record in text.split("SF:")[1:]:
        name, *rows = record.splitlines()
        path = (BUILD / name).resolve()
        if not path.is_relative_to(TOP) or path.is_relative_to(BUILD):
            continue
        file = str(path.relative_to(TOP))
        for key, _, value in (row.partition(":") for row in rows):
            if key in ("LF", "LH", "BRF", "BRH"):
                counts[file][key] += int(value)
            elif key == "DA" and value.endswith(",0"):
                missed[file].append(int(value.split(",")[0]))
    return counts, missed


def table(counts):
    """Yields a row for each module, each area and the whole."""
    groups = defaultdict(list)
    for file in sorted(counts, key=lambda file: Path(file).parent):
        groups["/".join(Path(file).parent.parts[:2])].append(file)
    groups |= {f"area {area}": areas.sources(area) for area in areas.AREAS}
    yield f"{'MODULE':24}{'LINES':>9}{'COVERED':>9}{'BRANCHES':>9}{'COVERED':>9}"
    for name, files in {**groups, "total": list(counts)}.items():
        total = sum((counts[file] for file in files), Counter())
        yield f"{name:24}" + "".join(f"{total[found]:9,}{total[hit] / (total[found] or 1):9.1%}"
                                     for found, hit in (("LF", "LH"), ("BRF", "BRH")))


def main():
    counts, missed = read_lcov(export())
    with UNCOVERED.open("w") as out:
        for file, numbers in missed.items():
            lines = (TOP / file).read_text().split("\n")
            out.writelines(f"{file}:{number}:{lines[number - 1]}\n" for number in numbers)
    print(*table(counts), f"The lines that never ran are listed in {UNCOVERED}.", sep="\n")


if __name__ == "__main__":
    main()
