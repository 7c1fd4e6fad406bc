#!/usr/bin/python3
"""Collects the programs of a build with the libraries that they need.

    gather.py BUILD FOLDER

Creates FOLDER with bin, lib, licenses and, unless the build is for another machine, man1.
licenses/bundled.json (CycloneDX) lists what is bundled. Prints the wheel's platform tag,
such as manylinux_2_28_x86_64.
"""

from __future__ import annotations

import json
import pathlib
import platform
import shutil
import subprocess
import sys

import bundle_conda
import bundle_debian

TOP = pathlib.Path(__file__).resolve().parents[1]


def main(build: pathlib.Path, folder: pathlib.Path) -> None:
    shutil.copytree(build / "bundle/bin", folder / "bin")
    for name in ("lib", "licenses"):
        (folder / name).mkdir()
    cache = (build / "CMakeCache.txt").read_text()
    machine = platform.machine()
    if "conda/toolchain-arm64.cmake" in cache:
        machine = "aarch64"
        components, glibc = bundle_conda.bundle(folder, "arm64-libraries", "arm64-tools")
    elif "conda/toolchain.cmake" in cache:
        components, glibc = bundle_conda.bundle(folder, "build", "build")
    else:
        components, glibc = bundle_debian.bundle(folder)
    bundled = {"bomFormat": "CycloneDX", "specVersion": "1.4", "version": 1,
               "components": components}
    (folder / "licenses/bundled.json").write_text(json.dumps(bundled, indent=1) + "\n",
                                                  encoding="utf-8")
    if machine == platform.machine():
        subprocess.run(["sh", TOP / "cmake/man.sh", folder / "bin", folder / "man1"], check=True)
    print(f"manylinux_2_{glibc}_{machine}")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2]))
