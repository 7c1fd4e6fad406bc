"""Shows how a run on this machine goes, in a terminal or a notebook."""

from __future__ import annotations

import html
import pathlib
import sys
import time
from typing import Any

from ._metrics import Metrics, read_metrics

WIDTH = 24
REDRAW = 0.5  # seconds, in a notebook


class Progress:
    """Follows metrics.jsonl as it grows. Use it in a with statement."""

    def __init__(self, name: str, metrics: pathlib.Path, rounds: int, show: bool) -> None:
        self._name, self._path, self._rounds = name, metrics, rounds
        self._metrics = Metrics()
        self._read = 0  # bytes of the file
        self._began = time.monotonic()
        self._drawn = -REDRAW
        self._notebook = _display() if show else None
        self._terminal = show and self._notebook is None and sys.stderr.isatty()

    def update(self, last: bool = False) -> None:
        """Cheap: may be called at any time."""
        now = time.monotonic()
        if not (self._notebook or self._terminal) or (now - self._drawn < REDRAW and not last):
            return
        self._drawn = now
        self._read_on()
        if self._terminal:
            sys.stderr.write(f"\r{self._line(int(now - self._began))}\x1b[K" + "\n" * last)
            sys.stderr.flush()
        elif self._notebook:
            from IPython.display import HTML
            self._notebook.update(HTML(
                f"<div><code>{html.escape(self._line(int(now - self._began)))}</code><br>"
                f"{self._metrics.chart()}</div>"))

    def _read_on(self) -> None:
        try:
            with open(self._path, "rb") as file:
                file.seek(self._read)
                new = file.read()
        except FileNotFoundError:
            return
        whole = new[:new.rfind(b"\n") + 1]
        self._read += len(whole)
        self._metrics.extend(read_metrics(whole.decode(), str(self._path)))

    def _line(self, seconds: int) -> str:
        done = int(self._metrics[-1]["round"]) if self._metrics else 0
        filled = WIDTH * done // max(self._rounds, 1)
        words = [f"{self._name} [{'#' * filled}{'.' * (WIDTH - filled)}]",
                 f"round {done}/{self._rounds}", *self._metrics._quality()]
        return "  ".join((*words, f"{seconds // 60}:{seconds % 60:02}"))

    def __enter__(self) -> Progress:
        self.update()
        return self

    def __exit__(self, *_: object) -> None:
        self.update(last=True)


def _display() -> Any:
    """A place in the notebook's cell to draw into; None: there is no notebook."""
    if "IPython" not in sys.modules:
        return None
    from IPython import get_ipython
    from IPython.display import HTML, display
    shell = get_ipython()
    if shell is None or not hasattr(shell, "kernel"):  # IPython in a terminal
        return None
    return display(HTML(""), display_id=True)
