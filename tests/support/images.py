"""Builds the container images from programs that are already compiled."""

from __future__ import annotations

import io
import pathlib
import re
import shutil
import subprocess
import sys
import tarfile

TOP = pathlib.Path(__file__).resolve().parents[2]
IMAGE = "parley-test"  # and parley-test-client, -programs


def output_of(*command: str | pathlib.Path, **options: object) -> str:
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=300, check=False,
                          **options)  # type: ignore[call-overload]
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(map(str, command))}: exit code {done.returncode}\n"
                           f"{done.stdout}")
    return str(done.stdout).strip()


def answers(*command: str) -> bool:
    return (shutil.which(command[0]) is not None
            and subprocess.run(command, capture_output=True, check=False).returncode == 0)


def make_images(binaries: pathlib.Path, folder: pathlib.Path) -> None:
    """As docker/Dockerfile does, but for its first stage: that compiles for minutes."""
    output_of("sh", TOP / "docker/base-image.sh")
    output_of(sys.executable, "-B", TOP / "packaging/gather.py", binaries.parent, folder / "bundle")
    with subprocess.Popen(["docker", "import", "-", f"{IMAGE}-programs"], stdin=subprocess.PIPE,
                          stdout=subprocess.DEVNULL) as imported:
        with tarfile.open(fileobj=imported.stdin, mode="w|") as archive:
            archive.add(folder / "bundle", "opt/parley")
    text, stages = re.subn(r"^FROM .+ AS build\n(.+\n)+", f"FROM {IMAGE}-programs AS build\n",
                           (TOP / "docker/Dockerfile").read_text(), flags=re.M)
    assert stages == 1
    text = re.sub(r"^FROM \S+ AS tables\n(.+\n)+", "", text, flags=re.M)  # It downloads much.
    for image, target in ((IMAGE, ()), (f"{IMAGE}-client", ("--target", "client"))):
        with subprocess.Popen(["docker", "build", "-q", "-t", image, *target, "-"],
                              stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as build:
            with tarfile.open(fileobj=build.stdin, mode="w|") as archive:
                entry = tarfile.TarInfo("Dockerfile")
                entry.size = len(text)
                archive.addfile(entry, io.BytesIO(text.encode()))
                for name in ("docker", "examples"):
                    archive.add(TOP / name, name)
        assert build.returncode == 0
