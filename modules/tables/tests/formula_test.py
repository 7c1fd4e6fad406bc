#!/usr/bin/python3
"""Fits and predictions from formulas, compared with R on the pooled rows.

usage: formula_test.py BIN_DIR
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
from r_reference import run_r, site_files  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 120  # seconds

# The data set, the family and the formula.
CASES = {
    "factors": ("birthwt", "binomial",
                "low ~ age * smoke + log(lwt) + factor(race, levels = 1:3) + ht + I(ptl > 0)"),
    "no intercept": ("birthwt", "gaussian", "bwt / 1000 ~ 0 + smoke / lwt + age:lwt + age"),
    "spline": ("birthwt", "gaussian",
               "bwt ~ ns(lwt, knots = c(110, 140), Boundary.knots = c(90, 200)) * smoke"),
    "empty cells": ("birthwt", "gaussian",
                    "bwt ~ factor(ftv, levels = 0:6) * factor(race, levels = 1:3) + smoke:ht"),
    "rates": ("Insurance", "poisson",
              "Claims ~ factor(Age, levels = c('<25', '25-29', '30-35', '>35')) + I(District == 4)"
              " + offset(log(Holders))"),
    "missing": ("lung", "cox",
                "Surv(time, status == 2) ~ cut(age, c(0, 60, 70, Inf)) + factor(sex) * wt.loss"
                " + factor(ph.ecog, levels = 0:2)"),
    "text": ("veteran", "cox",
             "Surv(time, status) ~ relevel(celltype, 'large') + karno + I(karno^2) + strata(trt)"),
}

R_SCRIPT = """
data <- list(
  birthwt = transform(MASS::birthwt, smoke = c("no", "yes")[smoke + 1], ht = ht == 1),
  Insurance = MASS::Insurance, lung = survival::lung, veteran = survival::veteran)
