"""The PEP 517 backend with which pip installs Parley from source. It builds the
programs from the system's packages if all are installed, and otherwise from
conda-forge's. It never calls apt. PARLEY_CLIENT_ONLY=1 builds only the Python part.
"""

from __future__ import annotations

import gzip
import io
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tarfile
import time
from typing import IO, cast

TOP = pathlib.Path(__file__).resolve().parents[1]
# Not of the source, where there is no git to ask.
MANIFEST = "SOURCES.txt"  # In a source archive, it lists the files that git had.


def missing_packages() -> list[str]:
    """Of those that the programs are built from."""
    listed = (TOP / "docker/packages.txt").read_text().partition("\n# Tests")[0]
    wanted = re.findall(r"^[a-z0-9][^\s#]*", listed, re.M)
    if shutil.which("dpkg-query") is None:
        return wanted
    found = subprocess.run(["dpkg-query", "--show", "--showformat",
                            "${Package} ${db:Status-Status}\n", *wanted],
                           capture_output=True, text=True, check=False).stdout.splitlines()
    return [name for name in wanted if f"{name} installed" not in found]


def choose_dependencies() -> str:
    """Returns apt or conda, or exits with the ways to get either."""
    chosen = os.environ.get("PARLEY_DEPENDENCIES")
    missing = missing_packages()
    if chosen != "conda" and not missing:
        return "apt"
    if chosen != "apt" and any(map(shutil.which, ("micromamba", "mamba", "conda"))):
        return "conda"
    sys.exit("Cannot build Parley's programs: dependencies are missing. Install micromamba, mamba "
             "or conda, and they will be downloaded from conda-forge. Or, on Debian 12, Ubuntu "
             "24.04 and newer, run:\n"
             f"  apt-get install --no-install-recommends {' '.join(missing)}\n"
             "To install only the Python client, without the programs, run: "
             "PARLEY_CLIENT_ONLY=1 pip install ...")


# Builds the programs, and then the wheel in the folder $1.
BUILD = """
. packaging/dependencies.sh
if [ "$PARLEY_CLIENT_ONLY" != 1 ]; then
  build_bundle >&2
fi
sh packaging/wheel.sh "${build-}" "$1"
"""


def build_wheel(wheel_directory: str, config_settings: object = None,
                metadata_directory: str | None = None) -> str:
    variables = {"PARLEY_CLIENT_ONLY": "", **os.environ, "PYTHON": sys.executable}
    if variables["PARLEY_CLIENT_ONLY"] != "1":
        found = choose_dependencies()
        # The script refuses an unknown value.
        variables["PARLEY_DEPENDENCIES"] = variables.get("PARLEY_DEPENDENCIES") or found
    made = subprocess.run(["sh", "-euc", BUILD, "sh", os.path.abspath(wheel_directory)], cwd=TOP,
                          check=True, stdout=subprocess.PIPE, text=True, env=variables).stdout
    return pathlib.Path(made.splitlines()[-1]).name


def source_files() -> list[str]:
    """Returns the tracked files. Others may be a user's keys or tables, and enter no package."""
    if (TOP / ".git").exists():
        files = subprocess.check_output(["git", "-C", TOP, "ls-files", "-z"], text=True).split("\0")
    elif (TOP / MANIFEST).exists():
        files = (TOP / MANIFEST).read_text().splitlines()
    else:
        raise RuntimeError(f"{TOP} is neither a clone nor an unpacked source archive, so it is "
                           "unknown which of its files belong into a package")
    return sorted(file for file in files if (TOP / file).is_file())


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    project = (TOP / "python/pyproject.toml").read_text()
    version = re.search(r'^version = "(.*)"', project, re.M)
    assert version is not None
    name = f"parley_fl-{version[1]}"
    info = f"Metadata-Version: 2.1\nName: parley-fl\nVersion: {version[1]}\n".encode()
    date = int(os.environ.get("SOURCE_DATE_EPOCH", time.time()))

    def nobodys(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.mode = 0o755 if entry.mode & 0o100 else 0o644
        entry.mtime, entry.uid, entry.gid, entry.uname, entry.gname = date, 0, 0, "", ""
        return entry

    files = source_files()
    path = pathlib.Path(sdist_directory, f"{name}.tar.gz")
    with open(path, "wb") as out, gzip.GzipFile("", "wb", fileobj=out, mtime=date) as packed, \
            tarfile.open(fileobj=cast("IO[bytes]", packed), mode="w",
                         format=tarfile.PAX_FORMAT) as archive:
        for file, content in {"PKG-INFO": info, MANIFEST: "\n".join(files).encode()}.items():
            entry = tarfile.TarInfo(f"{name}/{file}")
            entry.size = len(content)
            archive.addfile(nobodys(entry), io.BytesIO(content))
        for file in files:
            archive.add(TOP / file, f"{name}/{file}", filter=nobodys)
    return path.name
