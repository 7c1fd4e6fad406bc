"""Runs a command of the program parley to its end."""

from __future__ import annotations

import json
import logging
import pathlib
import re
import subprocess
import sys
import warnings
from collections.abc import Iterable, Mapping
from typing import Any

from ._programs import Program, find

_log = logging.getLogger("parley")
_INFORMATION = re.compile(r"[\d-]+ [\d:.]+ I ")
_WARNING_PREFIX = re.compile(
    r"^([\d-]+ [\d:.]+ W |[Ww]arning: )?(.*/(frame\.csv|dev/stdin): )?")


class RunWarning(UserWarning):
    """A doubt about a run's settings, data or result. str() returns its text.

    Attributes:
        code: The kind of doubt, such as "not_learned". It is empty if it is unknown.
        subject: The column, setting or sites that it concerns, or an empty string.
    """

    def __init__(self, text: str, code: str = "", subject: str = "") -> None:
        super().__init__(text)
        self.code, self.subject = code, subject


def warnings_in(stored: Iterable[Any]) -> tuple[RunWarning, ...]:
    """Convert a JSON list of warnings. Parley 0.6 and earlier stored only their texts."""
    return tuple(RunWarning(one) if isinstance(one, str)
                 else RunWarning(one["text"], one["code"], one["subject"]) for one in stored)


def warn(warning: RunWarning) -> None:
    """Issue the warning at the line that called this package.

    Unlike with warnings.warn, it is shown again if that line gives another result with it.
    """
    frame = sys._getframe()
    while frame.f_back and frame.f_globals.get("__package__") == __package__:
        frame = frame.f_back
    warnings.warn_explicit(warning, RunWarning, frame.f_code.co_filename, frame.f_lineno,
                           frame.f_globals.get("__name__", "<string>"))


def warn_of_lines(lines: Iterable[str], known: Iterable[str] = ()) -> None:
    """Issue each warning in a command's plain lines once, unless it is `known`."""
    for message in dict.fromkeys(_WARNING_PREFIX.sub("", line).strip() for line in lines):
        if message and message not in known and not _INFORMATION.match(message):
            warn(RunWarning(message.replace("csv:FILE,site=NAME", 'site="NAME"')))


def run_parley(words: list[str], output: pathlib.Path, quiet: bool = False) -> str | None:
    """Run parley, pass on its events, and return the name of the last run that it submitted.

    Its other messages are the error if it fails, and otherwise warnings, unless it is `quiet`.
    """
    run, errors, warned = None, [], set()
    words = [find("parley"), *words]
    with output.open("wb") as file, Program(words, stdin=subprocess.DEVNULL, stdout=file,
                                            stderr=subprocess.PIPE, encoding="utf-8") as program:
        assert program.process.stderr is not None
        with program.process.stderr as lines:
            for line in lines:
                if (event := _event(line)) is None:
                    errors.append(line)
                elif event["event"] == "submitted":
                    run = event["run"]
                    _log.info("submitted run %s", run)
                elif event["event"] == "progress":
                    _log.info("%s", event["message"])
                elif event["event"] != "warning":
                    _log.warning("%s: %s", event["event"], event["message"])
                elif event["message"] not in warned:
                    warned.add(event["message"])
                    warn(RunWarning(event["message"], event["code"], event["subject"]))
        code = program.process.wait()
    if code != 0:
        message = "".join(errors).strip() or f"parley {words[1]} ended with exit code {code}"
        raise ValueError(message) if code == 2 else RuntimeError(message)
    if not quiet:
        warn_of_lines(errors, warned)
    return run


def flag_words(flags: Mapping[str, object]) -> list[str]:
    """Convert flags to arguments. A list repeats its flag, and None or False leaves it out."""
    words = []
    for name, value in flags.items():
        for one in value if isinstance(value, list) else [value]:
            if one is not None and one is not False:
                words.append(f"--{name}" if one is True else f"--{name}={one}")
    return words


def as_list(values: Any) -> list[Any]:
    """Return the items of a collection, or else the one value or none."""
    if isinstance(values, Iterable) and not isinstance(values, str):
        return list(values)
    return [] if values is None else [values]


def _event(line: str) -> dict[str, str] | None:
    """Return the event in a line of `--events`, or None if the line is plain text."""
    try:
        event = json.loads(line)
    except ValueError:
        return None
    return event if isinstance(event, dict) and {"event", "message"} <= event.keys() else None
