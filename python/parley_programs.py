"""Entry points for the commands parley, parley-server and parley-client.

Each command executes the bundled native program of the same name. This module is outside
the package because importing the package takes longer than starting the program.
"""

import importlib.util
import os
import pathlib
import sys


def main() -> None:
    package = importlib.util.find_spec("parley")  # without importing it
    if package is None or package.origin is None:
        sys.exit("cannot find the Python package parley; reinstall parley-fl")
    program = str(pathlib.Path(package.origin).parent / "bin" / pathlib.Path(sys.argv[0]).name)
    os.environ.setdefault("PARLEY_APP_PYTHON", sys.executable)  # for `parley run APP`
    os.environ.setdefault("PARLEY_PYTHON", sys.executable)  # for Parquet and other tables
    try:
        os.execv(program, [program, *sys.argv[1:]])
    except OSError as error:
        sys.exit(f"cannot run {program}: {error.strerror}")
