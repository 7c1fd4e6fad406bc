"""Lets clang and its tools read the sources of a build folder that GCC compiles."""

from __future__ import annotations

import concurrent.futures
import json
import os
import pathlib
import re
import shlex
import subprocess
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import TypeVar

ROOT = pathlib.Path(__file__).resolve().parents[2]
# Of the command that GCC is called with, what clang needs as well.
KEPT = ("-I", "-D", "-std=")

T = TypeVar("T")
U = TypeVar("U")


@dataclass(frozen=True)
class Source:
    """unit: what the build compiles, this source alone or several together.
    header: what it has precompiled for it, or an empty string."""

    path: pathlib.Path
    unit: str
    flags: list[str]
    header: str
    header_flags: list[str]


@dataclass(frozen=True)
class Unit:
    """One or several sources: a text that includes them, clang's flags, and the file of their
    precompiled header or an empty string."""

    text: str
    flags: list[str]
    header: str

    def arguments(self) -> list[str]:
        return self.flags + (["-include-pch", self.header] if self.header else [])


def in_tests(path: pathlib.Path) -> bool:
    """Returns whether the file is below tests or modules/*/tests."""
    return bool(re.match("(modules/[^/]+/)?tests/", os.path.relpath(path, ROOT)))


def read_command(command: str) -> tuple[list[str], str]:
    """Its flags for clang, and the precompiled header."""
    flags, header = [f"-I{ROOT}"], ""
    words = [word for word in shlex.split(command) if word != "-Xclang"]
    for word, value in zip(words, words[1:]):
        if word == "-isystem":
            flags += [word, value]
        elif word.startswith(KEPT):
            flags.append(word)
        elif word == "-include":
            header = value
    return flags, header


def sources_of(build: str) -> list[Source]:
    """The repository's own."""
    commands = {command["file"]: read_command(command["command"]) for command in json.loads(
        pathlib.Path(build, "compile_commands.json").read_text())}
    found = []
    for unit, (flags, header) in commands.items():
        parts = [unit]
        if pathlib.Path(unit).parent.name == "Unity":
            parts = re.findall(r'#include "(.*)"', pathlib.Path(unit).read_text())
        # CMake compiles the header as part of such a source.
        header_flags = commands[f"{header}.cxx"][0] if header else []
        found += [Source(path, unit, flags, header, header_flags)
                  for path in map(pathlib.Path, parts)
                  if path.is_relative_to(ROOT) and path.relative_to(ROOT).parts[0] != "build"]
    return found


def units_of(sources: Iterable[Source], folder: str, clang: str, bodies: bool) -> list[Unit]:
    """To read headers is most of the time that a source takes: what the build
    compiles together stays together, and what it has precompiled is precompiled
    for clang, in `folder`. clang-tidy looks for what that includes.

    The precompiled headers have only libraries and generated code. Without
    `bodies`, their functions are only declared, which clang 14 does not support."""
    units: dict[str, list[Source]] = {}
    for source in sources:
        units.setdefault(source.unit, []).append(source)
    headers = {unit[0].header: unit[0].header_flags for unit in units.values() if unit[0].header}
    precompiled = {header: f"{folder}/{i}.pch" for i, header in enumerate(headers)}
    at_once(lambda header: subprocess.run(
        [clang, "-w", "-fpch-instantiate-templates", "-xc++-header", header,
         *([] if bodies else ["-Xclang", "-skip-function-bodies"]),
         "-o", precompiled[header], *headers[header]], check=True), headers)
    return [Unit("".join(f'#include "{source.path}"\n' for source in unit),
                 unit[0].flags + unit[0].header_flags, precompiled.get(unit[0].header, ""))
            for unit in units.values()]


def at_once(f: Callable[[T], U], items: Iterable[T]) -> list[U]:
    """What f makes of each, on all cores."""
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        return list(pool.map(f, items))
