#!/usr/bin/python3
"""Weights, offsets, entry times, strata and the analyses that follow a fit, compared with R.

usage: fit_analyses_test.py BIN_DIR
"""

from __future__ import annotations

import csv
import json
import math
import pathlib
import subprocess
import sys
import unittest
from typing import Any, NamedTuple

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402
from processes import Server, rounds_of  # noqa: E402
from r_reference import SITES, run_r  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 120  # seconds
SECURE = "privacy { secure_sum {} }"


class Case(NamedTuple):
    data: str
    model: str
    formula: str
    weights: str = ""
    hazards: str = "identity"
    own_intercepts: bool = False


CASES = {
    "linear": Case("birthwt", "linear_regression", "bwt ~ age + lwt * smoke + race"),
    "weighted linear": Case("birthwt", "linear_regression",
                            "bwt ~ age + race + offset(5 * lwt)", "w"),
    "logistic": Case("colon", "logistic", "status ~ age + rx * sex + nodes"),
    "weighted logistic": Case("colon", "logistic",
                              "status ~ age + rx + offset(6 + nodes / 10)", "w"),
    "tiny weights": Case("colon", "logistic", "status ~ age + nodes", "tiny"),
    "zero weights": Case("birthwt", "linear_regression", "bwt ~ age + smoke", "some"),
    "poisson": Case("colon", "poisson", "status ~ age + rx + offset(log(time))", "w"),
    "own linear": Case("birthwt", "linear_regression", "bwt ~ age + race", "w",
                       own_intercepts=True),
    "own logistic": Case("colon", "logistic", "status ~ rx + offset(nodes / 10)", "w",
                         own_intercepts=True),
    "own poisson": Case("colon", "poisson", "status ~ rx + offset(log(time))", "w",
                        own_intercepts=True),
    "cox": Case("colon", "cox", "Surv(months, status) ~ age + rx * sex + nodes"),
    "weighted cox": Case("colon", "cox",
                         "Surv(months, status) ~ age + rx + offset(nodes / 10) + strata(sex)",
                         "w", "log"),
    # Many of these times differ only by rounding errors.
    "entry": Case("colon", "cox", "Surv(age / 10, age / 10 + months / 120, status) ~ rx + nodes",
                  hazards="log"),
    "weighted entry": Case("heart", "cox",
                           "Surv(start, stop, event) ~ age + year + strata(surgery)", "w"),
}

