"""The package's version, and the versions that it needs of other packages."""

import importlib.metadata
import re

VERSION = importlib.metadata.version("parley-fl")


def require(name: str, installed: str, oldest: str) -> None:
    """Raises ImportError if the installed version of a package is too old."""
    def numbers(version: str) -> list[int]:
        return [int(number) for number in re.findall(r"\d+", version)[:2]]

    if numbers(installed) < numbers(oldest):
        raise ImportError(f"Parley needs {name} {oldest} or later, but {installed} is installed")
