#!/usr/bin/python3
"""Compares descriptions with R, on the data sets of its survival package split over four sites.

usage: describe_reference_test.py BIN_DIR
"""

import json
import pathlib
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402
from r_reference import run_r, site_files  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
# The data set, the time, the event, the groups, the filter, and the times to compare.
STUDIES = {
    "lung": ("time", "status == 2", "sex", "age > 0", [100, 182.625, 365.25, 500, 730.5]),
    "pbc": ("time", "status == 2", "edema", "edema < 1", [365.25, 1095.75, 1826.25, 3652.5]),
    "veteran": ("time", "status == 1", "celltype", "age > 0", [10, 30, 60, 90, 180, 365]),
    "flchain": ("futime", "death == 1", "sex", "age > 0", [365.25, 1826.25, 3652.5, 5000]),
    "colon": ("time", "status == 1", "rx", "etype == 2", [365, 1095, 1825, 2555, 3000]),
}
REFERENCE = """
# tableone's standardized mean difference, by the matrix formula of Yang and Dalton.
smd <- function(x, group) mean(combn(split(x, group), 2, function(two) {
  if (is.numeric(x)) {
    return(abs(diff(sapply(two, mean, na.rm = TRUE))) / sqrt(mean(sapply(two, var, na.rm = TRUE))))
  }
  p <- lapply(two, function(one) as.vector(prop.table(table(one)))[-1])
  s <- Reduce(`+`, lapply(p, function(q) diag(q, length(q)) - q %o% q)) / 2
  sqrt(drop((p[[1]] - p[[2]]) %*% MASS::ginv(s) %*% (p[[1]] - p[[2]])))
}))
column <- function(x, group) {
  if (!is.numeric(x) || length(unique(na.omit(x))) <= 6) x <- factor(x)
  quartiles <- function(x) unname(quantile(x, 1:3 / 4, na.rm = TRUE))
  list(smd = smd(x, group),
       p_value = if (is.factor(x)) suppressWarnings(chisq.test(x, group))$p.value
                 else oneway.test(x ~ group, var.equal = TRUE)$p.value,
       quartiles = if (!is.factor(x)) c(list(Overall = quartiles(x)), tapply(x, group, quartiles)))
}
curve <- function(d, times) {
  fit <- survfit(Surv(t, event) ~ 1, d, conf.type = "log-log")
  at <- summary(fit, times, extend = TRUE)
  list(steps = data.frame(at_risk_at_time = at$n.risk, events = at$n.event, survival = at$surv,
                          low = at$lower, high = at$upper),
       median = unname(unlist(quantile(fit, 0.5))))
}
study <- function(name, time, event, by, where, times) {
  d <- write_sites(get(name), name, rep(SITES, each = 2, length.out = nrow(get(name))))
  d <- d[eval(str2lang(where), d), ]
  columns <- Filter(function(x) length(unique(x)) > 1, d[setdiff(names(d), c(by, time, "site"))])
  d <- data.frame(t = d[[time]], event = eval(str2lang(event), d), group = factor(d[[by]]),
                  site = d$site)
  list(rows = nrow(d), columns = lapply(columns, column, d$group),
       curves = c(list(all = curve(d, times)), lapply(split(d, d$group), curve, times)),
       log_rank = survdiff(Surv(t, event) ~ group + strata(site), d)$chisq)
}
# Propensity weights, of which some are 0. The balance is that of cobalt's bal.tab.
weighted <- function() {
  d <- rotterdam[c("age", "meno", "size", "nodes", "pgr", "hormon", "death")]
  p <- fitted(glm(hormon ~ age + meno + size + nodes, binomial, d))
  d <- transform(d, w = ifelse(hormon, 1 / p, 1 / (1 - p)) * (age > 30), stamp = 1e12 + age,
                 months = ceiling(rotterdam$dtime / 30), days = rotterdam$dtime)
  d$pgr[seq(1, nrow(d), 7)] <- NA
  d$size <- as.integer(d$size)
  d <- write_sites(d, "weighted")
  balance <- function(x, group) {
    m <- sapply(split(data.frame(x = x + 0, w = d$w), group), function(g) with(na.omit(g), c(
      mean(x), weighted.mean(x, w), sqrt(cov.wt(cbind(x), w)$cov),
      if (all(x %in% 0:1)) mean(x) * (1 - mean(x)) else var(x))))
    smd <- function(x) diff(if (length(x) == 2) x else range(x)) / sqrt(mean(m[4, ]))
    unname(c(smd(m[1, ]), smd(m[2, ]), if (is.logical(x)) m[2, ] else m[2:3, ]))
  }
  curves <- function(time, times) lapply(unname(split(d, d$hormon)), function(g) {
    g <- g[g$w > 0, ]
    fit <- survfit(Surv(g[[time]], death) ~ 1, g, weights = w, robust = TRUE, conf.type = "log-log")
    list(steps = with(summary(fit, times), c(rbind(surv, lower, upper))),
         median = unname(quantile(fit, 0.5)$quantile))
  })
  d$stamp <- d$age
  list(balance = lapply(d[c("hormon", "size")], function(group) lapply(
         list(age = d$age, pgr = d$pgr, meno = d$meno == 1), balance, group)),
       effective = as.vector(tapply(d$w, d$hormon, function(w) sum(w)^2 / sum(w^2))),
       zeros = sum(d$w == 0), months = curves("months", c(12, 60, 96)),
       days = curves("days", c(365, 1826, 2922)),
       pairs = combn(c("death", "meno", "nodes", "pgr", "stamp"), 2, function(two) with(
         cor.test(d[[two[1]]], d[[two[2]]]), unname(c(parameter + 2, estimate, conf.int, p.value))),
         simplify = FALSE))
}
"""


