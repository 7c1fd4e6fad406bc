"""Bundles conda-forge's libraries with the programs, so that these need only glibc."""

from __future__ import annotations

import json
import pathlib
import re
import shutil
import subprocess
import sys
from typing import Any

CONDA = pathlib.Path(__file__).resolve().parents[1] / "build/conda"
GLIBC = 28  # The minor version of the environments' sysroot.
SYSTEM = re.compile(r"(ld-linux.*|lib(c|m|dl|rt|pthread|resolv|anl|util))\.so")
COMPILED_IN = ("cpp-httplib", "eigen", "libboost-headers", "nlohmann_json", "xxhash")
# Our copy of libstdc++ gets names of its own, so that nothing takes it for the system's:
# neither auditwheel, which reads only the names of symbol versions, nor a library that is
# loaded at run time. Each new version name has the same ELF hash as the old one.
LIBSTDCXX, PRIVATE_LIBSTDCXX = "libstdc++.so.6", "libstdc++-parley.so.6"
PRIVATE_VERSIONS = {b"\0GLIBCXX_3.": b"\0GKYBCXX_3.", b"\0CXXABI_": b"\0CXWQBI_"}

Package = dict[str, Any]  # A file of an environment's conda-meta.


def patchelf(*words: str | pathlib.Path) -> str:
    return subprocess.run([CONDA / "build/bin/patchelf", *words], check=True, text=True,
                          stdout=subprocess.PIPE).stdout


def packages_in(prefix: pathlib.Path) -> list[Package]:
    return [json.loads(file.read_bytes()) for file in prefix.glob("conda-meta/*.json")]


def without_prefix(data: bytes, prefix: pathlib.Path) -> bytes:
    """Replaces the environment's path in C strings.

    OpenSSL would otherwise load settings and modules from that path on the user's machine,
    where another user might be able to create it.
    """
    old = bytes(prefix)
    return re.sub(re.escape(old) + rb"[^\0]*",
                  lambda text: text[0].replace(old, b"/nonexistent").ljust(len(text[0]), b"\0"),
                  data)


def relocate(file: pathlib.Path, prefix: pathlib.Path) -> None:
    if file.name == PRIVATE_LIBSTDCXX:
        patchelf("--set-soname", file.name, file)
    patchelf("--replace-needed", LIBSTDCXX, PRIVATE_LIBSTDCXX, file)
    patchelf("--force-rpath", "--set-rpath",
             "$ORIGIN" if file.parent.name == "lib" else "$ORIGIN/../lib", file)
    data = without_prefix(file.read_bytes(), prefix)
    for old, new in PRIVATE_VERSIONS.items():
        data = data.replace(old, new)
    file.write_bytes(data)


def component(package: Package, licenses: pathlib.Path) -> dict[str, object]:
    name, version = package["name"], package["version"]
    unpacked = pathlib.Path(package["extracted_package_dir"])
    texts = unpacked / "info/licenses"
    if not texts.is_dir():  # GCC's libraries
        texts = unpacked / "share/licenses"
    if texts.is_dir():
        shutil.copytree(texts, licenses / name)
    elif name == "libsqlite":  # Only its header says that it is in the public domain.
        notice = (unpacked / "include/sqlite3.h").read_bytes().partition(b"*****")[0]
        (licenses / name).mkdir(parents=True)
        (licenses / name / "LICENSE").write_bytes(notice)
    else:
        sys.exit(f"{unpacked} has no licence of {name}. Remove {CONDA}, and try again.")
    return {"type": "library", "name": name, "version": version,
            "purl": f"pkg:conda/{name}@{version}?build={package['build']}&channel=conda-forge"
                    f"&subdir={package['subdir']}",
            "licenses": [{"license": {"name": package["license"]}}],
            "properties": [{"name": "text", "value": name}]}


def chart_js(licenses: pathlib.Path) -> dict[str, object]:
    name, version = max(CONDA.glob("debian/libjs-chart.js_*.unpacked")).stem.split("_")
    shutil.copyfile(CONDA / "debian/usr/share/doc" / name / "copyright",
                    licenses / f"{name}.copyright")
    return {"type": "library", "name": name, "version": version,
            "purl": f"pkg:deb/debian/{name}@{version}", "licenses": [{"license": {"name": "MIT"}}],
            "properties": [{"name": "text", "value": f"{name}.copyright"}]}


def bundle(folder: pathlib.Path, libraries: str,
           tools: str) -> tuple[list[dict[str, object]], int]:
    """Fills `folder`/lib. Returns the components, and the minor version of the glibc they need.

    `libraries` and `tools` name the environments that the programs were built from.
    """
    prefix = CONDA / libraries
    owners = {prefix / file: each for each in packages_in(prefix) for file in each["files"]}
    used = {each["name"]: each for each in packages_in(CONDA / tools)
            if each["name"] in COMPILED_IN}
    strip = next((CONDA / tools).glob("bin/*-conda-linux-gnu-strip"))
    pending = sorted((folder / "bin").iterdir())
    while pending:
        file = pending.pop()
        for name in patchelf("--print-needed", file).split():
            copy = folder / "lib" / (PRIVATE_LIBSTDCXX if name == LIBSTDCXX else name)
            if not SYSTEM.match(name) and not copy.exists():
                source = (prefix / "lib" / name).resolve(strict=True)
                used[owners[source]["name"]] = owners[source]
                subprocess.run([strip, "--strip-debug", "-o", copy, source], check=True)
                pending.append(copy)
        relocate(file, prefix)
    licenses = folder / "licenses"
    return [*(component(used[name], licenses) for name in sorted(used)), chart_js(licenses)], GLIBC
