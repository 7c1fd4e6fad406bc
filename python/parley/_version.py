"""The package's version, and whether an older package lies in its place."""

import importlib.metadata
import re
import warnings

VERSION = importlib.metadata.version("parley-fl")


def warn_of_namesake() -> None:
    """pip does not know that parley-fl was once installed as parley: whichever is
    removed takes files of the other along."""
    try:
        files = importlib.metadata.files("parley") or []
    except importlib.metadata.PackageNotFoundError:
        return
    if any(file.as_posix() == "parley/__init__.py" for file in files):
        warnings.warn("the packages parley and parley-fl are both installed and overwrite each "
                      "other's files; run `pip uninstall parley parley-fl`, then install parley-fl",
                      stacklevel=3)


def require(name: str, installed: str, oldest: str) -> None:
    """Raises ImportError if the installed version of a package is too old."""
    def numbers(version: str) -> list[int]:
        return [int(number) for number in re.findall(r"\d+", version)[:2]]

    if numbers(installed) < numbers(oldest):
        raise ImportError(f"Parley needs {name} {oldest} or later, but {installed} is installed")
