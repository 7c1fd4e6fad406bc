"""Run files as Python's users give them, and what parley.run() adds to them."""

from __future__ import annotations

import contextlib
import os
import pathlib
import re
from collections.abc import Mapping
from typing import Any, Union

import numpy as np
from google.protobuf import text_format

from . import _proto, config
from ._dial import Path
from ._runs import load_run, make_absolute
from ._tensors import read_privacy_notes
from .config import Message, text_of

RunFile = Union[Path, Message, Mapping[str, Any], Any]

_NO_CLIENTS = re.compile(r"\bclients\s*:\s*\[\s*\]")


def run_text(run: RunFile) -> tuple[str, pathlib.Path | None]:
    """The run file's text, and its path where it is a file."""
    if isinstance(run, Mapping):
        run = config.RunConfig(**run)
    if isinstance(run, Message) or hasattr(run, "DESCRIPTOR"):
        return text_of(run), None
    if isinstance(run, str) and ("\n" in run or "{" in run):
        return run, None
    if not isinstance(run, (str, os.PathLike)):
        raise TypeError(f"run must be a path, a string, a dict or a parley.config.RunConfig, not "
                        f"{type(run).__name__}")
    path = pathlib.Path.cwd() / run
    return path.read_text(encoding="utf-8"), path


class Asked:
    """A run file, as far as it can be read here: the programs say what is wrong."""

    def __init__(self, run: RunFile | None) -> None:
        self._text, self._path = run_text({} if run is None else run)
        self.name = "run" if self._path is None else self._path.stem
        self.config = _proto.RunConfig()
        self.start_privacy: dict[str, str] = {}  # The label of what start() took from a run.
        try:
            text_format.Parse(self._text, self.config)
        except text_format.ParseError:
            return
        name = self.config.name or self.name
        self.name = self.config.name = re.sub(r"[^\w.-]|^\.+", "-", name, flags=re.A)[:64]
        # Rewriting the text would drop an empty list of clients, which the programs refuse.
        if self._path is None and not _NO_CLIENTS.search(re.sub("#.*", "", self._text)):
            make_absolute(self.config, pathlib.Path.cwd().joinpath)
            self._text = text_of(self.config)

    def save(self, folder: pathlib.Path) -> pathlib.Path:
        """Where the programs find it."""
        if self._path is not None:
            return self._path
        path = folder / "asked.textproto"
        path.write_text(self._text, encoding="utf-8")
        return path

    def start(self, parameters: Mapping[str, Any] | None) -> Mapping[str, Any] | None:
        """Returns the model to start from, given a client's own; None if the run file's
        `start` needs no help. Only a start file tells a custom model's tensors."""
        kind, model = self.config.start.WhichOneof("kind"), self.config.model
        if kind is None or parameters is None:
            return parameters
        if model.WhichOneof("kind") not in (None, "custom") or model.custom.spec.tensors:
            return None
        if kind == "zeros":
            return {name: np.zeros_like(values) for name, values in parameters.items()}
        if kind == "run":
            folder = pathlib.Path() if self._path is None else self._path.parent
            earlier = load_run(folder / self.config.start.run)
            local = {tensor.name for tensor in earlier.config.model.custom.spec.tensors
                     if tensor.merge == _proto.LOCAL}
            last = earlier.parameters
            if missing := sorted(set(parameters) - local - set(last)):
                raise ValueError(f"start.run: the model in {earlier.folder} is missing the "
                                 f"tensors {missing}")
            self.start_privacy = read_privacy_notes(earlier.folder / "model.safetensors")
            return {**parameters, **last}
        return None

    def with_sets(self, sets: Mapping[str, object]) -> Any:
        """Returns the run file with those overrides merged in that can be read here."""
        merged = _proto.RunConfig()
        merged.CopyFrom(self.config)
        for word in config.as_sets(sets):
            path, _, value = word.partition("=")
            with contextlib.suppress(text_format.ParseError):
                text_format.Merge(f"{path.replace('.', ' { ')}: {value}" + " }" * path.count("."),
                                  merged)
        return merged

    def sgd_sets(self, sgd: Mapping[str, int],
                 sets: Mapping[str, object] | None) -> dict[str, object]:
        """Returns the fields of `sgd` that local.sgd leaves out, if the run has local.sgd."""
        local = self.config.local
        if not local.HasField("sgd") and not any(
                path.startswith("local.sgd.") for path in sets or ()):
            return {}
        written = {"epochs" if field.name == "steps" else field.name
                   for field, _ in local.sgd.ListFields()}
        return {f"local.sgd.{name}": value for name, value in sgd.items() if name not in written}

    def sets(self, start: pathlib.Path | None, clients: int | None, gossips: bool,
             evaluates: bool) -> dict[str, object]:
        """What it lacks for clients with functions of their own."""
        asked = self.config
        sets: dict[str, object] = {}
        if not asked.HasField("model"):
            sets["model.custom.name"] = self.name
        if start is not None:
            sets["start.file"] = str(start)
        if clients is None:
            pass
        elif gossips:
            if asked.data.partition.parts not in (0, clients):
                raise ValueError(f"data.partition.parts is {asked.data.partition.parts}, but there "
                                 f"are {clients} peers; they must be equal")
            sets["data.partition.parts"] = clients
            if not asked.cohort.HasField("min") and not asked.data.HasField("train"):
                sets["cohort.min"] = clients  # The defaults are then those of real sites.
        elif not asked.cohort.HasField("min"):
            sets["cohort.min"] = clients
        elif asked.cohort.min > clients:
            raise ValueError(f"cohort.min is {asked.cohort.min}, but there are {clients} clients; "
                             "lower cohort.min or add clients")
        elif asked.cohort.min < clients and not (asked.cohort.expected or asked.cohort.clients
                                                 or asked.cohort.label):
            sets["cohort.expected"] = clients  # The result must not depend on who connects first.
        judged = asked.evaluation
        if evaluates and not judged.HasField("held_out"):
            sets["evaluation.held_out"] = True
        return sets
