"""Bundles the system's libraries that a program needs, with Debian's copyright files."""

from __future__ import annotations

import pathlib
import platform
import re
import shutil
import subprocess
import sys

# Every Linux with glibc has these; the compiler's need a glibc of their own age.
SYSTEM = re.compile(r"(ld-linux.*|lib(c|m|dl|rt|pthread|resolv|gcc_s|stdc\+\+))\.so")
# Compiled into the program, without a library of their own.
COMPILED_IN = ("libboost-math-dev", "libeigen3-dev", "libjs-chart.js", "nlohmann-json3-dev")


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
    system = platform.freedesktop_os_release()
    distribution = f"{system['ID']}-{system.get('VERSION_ID', 'unstable')}"
    return {"type": "library", "name": name, "version": version,
            "purl": f"pkg:deb/{system['ID']}/{name}@{version}?distro={distribution}",
            "licenses": [{"license": {"name": each}} for each in named],
            "properties": [{"name": "source", "value": f"{source} {source_version}"},
                           {"name": "text", "value": f"{name}.copyright"}]}


def bundle(folder: pathlib.Path) -> tuple[list[dict[str, object]], int]:
    """Fills `folder`/lib. Returns the components, and the minor version of the glibc they need."""
    program = folder / "bin/parley"
    libraries = libraries_of(program)
    for library in libraries:
        shutil.copyfile(library, folder / "lib" / library.name)
    packages = sorted(packages_of(libraries) | set(COMPILED_IN))
    needed = re.findall(r"\bGLIBC_2\.(\d+)",
                        output_of("objdump", "--private-headers", program, *libraries))
    return [component(each, folder / "licenses") for each in packages], max(map(int, needed))
