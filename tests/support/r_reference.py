"""Runs R, which is the reference for Parley's statistics.

R takes about a second to start, so a test file should call `run_r` once:

    expected = run_r('''
        d <- write_sites(survival::lung, "lung")
        list(cox = results(coxph(Surv(time, status) ~ age + strata(site), d)))
    ''', folder)
    files = site_files(folder, "lung")
"""

from __future__ import annotations

import json
import os
import pathlib
import subprocess
from typing import Any

SITES = ("east", "north", "south", "west")

_PRELUDE = """
suppressPackageStartupMessages({library(survival); library(splines)})

# Writes the rows to NAME/SITE.csv, and returns them with the column `site`, which the files lack.
# By default, the rows go to the four sites in turn.
write_sites <- function(data, name, site = rep_len(SITES, nrow(data))) {
  dir.create(name, showWarnings = FALSE)
  for (one in unique(site)) {
    write.csv(data[site == one, , drop = FALSE], file.path(name, paste0(one, ".csv")),
              row.names = FALSE)
  }
  # The columns get the types that R gives to a CSV file, so factor levels are in sorted order.
  data[] <- lapply(data, function(x) if (is.factor(x)) factor(as.character(x)) else x)
  data$site <- factor(site)
  data
}

# R's default tolerances leave errors of more than 1e-6 in the standard errors.
exact_glm <- glm.control(epsilon = 1e-14, maxit = 100)
exact_cox <- coxph.control(eps = 1e-11, toler.chol = 1e-13, iter.max = 100)

# Returns the main results of lm, glm or coxph, by the coefficients' names.
results <- function(fit) {
  list(coefficients = as.list(coef(fit)), errors = as.list(sqrt(diag(vcov(fit)))),
       log_likelihood = as.numeric(logLik(fit)),
       rows = if (inherits(fit, "coxph")) fit$n else nobs(fit))
}
"""


def run_r(script: str, folder: str | os.PathLike[str]) -> Any:
    """Runs the script in `folder`, and returns the value of its last expression through JSON.

    Vectors of length one become scalars, and NA becomes None. Names of lists are kept, but those
    of vectors are not. The script can use survival, splines and the definitions in _PRELUDE.
    """
    program = (f"SITES <- c({json.dumps(SITES)[1:-1]})\n{_PRELUDE}\n"
               f"invisible(capture.output(.value <- {{\n{script}\n}}))\n"
               'cat(jsonlite::toJSON(.value, auto_unbox = TRUE, digits = NA, na = "null"))\n')
    done = subprocess.run(["Rscript", "--vanilla", "-"], input=program, cwd=folder,
                          capture_output=True, encoding="utf-8", timeout=600,
                          env={**os.environ, "LC_ALL": "C.UTF-8"})
    if done.returncode != 0:
        raise RuntimeError(f"R failed:\n{done.stderr}")
    return json.loads(done.stdout)


def site_files(folder: str | os.PathLike[str], name: str) -> list[str]:
    """Returns the files that `write_sites(data, name)` wrote, in the order of the sites' names."""
    return [str(path) for path in sorted(pathlib.Path(folder, name).glob("*.csv"))]
