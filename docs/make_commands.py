#!/usr/bin/python3
"""Generates docs/commands.md from the programs' --help.

usage: make_commands.py [BIN_DIR]    The default is build/release/bin.
"""

from __future__ import annotations

import pathlib
import re
import subprocess
import sys

TOP = pathlib.Path(__file__).resolve().parents[1]
PAGE = TOP / "docs/commands.md"
INTRODUCTION = """\
<!-- Generated from the programs' --help by docs/make_commands.py. Do not edit. -->

# Command reference

This page shows the `--help` of [`parley`](#parley) and each of its commands, of the coordinator
[`parley-server`](#parley-server), and of the client [`parley-client`](#parley-client). An
installation also has this text as man pages, such as `man parley-run`.
"""


def help_of(folder: pathlib.Path, command: str) -> str:
    program, *words = command.split()
    return subprocess.check_output([str(folder / program), *words, "--help"], encoding="utf-8")


def groups_in(text: str) -> dict[str, list[tuple[str, str]]]:
    """Returns the names and summaries of the commands under each heading of a help page."""
    return {heading: re.findall(r"^  (\S+) +(.*)", lines, re.M) for heading, lines
            in re.findall(r"^(Commands|[A-Z].* commands):\n((?:  .*\n)+)", text, re.M)}


def section(command: str, level: int, text: str) -> str:
    return f"{'#' * level} {command}\n\n```text\n{text}```\n"


def sections(folder: pathlib.Path, command: str, level: int) -> list[str]:
    """Returns the section of a command, followed by those of its subcommands."""
    text = help_of(folder, command)
    parts = [section(command, level, text)]
    for group in groups_in(text).values():
        for name, _ in group:
            parts += sections(folder, f"{command} {name}", level + 1)
    return parts


def page(folder: pathlib.Path) -> str:
    text = help_of(folder, "parley")
    parts = [INTRODUCTION, section("parley", 2, text)]
    for heading, group in groups_in(text).items():
        rows = "".join(f"| [`{name}`](#parley-{name}) | {summary} |\n" for name, summary in group)
        parts.append(f"## {heading}\n\n| Command | Purpose |\n|---|---|\n{rows}")
        for name, _ in group:
            parts += sections(folder, f"parley {name}", 3)
    for program in ("parley-server", "parley-client"):
        parts += sections(folder, program, 2)
    return "\n".join(parts)


if __name__ == "__main__":
    programs = pathlib.Path(sys.argv[1]) if len(sys.argv) > 1 else TOP / "build/release/bin"
    PAGE.write_text(page(programs.resolve()), encoding="utf-8")