for (name in names(data)) {
  write.csv(data[[name]], paste0(name, ".csv"), row.names = FALSE)
  # Each site gets consecutive rows of veteran, so it has only some of the cell types.
  n <- nrow(data[[name]])
  site <- rep_len(SITES, n)
  data[[name]] <- write_sites(data[[name]], name, if (name == "veteran") sort(site) else site)
}
lapply(jsonlite::fromJSON("cases.json"), function(case) {
  d <- data[[case[1]]]
  if (case[2] == "cox") {
    return(results(coxph(as.formula(paste(case[3], "+ strata(site)")), d, control = exact_cox)))
  }
  fit <- if (case[2] == "gaussian") lm(as.formula(case[3]), d) else
    glm(as.formula(case[3]), case[2], d, control = exact_glm)
  c(results(fit), list(fitted = fitted(fit)))
})
"""


class FormulaTest(unittest.TestCase):
    folder: pathlib.Path
    expected: dict[str, Any]

    @classmethod
    def setUpClass(cls) -> None:
        temp = TestFolder()
        cls.addClassCleanup(temp.cleanup)
        cls.folder = pathlib.Path(temp.name)
        (cls.folder / "cases.json").write_text(json.dumps(CASES))
        cls.expected = run_r(R_SCRIPT, cls.folder)

    def parley(self, *words: str, code: int = 0) -> str:
        """Returns the output of a command that succeeds, and the errors of one that fails."""
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, encoding="utf-8",
                              capture_output=True, timeout=PATIENCE)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stderr if code else done.stdout

    def fit(self, data: str, family: str, formula: str, *flags: str, code: int = 0) -> str:
        # The threshold is that of real sites, which do not report rare levels.
        return self.parley("fit", formula, *site_files(self.folder, data), *flags,
                           "--set", "data.prepare.min_rows=10",
                           *([] if family == "cox" else ["--family", family]), code=code)

    def simulate(self, name: str, formula: str, rest: str, data: str = "", code: int = 0) -> str:
        (self.folder / f"{name}.textproto").write_text(
            f'data {{ formula: "{formula}" train {{ csv {{ path: "birthwt.csv" target: "low" }} }} '
            f'partition {{ parts: 4 }} {data} }} model {{ logistic {{}} }} {rest}')
        return self.parley("simulate", f"{name}.textproto", "--threads", "1", "--dir", name,
                           code=code)

    def predictions(self, model: str, data: str) -> list[float]:
        rows = csv.reader(self.parley("predict", model, f"{data}.csv", "--alone").splitlines()[1:])
        return [float(row[-1]) for row in rows]

    def assert_fit(self, summary: dict[str, Any], expected: dict[str, Any]) -> None:
        estimable = {name: x for name, x in expected["coefficients"].items() if x is not None}
        self.assertEqual([term["r_name"] for term in summary["terms"]], list(estimable))
        self.assertEqual(summary["rows"], expected["rows"])
        for term in summary["terms"]:
            error = expected["errors"][term["r_name"]]
            self.assertAlmostEqual(term["coefficient"], estimable[term["r_name"]],
                                   delta=1e-7 * error)
            self.assertAlmostEqual(term["standard_error"], error, delta=1e-7 * error)

    def assert_close(self, found: list[float], expected: list[float], delta: float) -> None:
        self.assertEqual(len(found), len(expected))
        self.assertLess(max(abs(x - y) for x, y in zip(found, expected)), delta)

    def test_fits_and_predictions_equal_those_of_r(self) -> None:
        for name, case in CASES.items():
            with self.subTest(name):
                summary = json.loads(self.fit(*case, "--json", "--dir", name))
                self.assert_fit(summary, self.expected[name])
                self.assertFalse(summary["provenance"].get("merged_categories"))
                if "fitted" in self.expected[name]:
                    self.assert_close(self.predictions(name, case[0]),
                                      self.expected[name]["fitted"], 1e-6)
        self.assertIn("ftv: 6 (vs 0) × race: 3 (vs 1)", self.parley("summary", "empty cells"))
        self.assertIn("189", self.parley("evaluate", "factors", "birthwt.csv"))

    def test_a_secure_sum_gives_the_same_levels(self) -> None:
        summary = json.loads(self.fit(*CASES["factors"], "--json", "--secure-sum"))
        self.assert_fit(summary, self.expected["factors"])

    def test_r_reproduces_a_spline_from_the_stated_knots(self) -> None:
        summary = json.loads(self.fit("birthwt", "gaussian", "bwt ~ ns(lwt, df = 3)", "--json"))
        low, first, second, high = summary["provenance"]["splines"][0]["knots"]
        expected = run_r(f"""coef(lm(bwt ~ ns(lwt, knots = c({first}, {second}),
                             Boundary.knots = c({low}, {high})), MASS::birthwt))""", self.folder)
        self.assert_close([term["coefficient"] for term in summary["terms"]], expected, 1e-6)

    def test_merged_levels_are_stated(self) -> None:
        self.assertRegex(self.fit("birthwt", "gaussian", "bwt ~ factor(ftv)"),
                         r"(?s)Merged: .*factor\(ftv\).*levels =")

    def test_events_coded_as_1_and_2_are_refused(self) -> None:
        self.assertIn("status == 2", self.fit("lung", "cox", "Surv(time, status) ~ age", code=1))

    def test_gradient_steps_gossip_and_a_saved_model(self) -> None:
        formula = CASES["factors"][2]
        steps = "local { gd {} step_size { initial: 1 } }"
        self.simulate("exact", formula, "local { newton {} }")
        self.assert_close(self.predictions("exact", "birthwt"), self.expected["factors"]["fitted"],
                          1e-6)
        start = 'precision: FLOAT64 start { run: "exact" } stop { rounds: 3 }'
        # The optimum is a fixed point of these runs only if they have the same features.
        for name, rest in (("server", ""), ("peers", "gossip { exact_average {} }")):
            self.simulate(name, formula, f"{steps} {start} {rest}")
            self.assert_close(self.predictions(name, "birthwt"), self.expected["factors"]["fitted"],
                              1e-6 if name == "server" else 0.01)
        self.assertIn("data.formula", self.simulate(
            "other", formula.replace("age * smoke", "age + smoke + age:ht"), f"{steps} {start}",
            code=1))
        self.simulate("inherited", "", f"{steps} {start}")
        self.assertEqual(self.predictions("inherited", "birthwt"),
                         self.predictions("server", "birthwt"))

    def test_differential_privacy(self) -> None:
        self.simulate("private", "low ~ age * I(smoke == 'yes')",
                      "local { sgd {} step_size { initial: 0.1 } } stop { rounds: 2 } "
                      "privacy { dp { epsilon: 3 } }",
                      'prepare { column { name: "age" number { low: 10 high: 30 } } }')
        (self.folder / "old.csv").write_text("age,smoke\n30,yes\n45,yes\n20,yes\n")
        at_bound, clipped, inside = self.predictions("private", "old")
        self.assertEqual(at_bound, clipped)
        self.assertNotEqual(at_bound, inside)


if __name__ == "__main__":
    unittest.main()
