#!/usr/bin/python3
"""Categories whose order the files declare, compared with R's factors.

usage: declared_levels_test.py BIN_DIR
"""

from __future__ import annotations

import csv
import json
import pathlib
import subprocess
import sys
import unittest
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402
from r_reference import run_r  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 120  # seconds
FILES = ("a.csv", "b.csv", "c.csv")
SMOKER = ["never", "former", "current"]
FORMULAS = [
    "state ~ smoker * drug + factor(dose) + size + startsWith(icd, 'I48') + factor(year(day))",
    "drug ~ relevel(smoker, 'former') + dose + factor(state, levels = c('ill', 'well'))",
    "relevel(state, 'ill') ~ smoker + month(day)"]

R_SCRIPT = r"""
set.seed(1)
draw <- function(used, levels = used) factor(sample(used, 360, TRUE), levels)
smoker <- c("never", "former", "current")
sizes <- c("small", "medium", "large")
d <- data.frame(
  state = draw(c("well", "ill"), c("unused", "well", "ill")), drug = draw(c("Yes", "No")),
  smoker = draw(smoker, c("unused", smoker)), dose = draw(c("20", "100", "5")),
  size = factor(rep(sizes, each = 120), sizes), icd = sample(c("I48.0", "I48", "I4"), 360, TRUE),
  day = as.Date("2019-01-01") + sample(1000, 360), time = sample(50, 360, TRUE))
write_typed <- function(d, file) {
  declared <- sapply(names(d), function(name) paste(collapse = ",", c(
    "#parley-column", name, if (is.factor(d[[name]])) "category" else "", "", levels(d[[name]]))))
  d$dose <- paste0("\u2060", d$dose)
  writeLines(c(declared, paste(names(d), collapse = ","), do.call(paste, c(d, sep = ","))), file)
}
write_typed(d, "all.csv")
# No site has two sizes.
parts <- split(d, d$size)
Map(write_typed, parts, c("b.csv", "c.csv", "a.csv"))
write.csv(parts$large, "plain.csv", row.names = FALSE)
write_typed(transform(parts$large, smoker = factor(smoker, rev(levels(smoker))),
                      state = factor(state, rev(levels(state)))), "_reversed.csv")
year <- function(x) as.POSIXlt(x)$year + 1900
month <- function(x) as.POSIXlt(x)$mon + 1
lapply(jsonlite::fromJSON("formulas.json"), function(formula) {
  if (startsWith(formula, 'drug')) d$drug <- relevel(d$drug, 'No')  # Yes is the event.
  fit <- glm(as.formula(formula), binomial, d, control = exact_glm)
  c(results(fit), list(fitted = fitted(fit)))
})
"""


class DeclaredLevelsTest(unittest.TestCase):
    folder: pathlib.Path
    expected: list[Any]

    @classmethod
    def setUpClass(cls) -> None:
        cls.folder = pathlib.Path(cls.enterClassContext(TestFolder()))
        (cls.folder / "formulas.json").write_text(json.dumps(FORMULAS))
        cls.expected = run_r(R_SCRIPT, cls.folder)

    def parley(self, *words: str, code: int = 0) -> str:
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, encoding="utf-8",
                              capture_output=True, timeout=PATIENCE)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stderr if code else done.stdout

    def assert_fit(self, case: int, *words: str, warnings: int = 0) -> None:
        fit = json.loads(
            self.parley("fit", FORMULAS[case], "--family", "binomial", "--json", *words))
        expected = self.expected[case]["coefficients"]
        self.assertEqual([term["r_name"] for term in fit["terms"]], list(expected))
        for term in fit["terms"]:
            self.assertAlmostEqual(term["coefficient"], expected[term["r_name"]], delta=1e-7)
        self.assertEqual(str(fit["provenance"]["warnings"]).count("choose the order"), warnings)

    def test_fits_equal_those_of_r(self) -> None:
        for flags in ([], ["--secure-sum"]):
            with self.subTest(flags):
                self.assert_fit(0, *FILES, *flags)
                self.assert_fit(1, *FILES, *flags)
                self.assert_fit(2, "plain.csv", *FILES[1:], *flags)
                self.assert_fit(0, "_reversed.csv", *FILES[1:], *flags, warnings=2)

    def simulate(self, name: str, data: str) -> None:
        (self.folder / f"{name}.textproto").write_text(
            f'data {{ {data} train {{ csv {{ path: "all.csv" }} }} partition {{ parts: 2 }} }} '
            "model { logistic {} } local { newton {} }")
        self.parley("simulate", f"{name}.textproto", "--dir", name)

    def test_data_train_and_predictions(self) -> None:
        self.simulate("formula", f'formula: "{FORMULAS[0]}"')
        self.simulate("columns", 'outcome: "state" columns: "smoker" prepare { auto {} }')
        for run in ("formula", "columns"):
            self.assertRegex(self.parley("summary", run), r"(?s)former \(vs never.*current")
        for file, first in (("all.csv", 0), ("plain.csv", 240), ("_reversed.csv", 240)):
            rows = csv.reader(self.parley("predict", "formula", file, "--alone").splitlines()[1:])
            for row, fitted in zip(rows, self.expected[0]["fitted"][first:], strict=True):
                self.assertAlmostEqual(float(row[-1]), fitted, delta=1e-6)

    def test_descriptions(self) -> None:
        for words in (FILES, (*FILES, "--secure-sum"), ("_reversed.csv", *FILES[1:])):
            result = json.loads(self.parley(
                "describe", *words, "--json", "--target", "drug", "--time", "time", "--by", "size",
                "--set", "describe.by='smoker'", "--min-rows", "1",
                "--derive", "own=factor(smoker, levels = c('former', 'current', 'never'))"))
            for name, levels in {"smoker": SMOKER, "drug": ["Yes", "No"],
                                 "dose": ["20", "100", "5"],
                                 "own": ["former", "current", "never"]}.items():
                self.assertEqual([row[1] for row in result["table"] if row[0] == name], levels)
            self.assertEqual([one["name"] for one in result["strata"][1:4]], SMOKER)
            self.assertEqual([one["group"] for one in result["survival"]["curves"]],
                             ["small", "medium", "large"])
            self.assertEqual("choose the order" in str(result), "_reversed.csv" in words)

    def test_codes_are_refused(self) -> None:
        for where in ("smoker == 2", "drug == 2", "factor(dose) %in% 1:2", "drug > 1",
                      "is.na(as.numeric(smoker))"):
            self.assertIn("has labels", self.parley("describe", "a.csv", "--where", where, code=1))
        self.parley("describe", "a.csv", "--where", "drug & dose == '5'")


if __name__ == "__main__":
    unittest.main()
