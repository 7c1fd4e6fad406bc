"""The package's version, and whether an older package lies in its place."""

import importlib.metadata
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
