"""What the scripts of this folder share. The programs embed them, and call run().

They print typed CSV (csv/typed_csv.h) with each text value between two NUL bytes, and
python_converter.cc quotes and marks it.
"""

from __future__ import annotations

import importlib
import importlib.metadata
import re
import resource
import signal
import sys
from collections.abc import Iterable
from typing import Any, NoReturn

OLDEST = {"duckdb": "2.0", "pyarrow": "18", "pyreadstat": "1.3.6", "python-calamine": "0.12"}
UNKNOWN, INVALID_ARGUMENT, FAILED_PRECONDITION, OUT_OF_RANGE = 2, 3, 9, 11  # Abseil's codes.


def fail(message: str, code: int = INVALID_ARGUMENT) -> NoReturn:
    print("parley: " + message, file=sys.stderr)
    sys.exit(code)


def private(value: object) -> str:
    """Quotes a value as QuoteValue does, so that it stays at the site."""
    return "'" + str(value).replace("'", "''") + "'"


def load(module: str, package: str) -> Any:
    def numbers(version: str) -> list[int]:
        return [int(x) for x in re.findall(r"\d+", version)]

    try:
        loaded = importlib.import_module(module)
        version = importlib.metadata.version(package)
        if numbers(version) < numbers(OLDEST[package]):
            raise ImportError(f"version {version} is older than {OLDEST[package]}")
        return loaded
    except ImportError as error:
        fail(f"it needs the Python package {package} ({error}); run `{sys.executable} -m pip "
             f"install {package} --upgrade`, or set PARLEY_PYTHON to a Python that has it",
             FAILED_PRECONDITION)


def limit_memory(size: int | None) -> None:
    """Limits the bytes that this process allocates. None lifts that limit."""
    most = resource.getrlimit(resource.RLIMIT_DATA)[1]
    if size is None or 0 <= most < size:
        size = most
    resource.setrlimit(resource.RLIMIT_DATA, (size, most))


def quoted(value: str) -> str:
    return '"' + value.replace("\0", "\ufffd").replace('"', '""') + '"'


def line(*texts: str) -> None:
    print(",".join(x if re.fullmatch(r"[\w#-]+", x) else quoted(x) for x in texts))


def declare(name: str, kind: str, label: str = "", levels: Iterable[str] = (),
            warning: str = "") -> None:
    line("#parley-column", name, kind, label, *levels)
    if warning:
        line("#parley-warning", warning)


def run(script: str, *arguments: str) -> None:
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # Python's handler waits for native code.
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))  # A core file would contain the rows.
    with open(1, "w", 1 << 16, encoding="utf-8", newline="", closefd=False) as sys.stdout:
        importlib.import_module(script).main(*arguments)
