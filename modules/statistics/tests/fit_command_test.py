#!/usr/bin/python3
"""`parley fit` from the command line to the summary, on files and on a queue, beside R.

usage: fit_command_test.py BIN_DIR
"""

from __future__ import annotations

import contextlib
import csv
import json
import math
import os
import pathlib
import re
import subprocess
import sys
import unittest
from collections.abc import Iterator
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402
from processes import Server  # noqa: E402
from r_reference import SITES, run_r, site_files  # noqa: E402
from waiting import wait_for_text, wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 120  # seconds
LOW = "low ~ age + race + smoke * kg"
GRAMS = "bwt ~ log(lwt) + race * smoke + I(age^2)"
DAYS = "Days ~ Eth * Sex + Age"
LUNG = "Surv(time, status == 2) ~ age + factor(sex) + ph.karno + wt.loss"
COLON = "Surv(time, status) ~ rx * sex + log(nodes + 1)"
RACE = 'factor(race, 1:3, c("white", "black", "other"))'
BIRTHS = ["--where", "lwt < 200 & age >= 16", "--derive", "kg=lwt / 2.2046",
          "--derive", f"race={RACE}"]
REFERENCE = f"""
births <- transform(write_sites(MASS::birthwt, "births"), kg = lwt / 2.2046, race = {RACE})
births <- subset(births, lwt < 200 & age >= 16)
school <- write_sites(MASS::quine, "school")
lung <- write_sites(survival::lung, "lung")
colon <- write_sites(survival::colon, "colon", rep(SITES, each = 2, length.out = 1858))
students <- write_sites(MASS::survey, "students")
cox <- coxph({LUNG} + strata(site), lung, control = exact_cox, x = TRUE)
low <- glm({LOW}, binomial, births, control = exact_glm)
by_term <- function(table, column) as.list(setNames(table[, column], rownames(table)))
list(low = results(low),
     low_tests = by_term(drop1(low, test = "LRT")[-1, ], "LRT"),
     grams = results(lm({GRAMS}, births)),
     days = results(glm({DAYS}, poisson, school, control = exact_glm)),
     pulse = results(lm(Pulse ~ Exer + Sex, students, subset = Exer != "Some")),
     lung = results(cox),
     lung_tests = by_term(cox.zph(cox, transform = "log")$table, "chisq"),
     colon = results(coxph({COLON} + strata(site), colon, subset = etype == 2,
                           control = exact_cox)))
"""
RATE = "status ~ offset(log(time))"
VISITS = "Surv(tstart, tstop, status) ~ treat + age"
STRATA = "Surv(months, status) ~ age + nodes + offset(w / 5) + strata(sex)"
GAPS = "status ~ age + rx + sex * log(nodes + 1)"
COHORTS = f"""
d <- transform(survival::colon, w = 1 + id %% 3 / 2, months = ceiling(time / 30),
               person = paste0("p", id))
d <- write_sites(d, "pairs", SITES[d$id %% 4 + 1])
cgd <- write_sites(transform(cgd, w = 1 + id %% 3 / 2), "cgd", SITES[cgd$id %% 4 + 1])
# The working weights of glm are those of the iteration before its last.
fit_glm <- function(f, family, d) {{
  glm(f, family, d, start = coef(glm(f, family, d, control = exact_glm)))
}}
clustered <- function(fit, id) {{
  v <- sandwich::vcovCL(fit, id, type = "HC0", cadjust = FALSE)
  modifyList(results(fit), list(errors = as.list(sqrt(diag(v)))))
}}
prevalence <- fit_glm(status ~ 1, binomial, d)
rate <- fit_glm({RATE}, poisson, d)
regions <- lm(time ~ age * relevel(site, "south"), d)

whole <- transform(subset(d, !is.na(nodes)), group = paste(site, sex))
cox <- coxph(Surv(months, status) ~ age + nodes + offset(w / 5) + strata(group), whole,
             weights = w, control = exact_cox)
risk <- with(whole, w * exp(cbind(age, nodes) %*% coef(cox) + w / 5))
curves <- survfit(cox, data.frame(age = 0, nodes = 0, w = 0, group = sort(unique(whole$group))))
baseline <- function(t) {{
  at <- summary(curves, times = t, extend = TRUE)
  hazard <- at$cumhaz[factor(whole$group)]
  events <- tapply(whole$w * (1 - exp(-hazard * risk / whole$w)), whole$group, sum)
  weighted.mean(at$cumhaz, events / at$cumhaz * (at$n.risk > 0))
}}
visits <- coxph({VISITS}, subset(cgd, site == "east"), control = exact_cox)

# East has no nodes, north only missing ones, and south not the first rx.
gaps <- subset(d, etype == 2 & !(site == "south" & rx == "Lev"))
gaps$nodes[gaps$site %in% c("east", "north")] <- NA
write_sites(gaps, "gaps", gaps$site)
write.csv(subset(gaps, site == "east", -nodes), "gaps/east.csv", row.names = FALSE)
gaps <- subset(gaps, age > 30)
own <- lapply(split(gaps, gaps$site), function(part) results(fit_glm(
  if (all(is.na(part$nodes))) status ~ age + rx + sex else {GAPS}, binomial, part)))
meta <- metafor::rma(sapply(own, function(x) x$coefficients$age),
                     sei = sapply(own, function(x) x$errors$age), control = list(threshold = 1e-14))

list(prevalence = clustered(prevalence, d$id), share = mean(d$status),
     rate = c(results(rate), deviance = deviance(rate)),
     mean = results(lm(age ~ 1, d, weights = w)),
     pairs = clustered(fit_glm(status ~ age + rx, binomial, d), d$id),
     visits = results(coxph({VISITS} + strata(site), cgd, weights = w,
                            cluster = id, control = exact_cox)),
     regions = unname(coef(regions)), west = predict(regions, subset(d, site == "west")[1, ]),
     baselines = sapply(c(24, 106), baseline),
     basehaz = with(basehaz(visits, centered = FALSE), max(hazard[time <= 200])),
     gaps = results(fit_glm({GAPS}, binomial, gaps)), own = own,
     meta = list(coefficient = meta$b[1], standard_error = meta$se))
"""
FOLDER = pathlib.Path()
EXPECTED: dict[str, Any] = {}