R_SCRIPT = """
save <- function(d, name) {
  d$w <- 0.5 + seq_len(nrow(d)) %% 7 / 3
  d$tiny <- d$w * 1e-9
  d$some <- seq_len(nrow(d)) %% 3
  d <- write_sites(d, name)
  write.csv(d, paste0(name, ".csv"), row.names = FALSE)
  d
}
colon <- subset(survival::colon, etype == 2)
data <- list(
  birthwt = save(transform(MASS::birthwt, race = factor(letters[race])), "birthwt"),
  colon = save(transform(colon, months = ceiling(time / 30)), "colon"),
  heart = save(survival::heart, "heart"))
set.seed(1)
save(as.data.frame(matrix(rnorm(10000), ncol = 50)), "wide")

# The arguments are substituted, so that drop1 and cox.zph can evaluate the call again.
fit_of <- function(case, d, robust = FALSE) {
  f <- as.formula(case$formula)
  d$weight <- if (case$weights == "") 1 else d[[sub("tiny", "w", case$weights)]]
  d <- d[d$weight > 0 & complete.cases(d[all.vars(f)]), ]
  several <- length(unique(d$site)) > 1
  if (case$own_intercepts && several) f <- update(f, . ~ . + site)
  if (case$model == "linear_regression") return(do.call(lm, list(f, d, weights = d$weight)))
  if (case$model == "cox") {
    if (several) f <- update(f, . ~ . + strata(site))
    return(do.call(coxph, list(f, d, weights = d$weight, robust = robust, control = exact_cox,
                               id = if (robust) seq_len(nrow(d)), model = TRUE)))
  }
  family <- if (case$model == "logistic") binomial() else poisson()
  fit <- suppressWarnings(do.call(glm, list(f, family, d, weights = d$weight, control = exact_glm)))
  # The working weights of glm are those of the iteration before its last.
  suppressWarnings(do.call(glm, list(f, family, d, weights = d$weight, control = exact_glm,
                                     start = replace(coef(fit), is.na(coef(fit)), 0))))
}
errors_of <- function(case, d, robust) {
  fit <- fit_of(case, d, robust)
  sqrt(diag(if (robust && case$model != "cox") sandwich::sandwich(fit) else vcov(fit)))
}
by_site <- function(case, d, robust) {
  parts <- split(d, d$site)
  y <- sapply(parts, function(part) coef(fit_of(case, part)))
  s <- sapply(parts, function(part) errors_of(case, part, robust))
  sapply(rownames(y), simplify = FALSE, function(term) {
    unit <- min(s[term, ])
    m <- metafor::rma(y[term, ] / unit, sei = s[term, ] / unit,
                      control = list(threshold = 1e-11, stepadj = 0.5, maxiter = 5000))
    list(coefficients = y[term, ], errors = s[term, ], weights = weights(m) / 100,
         coefficient = m$b[1] * unit, standard_error = m$se * unit, tau = sqrt(m$tau2) * unit,
         i_squared = m$I2 / 100, q = m$QE, q_p_value = m$QEp)
  })
}
tests_of <- function(table, columns) {
  table <- as.data.frame(table)[columns]
  kept <- !grepl("^(<none>|site|strata.*)$", rownames(table))
  lapply(split(table[kept, ], rownames(table)[kept]), unlist)
}
expected <- lapply(cases, function(case) {
  d <- data[[case$data]]
  fit <- fit_of(case, d)
  linear <- case$model == "linear_regression"
  cox <- case$model == "cox"
  dropped <- suppressWarnings(drop1(fit, test = if (linear) "F" else "Chisq"))
  c(results(fit), list(
    robust = as.list(errors_of(case, d, TRUE)),
    deviance = if (!cox) deviance(fit), null_deviance = fit$null.deviance,
    gain = if (cox) diff(fit$loglik) else if (!linear) (fit$null.deviance - fit$deviance) / 2,
    term_tests = tests_of(dropped, c(1, ncol(dropped) - 1, ncol(dropped))),
    hazards_tests = if (cox) tests_of(cox.zph(fit, transform = case$hazards)$table, c(2, 1, 3)),
    by_site = by_site(case, d, case$weights != "")))
})

# East lacks the reference category of rx, and south has no deaths in the last. North has
# one sex, and west has no deaths.
d <- data$colon
d <- d[!(d$site == "east" & d$rx == "Lev"), ]
d$status[d$site == "south" & d$rx == "Obs" | d$site == "west"] <- 0
d$sex[d$site == "north"] <- 1
write.csv(d, "odd.csv", row.names = FALSE)
expected$odd <- lapply(split(d, d$site)[1:3], function(part) suppressWarnings(list(
  logistic = results(glm(status ~ age + rx + sex, binomial, part,
                         control = list(epsilon = 1e-12, maxit = 100))),
  cox = results(coxph(Surv(time, status) ~ age + rx + sex, part, control = exact_cox)))))

# Without this cell, the last term of the interaction follows from the others.
d <- subset(data$colon, rx != "Lev" | sex == 0)
d <- transform(d, rx = as.character(rx), sex = c("f", "m")[sex + 1])
d$nodes[d$site == "west"] <- 0.1
write.csv(d, "aliased.csv", row.names = FALSE)
fit <- coxph(Surv(time, status) ~ age + rx * sex + strata(site), d, control = exact_cox)
expected$aliased <- tests_of(cox.zph(fit, transform = "identity")$table, c(2, 1, 3))
expected
"""


def run_file(case: Case, newton: str = "", rest: str = "", data: str = "") -> str:
    return (f'model {{ {case.model} {{}} }} {rest} local {{ newton {{ weights: "{case.weights}" '
            f'intercept_per_site: {case.own_intercepts} {newton} }} }} '
            f'data {{ formula: "{case.formula}" {data} }}')


def all_analyses(case: Case) -> str:
    hazards = f"hazards_test: {case.hazards.upper()}" if case.model == "cox" else ""
    return f"robust: {bool(case.weights)} term_tests: true {hazards} "


