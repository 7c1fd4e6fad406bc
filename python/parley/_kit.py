"""Reads the kits that `parley certs kit` writes; see common/rpc/tls/kit.h."""

from __future__ import annotations

import contextlib
import os
import pathlib
import re
import subprocess
import tempfile
from typing import Any

from ._dial import Path, Tls
from ._programs import find


class Kit:
    """A kit's file.

    Attributes:
        servers: The coordinator's addresses.
        name: The name in the certificate, or None if the kit does not state it.
    """

    def __init__(self, path: Path) -> None:
        """Read the kit. Raises the errors of credentials()."""
        self._path = pathlib.Path(path)
        self.credentials()
        text = self._text()
        self.servers: list[str] = re.findall(r"^server +(\S+)$", text, re.M)
        self.name: str | None = next(iter(re.findall(r"^name +(\S+)$", text, re.M)), None)

    def _text(self) -> str:
        lines = self._path.read_text(encoding="utf-8-sig", errors="replace").splitlines()
        return "".join(f"{line.strip()}\n" for line in lines)

    def credentials(self) -> Any:
        """Read the file again, since it may have been renewed, and return gRPC credentials.

        Raises:
            OSError: If the kit, or the separate key beside it, cannot be read.
            ValueError: If the file is not a complete kit.
        """
        path, text = self._path, self._text()
        sections = dict(re.findall(r"^<tls-(ca|cert|key)>\n(.*?)^</tls-\1>$", text, re.M | re.S))
        if "key" not in sections and re.search(r"^key +separate$", text, re.M):
            key = path.with_name(path.name.removesuffix(".kit") + ".key")
            sections["key"] = key.read_text(errors="replace")
        # The ssl module, with which Tls checks the pair, reads only files.
        with tempfile.TemporaryDirectory() as private:
            for name in ("ca", "cert", "key"):
                if name not in sections:
                    raise ValueError(f"{path} has no <tls-{name}> section: it is truncated or is "
                                     "not a kit from `parley certs kit`")
                pathlib.Path(private, name).write_text(sections[name])
            try:
                return Tls(f"{private}/ca", f"{private}/cert", f"{private}/key").credentials()
            except ValueError as error:
                raise ValueError(f"{path}: the kit's certificate or key is damaged, or they do "
                                 "not match") from error


def joined_kit(address: str, timeout: float) -> pathlib.Path | None:
    """Return this user's kit from `parley join`, if `address` is empty or is its coordinator's.

    The kit is renewed first if that is due. The folders are those of PersonalFolder in
    tools/shared/consortium_folder.h.
    """
    places = {"PARLEY_HOME": "", "XDG_CONFIG_HOME": "parley", "HOME": ".config/parley"}
    path = next((pathlib.Path(os.environ[name], rest, "member.kit")
                 for name, rest in places.items() if os.environ.get(name)), None)
    if path is None or not os.path.exists(path) or (address and address not in Kit(path).servers):
        return None
    # If the coordinator cannot be reached, the first call reports that.
    with contextlib.suppress(OSError, subprocess.TimeoutExpired):
        subprocess.run([find("parley"), "ls", f"--kit={path}"], capture_output=True,
                       timeout=timeout, check=False)
    return path