def setUpModule() -> None:
    global FOLDER
    FOLDER = pathlib.Path(unittest.enterModuleContext(TestFolder()))
    (FOLDER / "tmp").mkdir()
    EXPECTED.update(run_r(REFERENCE, FOLDER))


def start(*words: object, **options: Any) -> subprocess.Popen[str]:
    return subprocess.Popen([BIN / "parley", *map(str, words)], cwd=FOLDER, text=True,
                            env={**os.environ, "TMPDIR": str(FOLDER / "tmp")},
                            **{"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **options})


class FitTest(unittest.TestCase):
    def parley(self, *words: object, code: int = 0) -> str:
        """Returns the output, or if the command is to fail, its error."""
        with start(*words) as process:
            try:
                output, self.notes = process.communicate(timeout=PATIENCE)
            finally:
                process.kill()
        self.assertEqual(process.returncode, code, output + self.notes)
        self.assertEqual(list((FOLDER / "tmp").iterdir()), [])
        return self.notes if code else output

    def assert_close(self, found: dict[str, float], expected: dict[str, float]) -> None:
        self.assertEqual(list(found), list(expected))
        for name, value in expected.items():
            self.assertAlmostEqual(found[name], value, delta=1e-6 * abs(value), msg=name)

    def assert_fit(self, name: str, *words: object) -> Any:
        fit, expected = json.loads(self.parley("fit", "--json", *words)), EXPECTED[name]
        for ours, theirs in (("coefficient", "coefficients"), ("standard_error", "errors")):
            self.assert_close({term["r_name"]: term[ours] for term in fit["terms"]},
                              expected[theirs])
        self.assertAlmostEqual(fit["log_likelihood"], expected["log_likelihood"], delta=1e-6)
        self.assertEqual((fit["rows"], fit["sites"]), (expected["rows"], list(SITES)))
        return fit


class FilesTest(FitTest):
    def test_logistic_regression_with_tests_of_its_terms(self) -> None:
        fit = self.assert_fit("low", LOW, "--family", "binomial", *BIRTHS, "--term-tests",
                              *site_files(FOLDER, "births"))
        self.assert_close({test["term"]: test["statistic"] for test in fit["term_tests"]},
                          EXPECTED["low_tests"])
        flow = fit["provenance"]["flow"]
        self.assertEqual((flow["offered"], flow["filtered_out"]), (189, 189 - fit["rows"]))

    def test_linear_and_poisson_regression(self) -> None:
        self.assert_fit("grams", GRAMS, *BIRTHS, *site_files(FOLDER, "births"))
        self.assert_fit("days", DAYS, "--family", "poisson", *site_files(FOLDER, "school"))

    def test_cox_regression_on_complete_cases_with_a_test_of_its_hazards(self) -> None:
        fit = self.assert_fit("lung", LUNG, "--hazards-test", "log", *site_files(FOLDER, "lung"))
        self.assert_close({test["term"]: test["statistic"] for test in fit["hazards_tests"]},
                          EXPECTED["lung_tests"])
        self.assertEqual(fit["provenance"]["flow"]["incomplete"], 228 - fit["rows"])

    def test_none_is_a_category_among_words_but_missing_among_numbers(self) -> None:
        files = site_files(FOLDER, "students")
        for file in map(pathlib.Path, files):
            file.write_text(file.read_text().replace(",NA,", ",None,").replace("\nNA,", "\n,"))
        self.assert_fit("pulse", "Pulse ~ Exer + Sex", "--where", "Exer != 'Some'", *files)
        table = self.parley("describe", *files, "--column=Exer", "--column=Pulse", "--secure-sum")
        self.assertRegex(table, r"(?s)None +24 .*mean.*\(missing\) +45 ")

    def test_secure_sum(self) -> None:
        words = [COLON, "--where", "etype == 2", "--secure-sum", *site_files(FOLDER, "colon")]
        self.assert_fit("colon", *words)
        self.assertIn("--secure-sum", self.parley("fit", *words, "--by-site", code=2))

    def test_the_output_is_that_of_summary_and_dir_keeps_the_run(self) -> None:
        first, *others = site_files(FOLDER, "school")
        words = ["fit", "Days ~ Sex", "--family=poisson", "--robust", "--by-site",
                 "--weights=w", "--derive=w=ifelse(Lrn == 'SL', 2, 1)", "--level=0.9",
                 f"csv:{first},ignore=Age", *others]
        text = self.parley(*words, "--dir", "kept")
        self.assertEqual(text, self.parley("summary", "kept", "--level=0.9"))
        for fact in ("robust", "weighted by w", "I²", "90 %"):
            self.assertIn(fact, text)
        self.assertTrue((FOLDER / "kept/report.html").exists())
        self.assertEqual(self.parley(*words, "--csv"),
                         self.parley("summary", "kept", "--level=0.9", "--csv"))
        (FOLDER / "saved.json").write_text(self.parley("summary", "kept", "--json"))
        self.assertEqual(text, self.parley("summary", "saved.json", "--level=0.9"))
        self.assertIn("kept", self.parley(*words, "--dir", "kept", code=1))

    def test_failures_give_the_reason(self) -> None:
        files = site_files(FOLDER, "births")
        self.assertIn("aeg", self.parley("fit", "bwt ~ aeg", *files, code=1))
        self.assertIn("--family binomial", self.parley(
            "fit", "size ~ age", "--derive=size=ifelse(bwt > 3000, 'big', 'small')", *files,
            code=1))
        self.assertIn(r"\u001b[2J", self.parley("fit", "bwt ~ \x1b[2J", *files, code=2))
        self.assertIn("twice", self.parley("fit", "bwt ~ age + twice", "--derive=twice=2 * age",
                                           *files, code=1))
        with open(files[0]) as source, open(FOLDER / "odd.csv", "w") as odd:
            rows = list(csv.reader(source))
            rows[5][rows[0].index("bwt")] = "heavy"
            csv.writer(odd).writerows(rows)
        self.assertRegex(self.parley("fit", "bwt ~ age", "odd.csv", *files[1:], code=1),
                         "odd.csv:6.*heavy")


class CohortsTest(FitTest):
    @classmethod
    def setUpClass(cls) -> None:
        EXPECTED.update(run_r(COHORTS, FOLDER))

    def fit(self, *words: object) -> Any:
        return json.loads(self.parley("fit", "--json", *words))

    def predict(self, run: str, data: str, column: str = "prediction") -> float:
        return float(next(csv.DictReader(self.parley("predict", run, data).splitlines()))[column])

    def test_only_an_intercept(self) -> None:
        files = site_files(FOLDER, "pairs")
        fit = self.assert_fit("prevalence", "status ~ 1", "--family=binomial", "--cluster=id",
                              "--by-site", "--dir=share", *files)
        self.assertAlmostEqual(fit["terms"][0]["prevalence"], EXPECTED["share"])
        self.assertEqual((fit["aliased_terms"], fit["provenance"]["warnings"]), ([], []))
        self.assertIn("prevalence", fit["sections"][0]["table"][0])
        self.assertAlmostEqual(self.predict("share", files[0], "p(1)"), EXPECTED["share"], 5)
        fit = self.assert_fit("rate", RATE, "--family=poisson", "--secure-sum", *files)
        self.assertAlmostEqual(fit["deviance"], EXPECTED["rate"]["deviance"])
        self.assert_fit("mean", "age ~ 1", "--weights=w", *files)

    def test_clusters(self) -> None:
        files = site_files(FOLDER, "pairs")
        fit = self.assert_fit("pairs", "status ~ age + rx", "--family=binomial",
                              "--cluster=person", "--secure-sum", *files)
        self.assertEqual(fit["clusters"], 929)
        fit = self.assert_fit("visits", VISITS, "--weights=w", "--derive=who=id + 1",
                              "--cluster=who", "--by-site", *site_files(FOLDER, "cgd"))
        self.assertRegex(" ".join(fit["notes"]), "Caution.*50 clusters.*east")
        words = ["fit", "time ~ age", "--cluster=sex"]
        self.assertIn("gives 8", self.parley(*words, *files, code=1))
        self.assertIn("unit_column", self.parley(*words, f"csv:{files[0]},ignore=sex", code=1))

    def test_baseline_hazards(self) -> None:
        fit = self.fit(STRATA, "--weights=w", "--horizon=24", "--horizon=106", "--secure-sum",
                       *site_files(FOLDER, "pairs"))
        for found, expected in zip(fit["baselines"], EXPECTED["baselines"], strict=True):
            self.assertAlmostEqual(found["log_hazard"], math.log(expected))
        self.assertEqual([one["rows"] == fit["rows"] for one in fit["baselines"]], [True, False])
        baseline, = self.fit(VISITS, "--horizon=200", "--dir=risk", "cgd/east.csv")["baselines"]
        (FOLDER / "zero.csv").write_text("treat,age\nplacebo,0\n")
        self.assertAlmostEqual(baseline["model_hazard"] * self.predict("risk", "zero.csv"),
                               EXPECTED["basehaz"])
        self.assertRegex(self.parley("fit", VISITS, "--horizon=999", "cgd/east.csv", code=1),
                         "follow-up.*999")

    def test_the_site_as_a_variable(self) -> None:
        files = site_files(FOLDER, "pairs")
        fit = self.fit('time ~ age * relevel(factor(site()), "south")', "--dir=regions",
                       *files)
        for term, expected in zip(fit["terms"], EXPECTED["regions"], strict=True):
            self.assertAlmostEqual(term["coefficient"], expected)
        self.assertAlmostEqual(self.predict("regions", f"csv:{files[3]},site=west"),
                               EXPECTED["west"])
        self.assertIn("site=NAME", self.parley("predict", "regions", files[3], code=1))
        self.assertIn("site()", self.parley("fit", "time ~ site", files[0], code=1))
        self.assertIn("own sums",
                      self.parley("fit", "time ~ site()", "--secure-sum", *files, code=2))
        self.assert_fit("lung", LUNG + " + strata(site())", "--secure-sum",
                        *site_files(FOLDER, "lung"))
        self.assertIn("at = west", self.parley("describe", "--derive=at=site()", "--by=at", *files))

    def test_sites_that_lack_something(self) -> None:
        words = [GAPS, "--family=binomial", "--where=age > 30", "--by-site"]
        files = site_files(FOLDER, "gaps")
        for file in files[:2]:
            self.assertIn("--lacking", self.parley("fit", *words, file, code=1))
        self.assertIn("north lacks log(nodes + 1)",
                      self.parley("fit", *words, "--lacking=omit-term", *files[:2], code=1))

        fit = self.fit(*words, "--lacking=omit-term", *files)
        self.assertEqual(
            {gap["site"]: gap["rows"] or gap["variables"] + gap["levels"]
             for gap in fit["lacking"]},
            {"east": ["log(nodes + 1)"], "north": ["log(nodes + 1)"], "south": ["rx: Lev"]})
        self.assertEqual(fit["provenance"]["flow"]["used"], EXPECTED["gaps"]["rows"])
        for ours, theirs in (("coefficient", "coefficients"), ("standard_error", "errors")):
            self.assert_close({term["r_name"]: term[ours] for term in fit["terms"]},
                              EXPECTED["gaps"][theirs])
            self.assertAlmostEqual(fit["terms"][1]["meta_analysis"][ours], EXPECTED["meta"][ours])
            for site, own in EXPECTED["own"].items():
                self.assert_close(
                    {term["r_name"]: one[ours] for term in fit["terms"] for one in term["by_site"]
                     if one["site"] == site and not one["failure"]},
                    {name: value for name, value in own[theirs].items()
                     if site != "south" or name not in ("(Intercept)", "rxObs")})

        fit = self.fit("status ~ nodes", "--by-site", "--lacking=omit-term", *files)
        self.assertEqual([gap["variables"] for gap in fit["lacking"]], [["nodes"], ["nodes"]])

        fit = self.fit(*words, "--lacking=omit-site", *files)
        self.assert_close({term["r_name"]: term["coefficient"] for term in fit["terms"]},
                          EXPECTED["own"]["west"]["coefficients"])
        self.assertRegex(self.notes, "Left out: site south.*Lev")


class QueueTest(FitTest):
    @contextlib.contextmanager
    def queue(self, name: str, limits: dict[str, str]) -> Iterator[str]:
        """Starts four sites with two data sets, and a fifth with another one."""
        with contextlib.ExitStack() as stack:
            server = stack.enter_context(
                Server(BIN, None, FOLDER / name, "--log", FOLDER / f"{name}.log"))
            offers = {site: {data: f"{data}/{site}" for data in ("births", "lung")}
                      for site in SITES} | {"village": {"school": "school/east"}}
            self.clients = {}
            for site, datasets in offers.items():
                file = FOLDER / f"{name}-{site}.textproto"
                file.write_text(limits.get(site, "") + "".join(
                    f' dataset {{ name: "{data}" data: "csv:{path}.csv" }}'
                    for data, path in datasets.items()))
                self.clients[site] = stack.enter_context(subprocess.Popen(
                    [BIN / "parley-client", "--server", server.address, "--name", site,
                     "--site-file", file, "--log", file.with_suffix(".log")]))
                stack.callback(self.clients[site].kill)
            wait_until(lambda: self.parley("sites", server.address).count("idle") == 5,
                       "five sites", logs=FOLDER)
            yield server.address

    def test_sites_connect_once_for_several_data_sets_and_outcomes(self) -> None:
        with self.queue("study", {}) as address:
            births = [address, "--dataset", "births", *BIRTHS]
            self.assert_fit("low", LOW, "--family", "binomial", *births)
            self.assertIn("aeg", self.parley("fit", "bwt ~ aeg", *births, code=1))
            self.parley("fit", "bwt ~ age", address, "--dataset=births", "--where=age > 99", code=1)
            self.assert_fit("grams", GRAMS, *births, "--secure-sum")
            fit = self.assert_fit("lung", LUNG, FOLDER / "study", "--dataset", "lung")
            self.assertEqual(fit["provenance"]["dataset"], "lung")
            self.assertRegex(self.parley("fit", GRAMS, address, "--dataset", "birth", code=1),
                             "birth;.*births.*lung.*school")
            self.parley("fit", "bwt ~ factor(ftv)", *births)
            self.assertRegex(self.notes, "warning: Merged.*ftv")
            self.assertEqual([client.poll() for client in self.clients.values()], [None] * 5)

            self.clients["west"].terminate()
            wait_until(lambda: re.search(r"west +left", self.parley("sites", address)))
            self.assertIn("west is not connected", self.parley("fit", "bwt ~ age", *births, code=1))
            self.assertIn("3 sites", self.parley("fit", "bwt ~ age", *births, "--min-sites", "3"))
            self.assertRegex(self.notes, "warning.*west")

    def test_a_hidden_covariate_and_a_hidden_identifier(self) -> None:
        limits = {site: f'disclosure {{}} dataset {{ name: "colon" limits {{ unit_column: "id" }} '
                        f'data: "csv:colon/{site}.csv,ignore=id{",ignore=rx" * (site == "east")}"}}'
                  for site in SITES}
        with self.queue("gapped", limits) as address:
            words = ["fit", "Surv(time, status) ~ age + rx", address, "--dataset=colon"]
            self.assertRegex(self.parley(*words, code=1), "east.*rx.*--lacking")
            fit = json.loads(self.parley(*words, "--by-site", "--lacking=omit-term", "--json",
                                         "--cluster=id", '--where=site() != "west"'))
            self.assertEqual(fit["sites"], ["north", "south"])
            self.assertEqual(2 * fit["clusters"], fit["rows"])
            self.assertEqual([term["meta_analysis"]["sites"] for term in fit["terms"]], [3, 2, 2])

    def test_a_refusal_fails_the_fit_and_a_hold_delays_it(self) -> None:
        with self.queue("wary", {"west": "min_rows_per_term: 100",
                                 "north": "approval { folder: 'approvals' }"}) as address:
            words = ["fit", "bwt ~ age", address, "--dataset=births", "--site=east"]
            self.assertRegex(self.parley(*words, "--site=west", code=1), "west.*min_rows_per_term")
            self.assertIn("1 site: east", self.parley(*words))

            for run, code in (("fit-3", 3), ("fit-4", 0)):
                notes = FOLDER / f"{run}.txt"
                with notes.open("w") as file, start(*words, "--site=north", stderr=file) as fit:
                    self.addCleanup(fit.kill)
                    wait_for_text(notes, "approval")
                    if code:
                        self.parley("stop", address, "--run", run)
                    else:
                        self.parley("approve", "--site-file", "wary-north.textproto", run, "--yes")
                    output, _ = fit.communicate(timeout=PATIENCE)
                self.assertEqual(fit.returncode, code, notes.read_text())
            self.assertIn("2 sites: east, north", output)


if __name__ == "__main__":
    unittest.main()
