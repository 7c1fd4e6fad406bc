#!/usr/bin/python3
"""Runs the manual's recipes as written on sites that differ, and compares them with the truth.

usage: recipes_test.py BIN_DIR SEEDS
"""

import collections
import json
import math
import os
import pathlib
import random
import shlex
import statistics
import subprocess
import sys
import unittest

TOP = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(TOP / "tests" / "support"))
from folders import TestFolder  # noqa: E402
from manual import Page  # noqa: E402
from r_reference import run_r  # noqa: E402
from unequal_sites import (LOG_HAZARD_RATIO, LOG_ODDS_RATIO, SITES, patients, plogis,  # noqa: E402
                           write_sites)

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
SEEDS = range(int(sys.argv.pop(1)))
FILES = " ".join(f"{name}.csv" for name in SITES)


def recipe(page, words):
    return next(command for block in Page(f"docs/{page}.md").blocks if block.language == "sh"
                for command in block.commands() if words in command)


class Recipes(unittest.TestCase):
    def setUp(self):
        self.found = collections.defaultdict(list)

    def use(self, sites):
        self.folder = pathlib.Path(self.enterContext(TestFolder()))
        write_sites(self.folder, sites)

    def parley(self, command):
        done = subprocess.run([BIN / "parley", *shlex.split(command)[1:], "--json", "--events"],
                              cwd=self.folder, capture_output=True, text=True, timeout=300)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.warnings = done.stderr
        return json.loads(done.stdout)

    def note(self, name, interval, truth, caution=None):
        """Only a warning with the text `caution` excuses an interval that misses the truth."""
        self.found[name].append((interval["low"] <= truth <= interval["high"],
                                 caution is not None and caution in self.warnings))

    def tearDown(self):
        for name, results in self.found.items():
            n, misses = len(results), results.count((False, False))
            covered, cautioned = map(sum, zip(*results))
            print(f"{name}: of {n} intervals, {covered} hold the truth, {cautioned} have a caution")
            chance = sum(math.comb(n, k) * 0.05**k * 0.95**(n - k) for k in range(misses, n + 1))
            self.assertGreater(chance, 0.006, name)

    def test_regressions_and_curves(self):
        logistic = recipe("fits", "parley fit")
        for seed in SEEDS:
            self.use(sites := patients(seed))
            self.note("odds ratio", self.parley(logistic)["terms"][1], LOG_ODDS_RATIO, "confound")
            fit = self.parley(logistic + " --set local.newton.intercept_per_site=true")
            self.note("odds ratio, as advised", fit["terms"][0], LOG_ODDS_RATIO)
            self.assertEqual(self.warnings, "")
            fit = self.parley(recipe("hospital-study", "runs/first") + " --horizon 48")
            self.note("hazard ratio", fit["terms"][0], LOG_HAZARD_RATIO)

            everyone = sum(sites.values(), [])
            result = self.parley(f"parley validate runs/first {FILES} --horizon 48")["validation"]
            self.check_observed("risk by a horizon", result,
                                [-math.expm1(-48 * row["rate"]) for row in everyone])
            ratio = next(x for x in result["by_site"] if x["name"] == "observed_expected")
            self.note("a site's calibration", ratio, 1, "baseline hazards differ")
            ratio = next(x for x in result["measures"] if x["name"] == "observed_expected")
            self.note("overall calibration", ratio, 1)

            curve = self.parley(recipe("describe", "--time"))["survival"]["curves"][0]
            step = curve["steps"][2]
            self.note("survival", step, statistics.mean(
                math.exp(-step["time"] * row["rate"]) for row in everyone
                if row["age"] >= 50 and row["treatment"] == curve["group"]), "can bias curves")

    def check_observed(self, name, validation, risks):
        measures = {one["name"]: one for one in validation["measures"]}
        self.note(name, measures["observed_expected"],
                  statistics.mean(risks) / measures["predicted"]["estimate"])

    def test_validation_and_recalibration(self):
        for seed in SEEDS[::2]:  # Each takes 15 runs.
            draw = random.Random(seed)
            sites = {name: [{"age": row["age"], "exang": row["hormon"], "risk": row["risk"],
                             "num": row["infection"] * draw.randint(1, 4), "cp": draw.randint(1, 4),
                             "sex": draw.randint(0, 1), "thalach": draw.randint(90, 190),
                             "oldpeak": draw.randint(0, 40) / 10} for row in rows]
                     for name, rows in zip(("hungarian", "cleveland", "va", "switzerland"),
                                           patients(seed).values())}
            self.use(sites)
            self.parley(recipe("validation", "--dir heart"))
            self.check_observed("external validation",
                                self.parley(recipe("validation", "--dir check"))["validation"],
                                [row["risk"] for row in sites["cleveland"]])
            b = [x["coefficient"] for x in self.parley(recipe("predictions", "r first"))["terms"]]
            rows = [(b[0] + b[1] * row["age"] + b[2] * row["sex"] + b[3] * row["exang"],
                     row["risk"]) for row in sites["va"]]
            intercept = slope = 0
            for _ in range(1000):  # Gradient ascent on the likelihood of the true risks.
                errors = [(x, risk - plogis(intercept + slope * x)) for x, risk in rows]
                intercept += statistics.fmean(error for _, error in errors)
                slope += statistics.fmean(x * error for x, error in errors)
            self.note("recalibration", self.parley(recipe("predictions", "updated"))["terms"][1],
                      slope)

    def test_treatment_effects(self):
        self.use({})
        subprocess.run(["R", "CMD", "INSTALL", "--no-docs", "--no-byte-compile", "--no-test-load",
                        "-l", self.folder, TOP / "r/parley"], check=True)
        os.environ.update(PARLEY_BIN=str(BIN), R_LIBS=str(self.folder))
        (self.folder / "sites.json").write_text(json.dumps([patients(seed) for seed in SEEDS]))
        # The first block only makes the sites.
        _, *steps = [block.text for block in Page("docs/treatment-effects.md").blocks
                     if block.language == "r"]
        found = run_r("""
            library(parley)
            set.seed(1)
            seeds <- jsonlite::read_json("sites.json", simplifyVector = TRUE)
            lapply(seq_len(nrow(seeds)), function(seed) {
              sites <- lapply(seeds, function(site) within(site[[seed]], {
                n <- length(age)
                chemo <- as.numeric(smoker == "yes")
                meno <- rbinom(n, 1, 0.5)
                size <- factor(sample(c("<=20", ">20"), n, TRUE), sample(c("<=20", ">20")))
                grade <- sample(2:3, n, TRUE)
                nodes <- rpois(n, 4)
                pgr <- rexp(n, 0.01)
              }))
        """ + "".join(steps) + """
              list(low = confint(effect)[1], high = confint(effect)[2], notes = effect$result$notes)
            })""", self.folder)
        for effect in found:
            self.note("weighted hazard ratio", effect, 0)
        self.assertLess(str(found).count("Caution"), len(found) / 4)


if __name__ == "__main__":
    unittest.main()
