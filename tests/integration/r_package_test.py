#!/usr/bin/python3
"""Runs R CMD check on the R package, and the manual's R scripts with the installed package.

usage: r_package_test.py BIN_DIR
"""

import os
import pathlib
import subprocess
import sys
import unittest

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests" / "support"))
from folders import TestFolder  # noqa: E402
from manual import Page  # noqa: E402
from r_reference import run_r  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
POOLED = """
d <- subset(patients, nodes > 0)
ps <- fitted(glm(update(formula(propensity), ~ . + factor(hospital)), binomial, d,
                 control = exact_glm))
d$w <- ifelse(d$hormon == 1, 1, ps / (1 - ps))
cox <- coxph(Surv(dtime, death) ~ hormon + strata(hospital), d, weights = w, robust = TRUE,
             control = exact_cox)
means <- sapply(split(d, d$hormon), function(x) weighted.mean(x$age, x$w))
list(ours = c(coef(effect), vcov(effect), subset(table$balance, name == "age")$after),
     theirs = c(coef(cox), vcov(cox), diff(means) / sqrt(mean(tapply(d$age, d$hormon, var)))),
     printed = effect$text)
"""


class RPackageTest(unittest.TestCase):
    def test_the_check_is_clean_and_the_weighted_study_equals_the_pooled_one(self):
        folder = pathlib.Path(self.enterContext(TestFolder()))
        # An empty repository keeps the check from asking CRAN.
        (folder / "src/contrib").mkdir(parents=True)
        (folder / "src/contrib/PACKAGES").touch()
        (folder / "profile").write_text(f'options(repos = c(CRAN = "{folder.as_uri()}"))\n')
        environment = {**os.environ, "PATH": f"{BIN}:{os.environ['PATH']}", "PARLEY_BIN": str(BIN),
                       "R_PROFILE_USER": str(folder / "profile"), "LC_ALL": "C.UTF-8"}
        subprocess.run(["R", "CMD", "build", TOP / "r/parley"], cwd=folder, env=environment,
                       check=True)
        subprocess.run(["R", "CMD", "check", "--no-manual", *folder.glob("*.tar.gz")],
                       cwd=folder, env=environment)
        log = (folder / "parley.Rcheck/00check.log").read_text()
        self.assertEqual(log.splitlines()[-1], "Status: OK", log)

        os.environ.update(PARLEY_BIN=str(BIN), R_LIBS=str(folder / "parley.Rcheck"))
        page = Page("docs/treatment-effects.md")
        found = run_r("".join(block.text for block in page.blocks if block.language == "r")
                      + POOLED, folder)
        for ours, theirs in zip(found["ours"], found["theirs"], strict=True):
            self.assertAlmostEqual(ours, theirs, delta=1e-6)
        self.assertIn(page.block("term").text, "\n".join(found["printed"]))
        self.assertGreater((folder / "weighted.svg").stat().st_size, 10_000)


if __name__ == "__main__":
    unittest.main()
