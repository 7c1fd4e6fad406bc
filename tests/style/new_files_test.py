#!/usr/bin/python3
"""The usual linters, on files that are newer than these rules: older ones are
left as they are.

    new_files_test.py clang-format|clang-tidy|clang-analyzer|flake8 BUILD_FOLDER

clang-analyzer runs the slow clang-analyzer-* checks of .clang-tidy, and
clang-tidy all the others. These two take minutes, so they check only what has
changed within the day before the newest commit, unless .clang-tidy has changed.

Exit code 77, skipped, where the repository's history does not tell which files
are new: in a source archive, or a shallow clone.
"""

from __future__ import annotations

import dataclasses
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

from clang_sources import ROOT, Source, Unit, at_once, sources_of, units_of
from combined_units import batches, combine
from selection import changed_paths, in_history, new_files

SINCE = "6d9ac993a7b401bdb2dd13b879d16cdb0ae18388"
# Earlier versions of clang-tidy also search the system's headers, which takes most of their time.
TOOLS = {"clang-tidy": "clang-tidy-22", "clang-analyzer": "clang-tidy"}


def complaints(*command: str | pathlib.Path) -> str:
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return done.stdout + done.stderr if done.returncode else ""


def header_units(known: list[Source], checked: list[Source],
                 headers: list[pathlib.Path]) -> list[Source]:
    """Returns the headers that none of `checked` includes, each with its folder's flags."""
    included: set[pathlib.Path] = set()
    pending = [source.path for source in checked]
    while pending:
        for name in re.findall(r'^#include "(.*)"', pending.pop().read_text(), re.MULTILINE):
            if (path := ROOT / name).is_file() and path not in included:
                included.add(path)
                pending.append(path)

    def nearest(header: pathlib.Path) -> Source:
        return max(known, key=lambda s: len(os.path.commonpath([s.path, header])))

    return [dataclasses.replace(nearest(header), path=header)
            for header in headers if header not in included]


def clang_tidy(tool: str, build: str, files: list[pathlib.Path],
               reported: list[pathlib.Path], analyzer: bool) -> str:
    """Checks each source in its unit of the build, and each header where it is included."""
    names = "|".join(re.escape(str(f)) for f in reported)
    checks = "-bugprone-*,-performance-*" if analyzer else "-clang-analyzer-*"
    known = sources_of(build)
    # In a unity build, a source may depend on the includes of another one in its unit.
    changed_units = {s.unit for s in known if s.path in files}
    sources = [s for s in known if s.unit in changed_units and s.path in reported]
    if missing := {f for f in files if f.suffix == ".cc"} - {s.path for s in sources}:
        return f"{build} does not compile {sorted(map(str, missing))}"
    sources += header_units(known, sources, [f for f in files if f.suffix == ".h"])
    with tempfile.TemporaryDirectory() as folder:
        # Only the analyzer follows calls into libraries.
        units = units_of(sources, folder, tool.replace("clang-tidy", "clang++"), bodies=analyzer)

        def check(unit: Unit) -> str:
            # A name by which the analyzer knows that what is included counts.
            main = pathlib.Path(tempfile.mkdtemp(dir=folder), "UnifiedSource.cc")
            main.write_text(unit.text)
            return complaints(tool, "--quiet", "--warnings-as-errors=*",
                              f"--config-file={ROOT}/.clang-tidy", f"--checks={checks}",
                              f"--header-filter=^({names})$", main, "--", *unit.arguments())

        def check_batch(batch: list[Unit]) -> str:
            """Reports only what the separate units show, because combining can cause errors."""
            if len(batch) > 1:
                if not (said := check(combine(batch))):
                    return ""
                print(f"Checking {len(batch)} units separately, because of:\n{said[:1000]}")
            return "".join(map(check, batch))

        return "".join(at_once(check, units) if analyzer else at_once(check_batch, batches(units)))


def main() -> None:
    mode, build = sys.argv[1:]
    tool = TOOLS.get(mode, mode)
    if shutil.which(tool) is None:
        sys.exit(f"{tool} is not there: apt install {tool}")
    if tool == "clang-format" and " 14." not in subprocess.getoutput(f"{tool} --version"):
        print("skipped: the layout is that of clang-format 14, and other versions differ from it")
        sys.exit(77)
    if not in_history(SINCE):
        print(f"skipped: there is no commit {SINCE[:7]} here to tell which files are new")
        sys.exit(77)
    new = [ROOT / name for name in new_files(SINCE)
           if name.endswith(".py" if tool == "flake8" else (".cc", ".h"))]
    files = new
    if mode in TOOLS:
        changed = {ROOT / name for name in changed_paths()}
        if ROOT / ".clang-tidy" not in changed:
            files = [file for file in new if file in changed]
        said = clang_tidy(tool, build, files, new, analyzer=mode == "clang-analyzer")
    elif tool == "clang-format":
        said = complaints(tool, "--dry-run", "--Werror", *files)
    else:  # faults, and the layout that the older files have
        said = complaints(tool, "--isolated", "--max-line-length=100", *files)
    if said:
        sys.exit(said)
    print(f"{len(files)} new files: {mode} finds nothing")


if __name__ == "__main__":
    main()
