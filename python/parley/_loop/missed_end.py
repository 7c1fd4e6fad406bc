"""Gets the result of a run that has finished while this site's script was down."""

from __future__ import annotations

import contextlib
import pathlib
from collections.abc import Iterator, Mapping
from typing import Any

from google.protobuf.message import DecodeError

from .. import _proto
from .._coordinator import connect
from .._dial import Unreachable
from .._task_state import replacing


class UnfinishedRun:
    """The BridgeBegin of the run that a site is in, kept in its state folder if it has one."""

    def __init__(self, options: Mapping[str, Any]) -> None:
        self._options = options
        self._path = options.get("state") and pathlib.Path(options["state"], "loop-run").absolute()
        self.begin: Any = None
        with contextlib.suppress(OSError, DecodeError):
            if self._path:
                self.begin = _proto.BridgeBegin.FromString(self._path.read_bytes())

    def note(self, begin: Any) -> None:
        """`begin` is None once the site has seen the run end."""
        if begin is None or self.begin is None or begin.config.name != self.begin.config.name:
            self.begin = None
        with contextlib.suppress(OSError):  # The snapshot warns of a full disk.
            if self._path and begin is None:
                self._path.unlink()
            elif self._path:
                with replacing(self._path) as file:
                    file.write(begin.SerializeToString())

    def download(self, run: str, path: pathlib.Path) -> bool:
        """Returns whether the coordinator had the run's result for this site."""
        server = self._options.get("server") or ""
        access = {name: self._options[name] for name in ("kit", "tls", "insecure")
                  if name in self._options}

        def save(pieces: Iterator[bytes]) -> None:
            with replacing(path) as file:
                file.writelines(pieces)

        try:
            with connect(server if isinstance(server, str) else server[0], **access) as coordinator:
                coordinator._read_file(run, _proto.RUN_FILE_FINAL_MODEL, save)
        except (Unreachable, LookupError, PermissionError, RuntimeError, ValueError):
            return False
        return True
