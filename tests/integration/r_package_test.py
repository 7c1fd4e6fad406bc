#!/usr/bin/python3
"""Installs the R package into a temporary library, and runs its tests.

usage: r_package_test.py BIN_DIR
"""

import os
import pathlib
import subprocess
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests" / "support"))
from folders import TestFolder  # noqa: E402


def main() -> None:
    with TestFolder() as library:
        environment = {**os.environ, "R_LIBS": library, "PARLEY_BIN": os.path.abspath(sys.argv[1])}
        for command in (["R", "CMD", "INSTALL", "--no-test-load", str(TOP / "r/parley")],
                        ["Rscript", "--vanilla", str(TOP / "r/parley/tests/fit.R")]):
            subprocess.run(command, cwd=library, env=environment, check=True)


if __name__ == "__main__":
    main()
