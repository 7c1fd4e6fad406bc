"""Finds the new and the changed files in git's history and the working tree.

Files are named by their path in the repository.
"""

from __future__ import annotations

import difflib
import pathlib
import re
import shutil
import subprocess

ROOT = pathlib.Path(__file__).resolve().parents[2]
SECONDS_PER_DAY = 24 * 60 * 60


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


def changed_paths(since: str = "") -> list[str]:
    """Returns the paths that have changed after a commit, with the latest changes first.

    Without a commit, it takes the commits of the day before the newest one. That covers a landing
    without anybody having to record where it began. A merge counts with all that it has brought."""
    if since:
        commits = f"{since}..HEAD"
    else:
        commits = f"--max-age={int(git('log', '-1', '--format=%ct')) - SECONDS_PER_DAY}"
    log = git("log", "--first-parent", "-m", "--name-only", "--no-renames", "--format=", commits)
    paths = sorted(differences("HEAD", "--no-renames")) + log.splitlines()
    return [path for path in dict.fromkeys(paths) if path]
