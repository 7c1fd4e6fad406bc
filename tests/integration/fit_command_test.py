#!/usr/bin/python3
"""`parley fit` from the command line to the summary, on files and on a queue, beside R.

usage: fit_command_test.py BIN_DIR
"""

from __future__ import annotations

import contextlib
import csv
import json
import os
import pathlib
import re
import subprocess
import sys
import unittest
from collections.abc import Iterator
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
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
                     "--site", file, "--log", file.with_suffix(".log")]))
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
            self.assertIn("3 sites", self.parley("fit", "bwt ~ age", *births))
            self.assertRegex(self.notes, "warning.*west")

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
                        self.parley("approve", "--site", "wary-north.textproto", run, "--yes")
                    output, _ = fit.communicate(timeout=PATIENCE)
                self.assertEqual(fit.returncode, code, notes.read_text())
            self.assertIn("2 sites: east, north", output)


if __name__ == "__main__":
    unittest.main()
