#!/usr/bin/python3
"""Collects the shared libraries that a program needs, with their licences.

    gather.py PROGRAM FOLDER

Copies the shared libraries of PROGRAM to FOLDER/lib. Writes their list, bundled.json
(CycloneDX), and each Debian package's copyright file to FOLDER/licenses. Prints
the wheel's platform tag, such as manylinux_2_35_x86_64.
"""

from __future__ import annotations

import json
import pathlib
import platform
import re
import shutil
import subprocess
import sys

# Every Linux with glibc has these; the compiler's need a glibc of their own age.
SYSTEM = re.compile(r"(ld-linux.*|lib(c|m|dl|rt|pthread|resolv|gcc_s|stdc\+\+))\.so")
# Compiled into the program, without a library of their own.
COMPILED_IN = ("libeigen3-dev", "libjs-chart.js")


def output_of(*command: str | pathlib.Path) -> str:
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"{' '.join(map(str, command))} failed with code {done.returncode}")
    return done.stdout


def libraries_of(program: pathlib.Path) -> list[pathlib.Path]:
    found = []
    for line in output_of("ldd", program).splitlines():
        name, _, rest = line.strip().partition(" => ")
        if rest.startswith("not found"):
            sys.exit(f"{program} needs {name}, which is not installed")
        if rest and not SYSTEM.match(name):
            found.append(pathlib.Path(rest.rsplit(" (", 1)[0]))
    return sorted(found)


def packages_of(libraries: list[pathlib.Path]) -> set[str]:
    """Debian's, by the files that links end at."""
    # dpkg knows some from before /lib became a link.
    names = {path: path.removeprefix("/usr") for path in (str(lib.resolve()) for lib in libraries)}
    found = subprocess.run(["dpkg-query", "--search", *names, *names.values()],
                           capture_output=True, text=True, check=False).stdout
    package = {path: name for name, _, path in
               (line.partition(": ") for line in found.splitlines())}
    for path, older in names.items():
        if path not in package and older not in package:
            sys.exit(f"{path} belongs to no Debian package, so its licence is unknown")
    return set(package.values())


def component(package: str, licenses: pathlib.Path) -> dict[str, object]:
    query = "${Package}\t${Version}\t${source:Package}\t${source:Version}"
    name, version, source, source_version = output_of(
        "dpkg-query", "--show", "--showformat", query, package).split("\t")
    text = pathlib.Path("/usr/share/doc", name, "copyright").read_text(encoding="utf-8")
    (licenses / f"{name}.copyright").write_text(text, encoding="utf-8")
    named = sorted(set(re.findall(r"^License: *(\S.*?) *$", text, re.M)))
    return {"type": "library", "name": name, "version": version,
            "purl": f"pkg:deb/debian/{name}@{version}?distro=debian-12",
            "licenses": [{"license": {"name": each}} for each in named],
            "properties": [{"name": "source", "value": f"{source} {source_version}"},
                           {"name": "text", "value": f"{name}.copyright"}]}


def platform_tag(files: list[pathlib.Path]) -> str:
    """By the newest version of glibc that any of them asks for."""
    wanted = re.findall(r"\bGLIBC_2\.(\d+)", output_of("objdump", "--private-headers", *files))
    return f"manylinux_2_{max(map(int, wanted))}_{platform.machine()}"


def main(program: pathlib.Path, folder: pathlib.Path) -> None:
    for name in ("lib", "licenses"):
        shutil.rmtree(folder / name, ignore_errors=True)
        (folder / name).mkdir(parents=True)
    libraries = libraries_of(program)
    for library in libraries:
        shutil.copyfile(library, folder / "lib" / library.name)
    packages = sorted(packages_of(libraries) | set(COMPILED_IN))
    bundled = {"bomFormat": "CycloneDX", "specVersion": "1.4", "version": 1,
               "components": [component(package, folder / "licenses") for package in packages]}
    (folder / "licenses" / "bundled.json").write_text(json.dumps(bundled, indent=1) + "\n",
                                                      encoding="utf-8")
    print(platform_tag([program, *sorted((folder / "lib").iterdir())]))


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2]))