def describe(files, *flags):
    done = subprocess.run([BIN / "parley", "describe", *files, *flags, "--json"],
                          capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


class DescribeReferenceTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        temp = TestFolder()
        cls.addClassCleanup(temp.cleanup)
        cls.folder = temp.name
        calls = (f"{name} = study({json.dumps([name, *rest])[1:-1]}, c({str(times)[1:-1]}))"
                 for name, (*rest, times) in STUDIES.items())
        cls.expected = run_r(REFERENCE + f"list({', '.join(calls)}, weighted = weighted())",
                             cls.folder)
        cls.weighted = cls.expected.pop("weighted")
        cls.found = {(name, way): cls.study(name, *flags, grouped=way != "all")
                     for name in STUDIES
                     for way, flags in (("all", []), ("by site", []), ("pooled", ["--secure-sum"]))}

    @classmethod
    def study(cls, name, *flags, grouped=False, times=None):
        time, event, by, where, usual = STUDIES[name]
        times = ",".join(map(str, usual if times is None else times))
        return describe(site_files(cls.folder, name), "--derive", f"event={event}", "--target",
                        "event", "--where", where, "--time", time, *flags,
                        *["--times", times] * bool(times),
                        *["--by", by, "--table-by", by] * grouped)

    def test_survival_agrees_or_is_withheld(self):
        for (name, way), description in self.found.items():
            for curve in description["survival"]["curves"]:
                expected = self.expected[name]["curves"][curve["group"]]
                with self.subTest(name=name, way=way, group=curve["group"]):
                    for step, row in zip(curve["steps"], expected["steps"], strict=True):
                        if step["survival"] is None:
                            # Only a group that is small at a site costs a supported estimate.
                            self.assertTrue(row["at_risk_at_time"] < 10 or way == "by site", step)
                            continue
                        self.assertGreaterEqual(row["at_risk_at_time"], 10)
                        for key, value in row.items():
                            self.assertAlmostEqual(step[key], value, delta=0.005, msg=key)
                    for found, time in zip(curve["median"].values(), expected["median"]):
                        if found is not None:
                            self.assertAlmostEqual(found / time, 1.005, delta=0.00501)

    def test_median_is_given_with_its_interval(self):
        curve, = self.found["lung", "all"]["survival"]["curves"]
        self.assertEqual(list(curve["median"].values()),
                         self.expected["lung"]["curves"]["all"]["median"])

    def test_log_rank_test(self):
        for (name, way), description in self.found.items():
            survival = description["survival"]
            with self.subTest(name=name, way=way):
                if way == "pooled" or (way == "by site" and survival["withheld"] == 0):
                    self.assertAlmostEqual(survival["log_rank"]["chi_squared"],
                                           self.expected[name]["log_rank"], delta=1e-6)
                else:
                    self.assertNotIn("log_rank", survival)

    def test_survival_does_not_depend_on_the_printed_times(self):
        usual, = self.found["pbc", "all"]["survival"]["curves"]
        other, = self.study("pbc", times=[3651, 3652.5])["survival"]["curves"]
        default, = self.study("pbc", times=[])["survival"]["curves"]
        self.assertEqual(other["steps"][-1]["survival"], usual["steps"][-1]["survival"])
        self.assertEqual(other["points"], usual["points"])
        self.assertEqual(default["points"], usual["points"])
        self.assertEqual([step["time"] for step in default["steps"]], list(range(500, 4001, 500)))

    def test_tests_agree_or_are_omitted(self):
        methods = []
        for (name, way), description in self.found.items():
            for variable in description["variables"]:
                expected = self.expected[name]["columns"].get(variable["name"])
                if way == "all" or expected is None:
                    continue
                with self.subTest(name=name, way=way, column=variable["name"]):
                    if "test" not in variable:
                        self.assertIn("There is no test", " ".join(description["notes"]))
                        continue
                    methods.append(variable["test"]["method"])
                    self.assertAlmostEqual(variable["test"]["smd"], expected["smd"], delta=1e-9)
                    self.assertAlmostEqual(variable["test"]["p_value"] / expected["p_value"], 1)
        self.assertGreater(min(methods.count("anova"), methods.count("chi_squared")), 10)

    def test_quartiles_are_close_or_marked(self):
        age, = [v for v in self.found["lung", "by site"]["variables"] if v["name"] == "age"]
        self.assertIn("median", age["cells"][0]["bounds"])
        for (name, way), description in self.found.items():
            for variable in description["variables"]:
                if way == "all" or variable["kind"] != "numeric":
                    continue
                expected = self.expected[name]["columns"][variable["name"]]["quartiles"]
                for stratum, cell in zip(description["strata"], variable["cells"]):
                    if stratum["kind"] == "site" or cell["sd"] is None:
                        continue
                    for key, exact in zip(("q1", "median", "q3"), expected[stratum["name"]]):
                        with self.subTest(name=name, way=way, column=variable["name"], key=key):
                            low, high = cell["bounds"].get(key, (exact, exact))
                            self.assertTrue(low - 1e-9 <= exact <= high + 1e-9, cell)
                            if (cell[key] and not cell[key]["uncertain"]) or way == "pooled":
                                self.assertLessEqual(abs(cell[key]["value"] - exact),
                                                     cell["sd"] / (4000 if way == "pooled" else 19))

    def test_secure_sum_withholds_by_the_pooled_counts(self):
        variables = {v["name"]: v["cells"] for v in self.found["veteran", "pooled"]["variables"]}
        self.assertEqual({one["name"]: one["count"] for one in variables["celltype"][0]["levels"]},
                         {"adeno": 27, "large": 27, "smallcell": 48, "squamous": 35})
        # One patient has the score 3, and the 50 with the score 2 would reveal that.
        ecog, = [v["cells"] for v in self.found["lung", "pooled"]["variables"]
                 if v["name"] == "ph.ecog"]
        self.assertEqual([[one["count"] for one in cell["levels"]] for cell in ecog],
                         [[63, 113], [36, 71], [27, 42]])
        self.assertEqual([cell["withheld"] for cell in ecog], [51, 30, 21])

    def test_skip_missing_drops_no_row(self):
        files = [f"csv:{path},target=death,skip_missing=yes"
                 for path in site_files(self.folder, "flchain")]
        description = describe(files, "--time", "futime", "--times", "3652.5")
        self.assertIn("Rows: 7874 offered, 0 filtered out, 0 incomplete, 7874 used",
                      description["provenance"]["text"])
        self.assertAlmostEqual(description["survival"]["curves"][0]["steps"][0]["survival"],
                               self.expected["flchain"]["curves"]["all"]["steps"][2]["survival"], 4)

    def rotterdam(self, *flags):
        return describe(site_files(self.folder, "weighted"), "--target", "death", *flags)

    def assert_all_close(self, found, expected, tolerance=1e-9):
        for one, other in zip(found, expected, strict=True):
            self.assertAlmostEqual(one, other, delta=tolerance * abs(other))

    def test_weighted_table_and_balance(self):
        for by, way in (("size", "--min-rows=1"), ("hormon", "--secure-sum")):
            found = self.rotterdam("--weights", "w", "--by", by, way)["weighted"]
            cells = {line["name"]: line["cells"] for line in found["variables"]}
            smd = {line["name"]: [line["before"], line["after"]] for line in found["balance"]}
            for name, expected in self.weighted["balance"][by].items():
                self.assert_all_close(
                    smd[name] + [x for cell in cells[name] for x in cell.values()], expected)
            self.assert_all_close([cells["stamp"][0]["sd"]], [cells["age"][0]["sd"]])
        self.assert_all_close([group["effective_rows"] for group in found["strata"]],
                              self.weighted["effective"])
        self.assertEqual(found["zero_weights"], self.weighted["zeros"])

    def test_weighted_curves(self):
        # Only the months are all on the grid.
        for time, times, tolerance in (("months", "12,60,96", 1e-6),
                                       ("days", "365,1826,2922", 0.005)):
            found = self.rotterdam("--weights", "w", "--by", "hormon", "--time", time,
                                   "--times", times, "--min-rows=1")["survival"]
            self.assertNotIn("log_rank", found)
            for curve, expected in zip(found["curves"], self.weighted[time], strict=True):
                self.assert_all_close(
                    [step[key] for step in curve["steps"] for key in ("survival", "low", "high")],
                    expected["steps"], tolerance)
            self.assert_all_close([found["curves"][0]["median"]["value"]],
                                  [self.weighted[time][0]["median"]], tolerance)

    def test_averaged_weights_move_a_curve_little(self):
        found = self.rotterdam("--weights", "w", "--by", "hormon", "--time", "months",
                               "--times", "12,60,96")["survival"]
        bounds = [float(note.split()[-1][:-1]) for note in found["notes"] if "averaged" in note]
        for curve, expected, bound in zip(found["curves"], self.weighted["months"], bounds,
                                          strict=True):
            for step, survival in zip(curve["steps"], expected["steps"][::3], strict=True):
                self.assertAlmostEqual(step["survival"], survival, delta=min(bound, 0.03))

    def test_correlations(self):
        columns = [f"--column={name}" for name in ("meno", "nodes", "pgr", "stamp")]
        for flags in ([], ["--secure-sum"]):
            pairs = self.rotterdam("--correlations", *columns, *flags)["correlations"]["pairs"]
            for pair, expected in zip(pairs, self.weighted["pairs"], strict=True):
                self.assert_all_close(
                    [pair[key] for key in ("rows", "r", "low", "high", "p_value")], expected)

    def test_flow_of_rows(self):
        for way in ("all", "pooled"):
            self.assertIn("Rows: 1858 offered, 929 filtered out, 0 incomplete, 929 used",
                          self.found["colon", way]["provenance"]["text"])


if __name__ == "__main__":
    unittest.main()