class FitAnalysesTest(unittest.TestCase):
    folder: pathlib.Path
    expected: dict[str, Any]
    runs = 0

    @classmethod
    def setUpClass(cls) -> None:
        temp = TestFolder()
        cls.addClassCleanup(temp.cleanup)
        cls.folder = pathlib.Path(temp.name)
        (cls.folder / "cases.json").write_text(
            json.dumps({name: case._asdict() for name, case in CASES.items()}))
        cls.expected = run_r('cases <- jsonlite::read_json("cases.json")' + R_SCRIPT, cls.folder)

    def parley(self, *words: str | pathlib.Path, succeeds: bool = True) -> str:
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, text=True,
                              capture_output=True, timeout=PATIENCE)
        self.assertEqual(done.returncode == 0, succeeds, done.stdout + done.stderr)
        return done.stdout if succeeds else done.stdout + done.stderr

    def prepare(self, text: str) -> None:
        FitAnalysesTest.runs += 1
        self.run_folder = self.folder / f"run-{self.runs}"
        (self.folder / "x.textproto").write_text(text)

    def simulate(self, case: Case, newton: str = "", rest: str = "", data: str = "",
                 succeeds: bool = True) -> Any:
        """Returns the fit, or what the run said if it must fail."""
        self.prepare(run_file(case, newton, rest, (
            f'train {{ csv {{ path: "{case.data}.csv" }} }} {data} '
            'partition { by_column { column: "site" } }')))
        said = self.parley("simulate", "x.textproto", "--threads", "1", "--dir", self.run_folder,
                           succeeds=succeeds)
        return self.fit() if succeeds else said

    def fit(self) -> Any:
        return json.loads((self.run_folder / "fit.json").read_text())

    def assert_close(self, got: float, expected: float, scale: float = 0) -> None:
        self.assertAlmostEqual(got, expected, delta=1e-6 * (scale or abs(expected)))

    def assert_tests(self, tests: Any, expected: Any) -> None:
        self.assertCountEqual([test["term"] for test in tests], expected or {})
        for test in tests:
            degrees, statistic, p_value = expected[test["term"]]
            self.assertEqual((test["degrees"], test["failure"]), (degrees, ""))
            self.assert_close(test["statistic"], statistic)
            self.assert_close(test["p_value"], p_value)

    def assert_by_site(self, term: Any, expected: Any) -> None:
        self.assertEqual(len(term["by_site"]), len(SITES))
        for site, coefficient, error, weight in zip(term["by_site"], expected["coefficients"],
                                                    expected["errors"], expected["weights"]):
            self.assert_close(site["coefficient"], coefficient, error)
            self.assert_close(site["standard_error"], error)
            self.assert_close(site["weight"], weight)
        meta, error = term["meta_analysis"], expected["standard_error"]
        self.assert_close(meta["coefficient"], expected["coefficient"], error)
        self.assert_close(math.sqrt(meta["tau_squared"]), expected["tau"], 10 * error)
        self.assert_close(meta["i_squared"], expected["i_squared"], 1)
        for key in ("standard_error", "q", "q_p_value"):
            self.assert_close(meta[key], expected[key])

    def assert_fit(self, fit: Any, name: str) -> None:
        case, expected = CASES[name], self.expected[name]
        self.assertEqual(fit["rows"], expected["rows"])
        self.assertEqual(len(fit["terms"]),
                         len(expected["coefficients"]) - 4 * case.own_intercepts)
        scale = 1e-9 if case.weights == "tiny" else 1  # R was given larger weights.
        for term in fit["terms"]:
            key = term["r_name"]
            error = expected["errors"][key]
            self.assert_close(term["coefficient"], expected["coefficients"][key], error)
            self.assert_close(term.get("model_standard_error", term["standard_error"]),
                              error / math.sqrt(scale))
            if fit["robust"]:
                self.assert_close(term["standard_error"], expected["robust"][key])
            if fit["by_site"]:
                self.assert_by_site(term, expected["by_site"][key])
        if case.model != "logistic" or not case.weights:
            self.assert_close(fit["log_likelihood"], expected["log_likelihood"])
        for key in ("deviance", "null_deviance")[:2 - case.own_intercepts]:
            if expected[key]:
                self.assert_close(fit[key], expected[key] * scale)
        if expected["gain"] and not case.own_intercepts:
            self.assert_close(fit["log_likelihood"] - fit["null_log_likelihood"],
                              expected["gain"] * scale)
        if fit["term_tests"] and scale == 1:
            if fit["robust"] or fit["sampling_weights"]:
                self.assertTrue(all(test["failure"] for test in fit["term_tests"]))
            else:
                self.assert_tests(fit["term_tests"], expected["term_tests"])
            self.assert_tests(fit["hazards_tests"], expected["hazards_tests"])

    def test_everything_agrees_with_r(self) -> None:
        for name, case in CASES.items():
            with self.subTest(name):
                fit = self.simulate(case, all_analyses(case) + "by_site: true")
                self.assertTrue(fit["by_site"] and fit["term_tests"])
                self.assertEqual(fit["robust"], bool(case.weights))
                self.assert_fit(fit, name)
                if not case.weights:
                    fit = self.simulate(case, "robust: true")
                    self.assertTrue(fit["robust"])
                    self.assert_fit(fit, name)
                elif case.model == "linear_regression":
                    self.assert_tests(self.simulate(case, "term_tests: true")["term_tests"],
                                      self.expected[name]["term_tests"])

    def test_secure_sums_and_replay(self) -> None:
        for name, newton, rest in (("weighted cox", "", SECURE), ("weighted logistic", "", SECURE),
                                   ("own poisson", "by_site: true", "")):
            with self.subTest(name):
                fit = self.simulate(CASES[name], all_analyses(CASES[name]) + newton, rest)
                self.assertTrue(fit["robust"] and fit["term_tests"])
                self.assert_fit(fit, name)
                self.assertIn("bit for bit", self.parley("replay", self.run_folder))

    def test_the_analyses_change_neither_the_model_nor_the_limit_on_rounds(self) -> None:
        case = Case("colon", "logistic", "status ~ age + rx + sex", own_intercepts=True)
        plain = self.simulate(case)
        predictions = self.parley("predict", self.run_folder, "colon.csv")
        fit = self.simulate(case, all_analyses(case), f"stop {{ rounds: {plain['rounds']} }}")
        self.assertEqual([test["failure"] for test in fit["term_tests"]], [""] * 3)
        self.assertEqual(fit | {"term_tests": []}, plain)
        self.assertEqual(self.parley("predict", self.run_folder, "colon.csv"), predictions)

    def test_refits_that_do_not_fit_into_one_answer_take_turns(self) -> None:
        formula = "V1 ~ " + " + ".join(f"V{i}" for i in range(2, 51))
        fit = self.simulate(Case("wide", "linear_regression", formula), "term_tests: true",
                            "stop { rounds: 5 }")
        self.assertGreater(len(rounds_of(self.run_folder)), 2 * fit["rounds"])
        self.assertEqual(len(fit["term_tests"]), 49)
        for term, test in zip(fit["terms"][1:], fit["term_tests"]):
            self.assert_close(test["statistic"],
                              (term["coefficient"] / term["standard_error"]) ** 2, 1)

    def test_sites_without_an_estimate_are_named(self) -> None:
        for model, outcome in (("logistic", "status"), ("cox", "Surv(time, status)")):
            fit = self.simulate(Case("odd", model, f"{outcome} ~ age + rx + sex"), "by_site: true")
            lacking = {"east": ("collinear", ["(Intercept)", "rxLev+5FU", "rxObs"]),
                       "north": ("constant", ["(Intercept)", "sex"]),
                       "south": ("separation", ["rxObs"]),
                       "west": ("same outcome", [term["r_name"] for term in fit["terms"]])}
            for term in fit["terms"]:
                key = term["r_name"]
                for name, site in zip(SITES, term["by_site"]):
                    with self.subTest(model=model, term=key, site=name):
                        reason, terms = lacking[name]
                        if key in terms:
                            self.assertIn(reason, site["failure"])
                            continue
                        expected = self.expected["odd"][name][model]
                        error = expected["errors"][key]
                        self.assert_close(site["coefficient"], expected["coefficients"][key], error)
                        self.assert_close(site["standard_error"], error)
                left = sum(key not in terms for _, terms in lacking.values())
                self.assertEqual(term.get("meta_analysis", {"sites": 1})["sites"], left)

    def test_a_site_with_a_constant_outcome_has_no_linear_estimate(self) -> None:
        fit = self.simulate(Case("aliased", "linear_regression", "nodes ~ age"), "by_site: true")
        age = fit["terms"][1]
        self.assertIn("exactly", age["by_site"][SITES.index("west")]["failure"])
        self.assertEqual(age["meta_analysis"]["sites"], 3)

    def test_an_aliased_term_does_not_enter_the_hazards_tests(self) -> None:
        fit = self.simulate(Case("aliased", "cox", "Surv(time, status) ~ age + rx * sex"),
                            "hazards_test: IDENTITY")
        self.assertEqual(len(fit["aliased_terms"]), 1)
        self.assert_tests(fit["hazards_tests"], self.expected["aliased"])

    def test_impossible_fits_say_why(self) -> None:
        for case, data, reason in (
                (Case("colon", "logistic", "status ~ age", "v"),
                 'derive { name: "v" expression: "w - 1" }', "negative"),
                (Case("colon", "logistic", "status ~ age", "v"),
                 'derive { name: "v" expression: "0 * w" }', "is 0 in all"),
                (Case("colon", "logistic", "status ~ age", "absent"), "", "absent"),
                (Case("colon", "logistic", "status ~ age + v", "w"),
                 'derive { name: "v" expression: "status + age / 999 + id / 9999" }', "separation"),
                (Case("colon", "cox", "Surv(age, months, status) ~ sex"), "", "entry time"),
                (Case("colon", "cox", "Surv(time, status) ~ age + sex + strata(sex)"), "",
                 '"sex" is constant within every stratum')):
            with self.subTest(reason):
                self.assertIn(reason, self.simulate(case, data=data, succeeds=False))
        fit = self.simulate(Case("colon", "cox", "Surv(months - 1, status) ~ age"),
                            "hazards_test: LOG")
        self.assertIn("time is 0", fit["hazards_tests"][0]["failure"])

    def test_saved_models_predict_or_refuse(self) -> None:
        (self.folder / "new.csv").write_text("age,year\n0,0\n1,0\n")
        fit = self.simulate(CASES["weighted entry"])
        first, second = (float(row["prediction"]) for row in csv.DictReader(
            self.parley("predict", self.run_folder, "new.csv").splitlines()))
        self.assert_close(math.log(second / first), fit["terms"][0]["coefficient"])
        self.assertIn("entry times",
                      self.parley("evaluate", self.run_folder, "heart.csv", succeeds=False))
        self.simulate(CASES["weighted logistic"])
        for command in ("predict", "evaluate"):
            self.assertIn("offset",
                          self.parley(command, self.run_folder, "colon.csv", succeeds=False))
        self.simulate(CASES["zero weights"])
        self.assertIn("rmse", self.parley("evaluate", self.run_folder, "birthwt.csv", "--json"))

    def serve(self, *flags: str) -> Server:
        return self.enterContext(Server(BIN, self.folder / "x.textproto", self.run_folder,
                                        "--log", self.folder / "server.log", *flags))

    def client(self, server: Server, site: str, *flags: str) -> subprocess.Popen[bytes]:
        process = subprocess.Popen(
            [BIN / "parley-client", "--name", site, "--server", server.address, "--data",
             f"csv:colon/{site}.csv", "--log", f"{site}.log", *flags], cwd=self.folder)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def test_resumed_analyses_wait_for_a_lost_site(self) -> None:
        case = CASES["weighted cox"]
        self.prepare(run_file(case, all_analyses(case) + "by_site: true",
                              "cohort { min: 4 } checkpoints { keep: 50 }"))
        server = self.serve()
        clients = [self.client(server, site) for site in SITES]
        self.assertEqual([server.wait()] + [c.wait(PATIENCE) for c in clients], [0] * 5)
        whole = self.fit()
        self.assert_fit(whole, "weighted cox")
        # This leaves the run one round into its analyses.
        (self.run_folder / "fit.json").unlink()
        for path in sorted(self.run_folder.glob("checkpoint-*"))[whole["rounds"] + 1:]:
            path.unlink()
        server = self.serve("--resume")
        for site in SITES[1:]:
            self.client(server, site)
        waiting = f"round {whole['rounds'] + 2}: waiting for east"
        wait_until(lambda: waiting in self.parley("ls", server.address, "--json"), waiting,
                   logs=self.folder)
        self.client(server, "east")
        self.assertEqual(server.wait(), 0)
        self.assertEqual(self.fit(), whole)

    def test_weights_cannot_evade_the_limits_of_a_site(self) -> None:
        self.prepare(run_file(Case("colon", "logistic", "status ~ age", "v"), "",
                              "cohort { min: 1 }",
                              'derive { name: "v" expression: "exp(-id / 2)" }'))
        server = self.serve()
        for limits, reason in (("disclosure {} max_leverage: 1", "10 effective rows"),
                               ("min_rows: 1 min_rows_per_term: 5", "requires 5 for each")):
            (self.folder / "site.textproto").write_text(limits)
            east = self.client(server, "east", "--site-file", "site.textproto")
            self.assertNotEqual(east.wait(PATIENCE), 0)
            self.assertIn(reason, (self.folder / "east.log").read_text())
        self.assertEqual(server.rounds(), [])


if __name__ == "__main__":
    unittest.main()
