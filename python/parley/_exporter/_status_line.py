"""A line that shows what a long call is doing, in a terminal or a notebook."""

from __future__ import annotations

import html
import shutil
import sys
import time

from .._progress import REDRAW, _display


class StatusLine:
    """Use it in a with statement. It shows nothing if standard error is a file or a pipe."""

    def __init__(self, title: str) -> None:
        self._title, self._stage = title, ""
        self._began = self._drawn = time.monotonic()
        self._notebook = _display()
        self._terminal = self._notebook is None and sys.stderr is not None and sys.stderr.isatty()

    def show(self, stage: str, detail: str = "") -> None:
        """Draws a new stage at once, and a new detail only now and then."""
        now = time.monotonic()
        if stage == self._stage and now - self._drawn < REDRAW:
            return
        self._stage, self._drawn = stage, now
        seconds = int(now - self._began)
        line = f"{self._title}  {seconds // 60}:{seconds % 60:02}  {stage}"
        line += f": {detail}" if detail else ""
        if self._terminal:
            sys.stderr.write(f"\r{line[:shutil.get_terminal_size().columns - 1]}\x1b[K")
            sys.stderr.flush()
        elif self._notebook:
            from IPython.display import HTML
            self._notebook.update(HTML(f"<code>{html.escape(line)}</code>"))

    def __enter__(self) -> StatusLine:
        self.show("preparing")
        return self

    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        self.show("failed" if failure else "done")
        if self._terminal:
            sys.stderr.write("\n")
