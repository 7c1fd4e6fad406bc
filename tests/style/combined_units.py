"""Combines the units of several test programs for clang-tidy.

clang-tidy reads the whole precompiled header for each unit, which takes longer than checking
most tests. Names repeat among the programs, so each unit gets its own namespace, which also has
a copy of the headers in the tests' folders.
"""

from __future__ import annotations

import pathlib
import re

from clang_sources import ROOT, Unit, in_tests

BATCH_SIZE = 16
USES_GOOGLETEST = "-DGTEST_HAS_PTHREAD=1"  # Its CMake package adds this flag.
# Tests in a library's namespace do not compile in another one. In a combined unit, clang 22 reports
# errors in Eigen's headers; the cause is unknown.
KEEP_APART = re.compile(r"^namespace parley::(?!\w+_test \{)|^#include <Eigen/", re.MULTILINE)


def split_includes(unit: Unit) -> tuple[str, list[str]]:
    """Returns the text of the test files that the unit includes, and all other #include lines."""
    seen: set[pathlib.Path] = set()
    texts, others = [unit.text], []
    for text in texts:
        for line, name in re.findall(r'^(#include [<"](.*)[>"])', text, re.MULTILINE):
            path = ROOT / name
            if not in_tests(path) or name.startswith("tests/support/"):
                others.append(line)
            elif path not in seen:
                seen.add(path)
                texts.append(path.read_text())
    return "".join(texts), others


def batches(units: list[Unit]) -> list[list[Unit]]:
    """Groups the units that `combine` accepts. Every other unit is a group by itself."""
    tests = [unit for unit in units if USES_GOOGLETEST in unit.flags and unit.header
             and not KEEP_APART.search(split_includes(unit)[0])]
    return [*(tests[i:i + BATCH_SIZE] for i in range(0, len(tests), BATCH_SIZE)),
            *([unit] for unit in units if unit not in tests)]


def combine(units: list[Unit]) -> Unit:
    """Returns one unit with the tests of a group."""
    includes, body = [], ""
    for number, unit in enumerate(units):
        text, others = split_includes(unit)
        includes += others
        body += (f"namespace parley::unit_{number} {{\n"
                 f"namespace parley {{ using namespace ::parley; }}\n{unit.text}}}\n")
        body += "".join(f"#undef {guard}\n" for guard in re.findall(r"#ifndef (\w+_H_)\n", text))
    return Unit("".join(f"{line}\n" for line in dict.fromkeys(includes)) + body,
                [flag for unit in units for flag in unit.flags], units[0].header)
