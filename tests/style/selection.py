"""Selects files for the linters from git's history and the working tree.

Files are named by their path in the repository. As a program, it prints those of its arguments
whose inputs for the check with current libraries have changed.
"""

from __future__ import annotations

import difflib
import os
import pathlib
import re
import shutil
import subprocess
import sys

from clang_sources import ROOT

# A change to one of these can change a check's result for any source.
SHARED_INPUTS = (r"CMakeLists\.txt|CMakePresets\.json|cmake/|common/precompiled/"
                 r"|tests/style/selection\.py")
TIDY_INPUTS = (SHARED_INPUTS + r"|\.clang-tidy|docker/packages\.txt"
               r"|tests/style/(clang_sources|combined_units|new_files_test)\.py")
LAYOUT_INPUTS = (r"(.*/)?\.clang-format|docker/packages\.txt"
                 r"|tests/style/(selection|new_files_test)\.py")
LIBRARY_INPUTS = (SHARED_INPUTS + r"|packaging/(conda/|dependencies\.sh)|proto/"
                  r"|tests/style/current_libraries|(?!(.*/)?tests/).*(CMakeLists\.txt|\.cmake)$")
INCLUDE = re.compile(r'^\s*(?:#\s*include|import(?: public)?)\s*["<][./]*([^">]+)', re.MULTILINE)


def git(*words: str) -> str:
    # git refuses a folder of another owner, whose settings could run programs;
    # but we run the programs of this one anyway.
    return subprocess.check_output(
        ["git", "-c", "safe.directory=*", "-c", "core.quotePath=false", "-C", ROOT, *words],
        errors="replace")


def in_history(commit: str) -> bool:
    try:
        return bool(shutil.which("git")) and not git("merge-base", "--is-ancestor", commit, "HEAD")
    except subprocess.CalledProcessError:
        return False


def differences(commit: str, *options: str) -> set[str]:
    """Returns the files that differ from the commit, including untracked ones."""
    return set((git("diff", "--name-only", *options, commit, "--")
                + git("ls-files", "--others", "--exclude-standard")).splitlines())


def body(commit: str, name: str) -> list[str]:
    """Returns a file's lines without includes and header guard. No commit: the working tree."""
    text = git("show", f"{commit}:{name}") if commit else (ROOT / name).read_text()
    return [line for line in text.splitlines()
            if line and not re.match(r"#include|#(ifndef|define|endif)\b.*_H_$", line)]


def new_files(since: str) -> list[str]:
    """Returns the files that the commit `since` does not have, under another name either."""
    older = set(git("ls-tree", "-r", "--name-only", since).splitlines())
    # Moves are followed commit by commit, because a file may have changed much before it moved.
    options = "--name-status", "--diff-filter=ADR", "--find-renames=70%", "-l0"
    log = git("log", "--reverse", "--topo-order", "--format=%x00%H", *options, f"{since}..HEAD")
    for entry in [*log.split("\0")[1:], "\n" + git("diff", *options, "HEAD", "--")]:
        commit, *lines = entry.splitlines()
        rows = [line.split("\t") for line in lines if line]
        older.update([row[2] for row in rows if len(row) == 3 and row[1] in older])
        # git misses the move of a short file whose includes and header guard have changed.
        added = [row[1] for row in rows if row[0] == "A" and row[1].endswith((".cc", ".h"))]
        removed = [body(f"{commit}^" if commit else "HEAD", row[1]) for row in rows
                   if added and row[0] == "D" and row[1] in older]
        for name in added if removed else []:
            text = body(commit, name)
            if any(difflib.SequenceMatcher(None, old, text).ratio() >= 0.9 for old in removed):
                older.add(name)
    names = differences(since, "--diff-filter=A", "--find-renames", "-l0") - older
    return sorted(name for name in names if (ROOT / name).is_file())


def with_includers(changed: set[str]) -> set[str]:
    """Adds all direct and indirect includers. A generated header stands for its .proto or .in."""
    includers: dict[str, set[str]] = {}
    for name in git("ls-files", "*.cc", "*.h", "*.inc", "*.in", "*.proto").splitlines():
        if name not in changed:
            for included in INCLUDE.findall((ROOT / name).read_text()):
                included = re.sub(r"(\.grpc)?\.pb\.h$", ".proto", included)
                includers.setdefault(included, set()).add(name)
    found, pending = set(changed), list(changed)
    while pending:
        parts = pathlib.PurePath(pending.pop().removesuffix(".in")).parts
        for start in range(len(parts)):  # An include may be relative to any folder.
            more = includers.get("/".join(parts[start:]), set()) - found
            found |= more
            pending += more
    return found


def affected(files: list[str], inputs: str, includers: bool = True) -> list[str]:
    """Returns the files to check, given that the commit $PARLEY_LINT_BASE has passed.

    `inputs` matches the paths that affect all files. Prints the reason to standard error."""
    base, selected = os.environ.get("PARLEY_LINT_BASE", ""), files
    if not base:
        reason = "PARLEY_LINT_BASE is not set"
    elif not in_history(base):
        reason = f"the base {base} is not in this history"
    else:
        changed = differences(base, "--no-renames")
        since = git("log", "-1", "--format=since %h (%cs, %s)", base, "--").strip()
        if shared := sorted(name for name in changed if re.match(inputs, name)):
            reason = f"{shared[0]} has changed {since}"
        else:
            changed = with_includers(changed) if includers else changed
            selected = sorted(changed.intersection(files))
            reason = f"the others{' and their includes' if includers else ''} are unchanged {since}"
            reason += "".join(f"\n  {name}" for name in selected)
    print(f"Selected {len(selected)} of {len(files)} files: {reason}", file=sys.stderr)
    return selected


if __name__ == "__main__":
    print(*affected(sys.argv[1:], LIBRARY_INPUTS), sep="\n")
