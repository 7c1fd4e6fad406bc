"""Asks sites for a fit, a description or a validation, through the program parley."""

from __future__ import annotations

import json
import os
import pathlib
import tempfile
from collections.abc import Iterable, Mapping
from typing import Any, Optional, Union

from ._command import as_list, flag_words, run_parley
from ._dial import Path, Tls
from ._fitted import FittedModel, Prediction, SavedModel
from ._patsy import from_numpy, from_patsy
from ._site_frames import check_zones, frames_by_name, mark_strings, write_factors, write_frames
from .config import as_sets

Sites = Optional[Union[Path, Iterable[Any], Mapping[str, Any]]]
Derived = Union[str, FittedModel, Prediction]

# What to write for the arguments of statsmodels and lifelines.
_ADVICE = {"data": 'sites=dict(list(frame.groupby("site"))), or sites=frame for one site',
           "subset": 'where="age >= 18"', "freq_weights": 'weights="COLUMN"',
           "cov_type": 'robust=True or cluster="COLUMN"', "offset": "offset(x) in the formula",
           "exposure": "offset(log(x)) in the formula", "strata": "strata(x) in the formula"}


class Question:
    """The sites and rows of one run. fit() documents the arguments."""

    def __init__(self, sites: Sites, *, dataset: str | None = None, where: str | None = None,
                 derive: Mapping[str, Derived] | None = None, secure_sum: bool = False,
                 only: Iterable[str] = (), clients: int | None = None, study: Path | None = None,
                 sets: Mapping[str, object] | None = None, folder: Path | None = None,
                 tls: Tls | None = None, kit: Path | None = None, insecure: bool = False,
                 **unknown: object) -> None:
        for name in unknown:
            raise TypeError(f"unexpected keyword argument {name!r}"
                            + (f"; write {_ADVICE[name]}" if name in _ADVICE else ""))
        if isinstance(sites, os.PathLike) or hasattr(sites, "to_csv"):
            sites = [sites]
        elif not isinstance(sites, Mapping):
            sites = as_list(sites)
        self.frames = frames_by_name(sites)
        self._places = [] if self.frames else [os.fspath(site) for site in sites]
        self._where, self._derive, self._folder = where, derive or {}, folder
        self._connection = flag_words({"kit": kit, "insecure": bool(insecure), **(
            {"tls-ca": tls.ca, "tls-cert": tls.cert, "tls-key": tls.key} if tls else {})})
        self._flags = {"dataset": dataset, "secure-sum": bool(secure_sum), "site": as_list(only),
                       "min-sites": clients, "study": study, "set": as_sets(sets)}

    def fit(self, formula: str | None,
            flags: Mapping[str, object]) -> tuple[dict[str, Any], SavedModel]:
        """Run `parley fit`, and return its JSON and its model."""
        with tempfile.TemporaryDirectory(prefix="parley-") as temporary:
            scratch = pathlib.Path(temporary)
            folder = self._folder or (scratch / "run" if self._has_files() else None)
            output, run = self._ask("fit", formula and from_patsy(formula),
                                    {**flags, "dir": folder}, scratch)
            source = [*self._connection, "--run", run, *self._places] if run else [str(folder)]
            return json.loads(output.read_bytes()), SavedModel(source, run, output)

    def describe(self, command: str, model: Path | FittedModel | None, flags: Mapping[str, object],
                 columns: Iterable[Any] = ()) -> tuple[dict[str, Any], str]:
        """Run `parley describe` or `validate`, and return its JSON and its text.

        The frames' `columns` keep the order of their categories.
        """
        with tempfile.TemporaryDirectory(prefix="parley-") as temporary:
            scratch = pathlib.Path(temporary)
            if isinstance(model, FittedModel):
                model = model.saved.write(scratch)
            output, _ = self._ask(command, model, {**flags, "dir": self._folder}, scratch, columns)
            run_parley(["describe", temporary], scratch / "text", quiet=True)
            return (json.loads(output.read_bytes()),
                    (scratch / "text").read_text(encoding="utf-8").rstrip())

    def _has_files(self) -> bool:
        return bool(self.frames) or len(self._places) > 1 or any(
            place.startswith(("csv:", "table:")) or os.path.isfile(place) for place in self._places)

    def _ask(self, command: str, model: Path | None, flags: Mapping[str, object],
             scratch: pathlib.Path, columns: Iterable[Any] = ()) -> tuple[pathlib.Path, str | None]:
        """Return the file with the command's JSON, and the run's name if it is a queue's."""
        for name, value in [*flags.items(), ("where", self._where)]:
            if getattr(value, "ndim", 0) or hasattr(value, "link"):  # A family has a link.
                raise TypeError(f'{name} must be a string, as in family="binomial", weights="w" or '
                                'where="age >= 18"')
        where, places = self._where and from_numpy(self._where), self._places
        formula = from_numpy(model) if isinstance(model, str) and "~" in model else ""
        model = formula or model
        derived = [(name, _expression(value, scratch)) for name, value in self._derive.items()]
        if self.frames:
            frames = self.frames.values()
            written = " ".join(text for key, text in derived if isinstance(self._derive[key], str))
            used = " ".join([formula, *(f"`{name}`" for name in columns)])
            check_zones(frames, " ".join([used, where or "", written]))
            flags = {**flags, "factors": write_factors(frames, used, written, where or "", scratch)}
            derived = [(name, mark_strings(text)) for name, text in derived]
            model, where = mark_strings(formula) or model, where and mark_strings(where)
            places = write_frames(self.frames, scratch)
        words = flag_words({**flags, **self._flags, "where": where, "json": True, "events": True,
                            "derive": [f"{name}={text}" for name, text in derived]})
        output = scratch / "description.json"
        run = run_parley([command, *words, *self._connection, "--",
                          *([] if model is None else [os.fspath(model)]), *places], output)
        return output, run


def _expression(value: Derived, scratch: pathlib.Path) -> str:
    if isinstance(value, FittedModel):
        value = value.column()
    if not isinstance(value, Prediction):
        return from_numpy(str(value))
    options = "".join(f", {name} = {json.dumps(option, ensure_ascii=False)}"
                      for name, option in value.options.items() if option is not None)
    return f"predict({json.dumps(str(value.saved.write(scratch)), ensure_ascii=False)}{options})"
