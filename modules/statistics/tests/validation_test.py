#!/usr/bin/python3
"""Predictions as columns, validation and cross-validation, compared with R on the pooled rows.

usage: validation_test.py BIN_DIR
"""

import csv
import io
import json
import pathlib
import shutil
import sys
import unittest

TOP = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(TOP / "tests" / "support"))
from query_sites import QuerySitesCase  # noqa: E402
from r_reference import run_r, site_files  # noqa: E402

HOSPITALS = ["cleveland", "hungarian", "switzerland", "va"]
FILES = " ".join(f"{name}.csv" for name in HOSPITALS)
FORMULA = "num>0~age+sex+factor(cp)+log(thalach)+exang+oldpeak"
HEART = f"""
d <- do.call(rbind, lapply(c{tuple(HOSPITALS)},
                           function(s) cbind(read.csv(paste0(s, ".csv")), site = s)))
d$y <- as.numeric(d$num > 0)
train <- function(rows) glm({FORMULA}, binomial, rows, control = exact_glm)
term <- function(fit, i) unname(c(coef(fit)[i], sqrt(diag(vcov(fit)))[i]))
binary <- function(y, p) {{
  roc <- pROC::roc(y, p, direction = "<", quiet = TRUE)
  line <- glm(y ~ qlogis(p), binomial, control = exact_glm)
  list(auc = c(roc$auc, sqrt(pROC::var(roc))), slope = term(line, 2),
       line_intercept = term(line, 1), brier = term(lm((y - p)^2 ~ 1), 1),
       intercept = term(glm(y ~ offset(qlogis(p)), binomial, control = exact_glm), 1))
}}
"""
PLAN = """name: "heart" purpose: "Test" analysts: "" end_date: "2099-12-31"
sites: ["cleveland", "hungarian", "va"] datasets: "cohort"
outcomes: ["ill", "exang"] covariates: ["age", "thalach", "exang", "w"] filter_only: ["num", "ps"]
population: "!is.na(thalach)"
derive { name: "ill" expression: "num > 0" }
derive { name: "ps" expression: "predict(age, thalach)" }
derive { name: "w" expression: "ifelse(exang == 1, 1 / ps, 1 / (1 - ps))" }
analyses: [FIT, EVALUATION]
"""


class Validation(QuerySitesCase):
    bin = pathlib.Path(sys.argv.pop(1)).resolve()

    def setUp(self):
        super().setUp()
        shutil.copytree(TOP / "examples/data/heart", self.cwd, dirs_exist_ok=True)

    def result(self, command):
        return self.lines(command)[0]

    def validate(self, words):
        return self.result(f"validate {words}")["validation"]

    def check(self, records, expected, binned=(), **only):
        """`expected` has an estimate for each measure, or that and its standard error."""
        found = {one["name"]: one for one in records if only.items() <= one.items()}
        for name, values in expected.items():
            values = values if isinstance(values, list) else [values]
            for key, value in zip(("estimate", "standard_error"), values):
                self.assertAlmostEqual(found[name][key], value, msg=f"{name} {key} {only}",
                                       delta=0.0005 if name in binned else 1e-6)

    def test_a_logistic_model(self):
        self.parley(f"fit {FORMULA} --family binomial cleveland.csv hungarian.csv --dir m")
        whole = self.result(f"validate m {FILES} --threshold 0.3,0.625 --dir v")
        found = whole["validation"]
        self.write("found.json", json.dumps(found))
        r = run_r(HEART + """
            d$p <- predict(train(d[d$site < "s", ]), d, type = "response")
            d <- d[!is.na(d$p), ]
            found <- jsonlite::fromJSON("found.json")
            sites <- lapply(split(d, d$site), function(s) binary(s$y, s$p))
            slopes <- sapply(sites, `[[`, "slope")
            meta <- metafor::rma(slopes[1, ], sei = slopes[2, ], control = list(threshold = 1e-12))
            group <- rep(1:10, found$calibration$rows)
            with(d[order(d$p), ], list(
              all = binary(y, p), sites = sites, rows = length(y), meta = meta$ci.lb,
              curves = list(
                thresholds = list(ppv_low = sapply(c(0.3, 0.625), function(t)
                  prop.test(sum(y[p >= t]), sum(p >= t), correct = FALSE)$conf.int[1])),
                roc = list(
                  sensitivity = sapply(found$roc$threshold, function(t) mean(p[y == 1] >= t)),
                  specificity = sapply(found$roc$threshold, function(t) mean(p[y == 0] < t))),
                decision = list(net_benefit = sapply(1:99 / 100, function(t)
                  mean((p >= t) * (y - (1 - y) * t / (1 - t))))),
                calibration = list(observed = c(tapply(y, group, mean)),
                                   predicted = c(tapply(p, group, mean))),
                smooth_calibration = list(observed = pmin(1, pmax(0, predict(
                  loess(y ~ p, degree = 1, surface = "direct"),
                  found$smooth_calibration$predicted)))))))
        """, self.cwd)
        self.check(found["measures"], r["all"], ["auc"])
        for site, expected in r["sites"].items():
            self.check(found["by_site"], expected, ["auc"], site=site)
            self.check(found["by_site"], {"auc": expected["auc"][0]}, site=site)
        self.assertAlmostEqual(found["meta_analysis"][-1]["low"], r["meta"], delta=1e-6)
        self.assertEqual(whole["provenance"]["flow"]["incomplete"], 920 - r["rows"])
        for curve, columns in r["curves"].items():
            for key, values in columns.items():
                for point, value in zip(found[curve], values, strict=True):
                    self.assertAlmostEqual(point[key], value, msg=f"{curve} {key}",
                                           delta=0.002 if "smooth" in curve else 1e-9)
        self.assertEqual(self.result("describe v"), whole)

        secure = self.validate(f"m {FILES} --threshold 0.3,0.625 --secure-sum")
        self.assertEqual((secure["measures"], secure["by_site"]), (found["measures"], []))
        # A model of the first one's prediction is calibrated, and carries that model with it.
        self.parley(f"fit num>0~lp --derive lp=predict('m',type='link') --family binomial {FILES} "
                    "--dir again")
        shutil.rmtree(self.cwd / "m")
        self.check(self.validate(f"again {FILES}")["measures"], {"slope": 1, "intercept": 0})

    def test_a_cox_model_and_a_rate(self):
        cox = "Surv(years,death)~age+size+log1p(nodes)"
        rate = "death~age+offset(log(years))"
        r = run_r(f"""
            d <- write_sites(transform(rotterdam, years = ceiling(dtime / 91) / 4), "r")
            fit <- coxph({cox}, d[d$site == "east", ], control = exact_cox)
            d$lp <- predict(fit, d)
            d$p <- 1 - c(summary(survfit(fit, d, se.fit = FALSE), times = 8)$surv)
            within <- function(d) {{
              c <- concordance(Surv(years, death) ~ lp + strata(site), d, reverse = TRUE)
              slope <- coxph(Surv(years, death) ~ lp + strata(site), d, control = exact_cox)
              list(concordance = c(c$concordance, sqrt(c$var)),
                   slope = unname(c(coef(slope), sqrt(vcov(slope)))))
            }}
            cut <- transform(d, death = death * (years <= 8), years = pmin(years, 8))
            # Those who reach the horizon keep their weight, as if they had an event just after it.
            w <- unsplit(lapply(split(cut, d$site), function(s) {{
              done <- s$years == 8 & s$death == 0
              own <- rttright(Surv(years + done, death | done) ~ 1, s)
              own / mean(own)
            }}), d$site)
            y <- cut$death
            km <- summary(survfit(Surv(years, death) ~ site, d), times = 8)
            count <- fitted(glm({rate}, poisson, d, control = exact_glm))
            list(relative = within(d), absolute = c(within(cut), list(
                   brier = mean(w * (y - d$p)^2),
                   auc = concordance(y ~ d$p, weights = w, subset = w > 0)$concordance,
                   observed_expected = c(sum(km$n * (1 - km$surv)),
                                         sqrt(sum((km$n * km$std.err)^2))) / sum(d$p))),
                 rate = list(rmse = sqrt(mean((d$death - count)^2)),
                             slope = unname(coef(summary(lm(d$death ~ count)))[2, 1:2]),
                             intercept = unname(coef(summary(lm(d$death - count ~ 1)))[1, 1:2])))
        """, self.cwd)
        files = " ".join(site_files(self.cwd, "r"))
        self.parley(f"fit {rate} --family poisson {files} --dir rate")
        self.check(self.validate(f"rate {files}")["measures"], r["rate"])
        self.parley(f"fit {cox} r/east.csv --horizon 8 --dir m")
        self.check(self.validate(f"m {files}")["measures"], r["relative"])
        self.check(self.validate(f"m {files} --horizon 8 --secure-sum")["measures"],
                   r["absolute"], ["auc"])
        self.assertIn("--horizon 5", self.parley(f"validate m {files} --horizon 5", 2))
        self.assertIn("follow-up", self.parley(
            f"validate Surv(years,death)~age/100 {files} --horizon 50", 1))

    def test_other_models_predict_as_they_do_locally(self):
        self.write("mlp.textproto", """model { mlp { hidden: 4 } }
            data { outcome: "cp" columns: ["old", "thalach"] prepare { auto {} }
                   derive { name: "age" expression: "age - 50" }
                   derive { name: "old" expression: "2 * age" } }
            local { gd { steps: 5 } step_size { initial: 0.5 } } stop { rounds: 3 }""")
        self.parley(f"fit mlp.textproto {FILES} --dir mlp")
        self.parley(f"fit {FORMULA} --family binomial --trees 3 {FILES} --dir trees")
        for model, label, is_event in [("mlp", "3", lambda row: row["cp"] == "3"),
                                       ("trees", "0", lambda row: row["num"] == "0")]:
            rows = list(csv.DictReader(io.StringIO(self.parley(f"predict {model} va.csv"))))
            brier = sum((float(row[f"p({label})"]) - is_event(row)) ** 2 for row in rows) / 200
            self.check(self.validate(f"{model} va.csv --class {label}")["measures"],
                       {"rows": 200, "brier": brier})
        for words, code, fact in [
                ("mlp va.csv", 2, "--class"), ("nothing va.csv", 1, "nothing"),
                ("num>0~age va.csv", 1, "plogis"), ("num~age/100 va.csv", 1, "0 or 1"),
                ("trees csv:va.csv,ignore=age", 1, "age"),
                ("trees va.csv --where predict('trees')>0.5", 2, "derive a column"),
                ("trees va.csv --threshold 1", 2, "--threshold"),
                ("sex~predict('trees')*predict('mlp') va.csv", 2, "each prediction")]:
            self.assertIn(fact, self.parley(f"validate {words}", code))

    def test_the_columns_that_a_prediction_reads(self):
        self.parley("fit chol~male+age --derive male=sex==1 cleveland.csv --dir m")
        beta = [term["coefficient"] for term in self.result("summary m")["terms"]]
        for male in (0, 1):
            found = self.result(f"fit p~age --derive male={male}==1 --derive "
                                "p=predict('m')+fold(2)*1e-9 va.csv")
            self.assertAlmostEqual(found["terms"][0]["coefficient"], beta[0] + male * beta[1], 5)
        self.assertIn("derives male differently", self.parley(
            "fit p~age --derive male=sex==0 --derive p=predict('m') va.csv", 2))

        self.parley(f"fit sex~age+site() --family binomial {FILES} --dir named")
        shutil.copy(self.cwd / "va.csv", self.cwd / "new.csv")
        self.check(self.validate("named csv:new.csv,site=va")["measures"], {"intercept": 0})

    def test_relevel_chooses_the_failure_of_an_outcome(self):
        def slope(words):
            return self.result(f"fit {words} --family binomial va.csv")["terms"][1]["coefficient"]

        opposite = -slope("sex~age")
        self.write("run.textproto", """model { logistic {} } local { newton {} }
            data { train { csv { path: "va.csv" } } partition { parts: 2 }
                   formula: "relevel(factor(sex), ref = '1') ~ age" }""")
        self.parley("simulate run.textproto --dir parts")
        self.assertAlmostEqual(self.result("summary parts")["terms"][1]["coefficient"], opposite)
        for words in ("relevel(factor(sex),ref='1')~age", "relevel(factor(sex==1),ref='TRUE')~age",
                      "y~age --derive y=relevel(factor(ifelse(sex==1,'M','F')),ref='M')"):
            self.assertAlmostEqual(slope(words), opposite, msg=words)
        self.assertIn('no level "2"', self.parley(
            "fit relevel(factor(sex),ref='2')~age --family binomial va.csv", 1))

    def test_a_site_limits_models_and_keeps_persons_in_one_fold(self):
        (self.cwd / "a/data").mkdir(parents=True)
        self.write("a/data/visits.csv", "id,x,y\n" + "".join(
            f"{i % 60},{i * 7 % 31},{i * 5 % 17}\n" for i in range(60 * 7)))
        self.site("a", 'unit_column: "id" models: "linear_regression" similar_rows: RECORD',
                  f"--data csv:{self.cwd}/a/data/visits.csv,ignore=id")
        for words in ("", "--cluster id"):
            found = self.result(f"fit y~x {self.address} --folds 2 {words}")["cross_validation"]
            rows = [x["estimate"] for x in found["by_fold"] if x["name"] == "rows"]
            self.assertEqual((sum(rows), rows[0] % 7), (420, 0))
        self.assertIn("only once", self.parley(
            f"fit y~x {self.address} --where fold(2)==1&fold(3)!=1", 1))
        self.parley("fit y~x a/data/visits.csv --trees 1 --dir forest")
        self.assertIn("trees, which is not allowed",
                      self.parley(f"validate ./forest {self.address}", 1))

    def test_cross_validation(self):
        r = run_r(HEART + """
            lapply(split(d, d$site), function(s)
              binary(s$y, predict(train(d[d$site != s$site[1], ]), s, type = "response")))
        """, self.cwd)
        fit = f"fit {FORMULA} --family binomial {FILES}"
        found = self.result(f"{fit} --folds site")["cross_validation"]
        for site, expected in r.items():
            self.check(found["by_site"], expected, ["auc"], site=site)

        tuned = self.result(f"{fit} --trees 200 --set stop.patience=1 --set model.trees.depth=2 "
                            "--folds 2 --tune model.trees.min_child_weight=60,1")
        found = tuned["cross_validation"]
        self.assertEqual([point["chosen"] for point in found["grid"]], [False, True])
        self.assertEqual(sum(x["estimate"] for x in found["by_fold"] if x["name"] == "rows"), 920)
        self.assertLess(tuned["best_round"], 100)
        for words, fact in [("--folds 1", "2 to 20"), ("--tune stop.rounds=1", "--folds"),
                            ("--folds site --secure-sum", "secure sum"),
                            ("--folds 2 --tune data.where=sex", "must be in")]:
            self.assertIn(fact, self.parley(f"{fit} {words}", 2))
        self.assertIn("no term", self.parley(f"fit age~site() {FILES} --folds site", 2))
        self.assertIn("lists variables", self.parley(f"fit age~1 {FILES} --trees 1", 2))

    def test_a_study_on_a_queue(self):
        names = ["cleveland", "hungarian", "va"]
        for name in names:
            (self.cwd / name / "data").mkdir(parents=True)
            table = shutil.copy(self.cwd / f"{name}.csv", self.cwd / name / "data")
            self.site(name, f'dataset {{ name: "cohort" data: "csv:{table}" }} approval {{}} '
                            "disclosure {} min_rows: 10 similar_rows: RECORD")
        self.write("plan", PLAN)
        at = f"{self.address} --study plan"
        first = self.start("fit.log", f"parley fit exang~age+log(thalach) --family binomial {at}")
        for name in names:
            self.assertIn("For a validation", self.approve(name, "heart"))
        self.assertEqual(first.wait(), 0, self.read("fit.log"))
        r = run_r(HEART + """
            d <- d[d$site != "switzerland" & !is.na(d$thalach), ]
            ps <- fitted(glm(exang ~ age + log(thalach), binomial, d, control = exact_glm))
            list(auc = binary(d$exang, ps)$auc[1],
                 effect = coef(lm(y ~ exang, d, weights = 1 / ifelse(exang, ps, 1 - ps)))[[2]])
        """, self.cwd)
        effect = self.result(f"fit ill~exang --weights w --derive ps=predict('fit-1') {at}")
        self.assertAlmostEqual(effect["terms"][1]["coefficient"], r["effect"], delta=1e-6)
        self.assertIn("model fit-1", effect["provenance"]["derive"][1]["expression"])

        found = self.validate(f"fit-1 {at} --secure-sum")
        self.assertIn("3 of the sites merged", " ".join(found["notes"]))
        self.assertAlmostEqual(found["measures"][2]["estimate"], r["auc"], delta=0.002)
        self.assertIn("By fold", self.parley(f"fit ill~age --family binomial --folds 2 {at}"))
        # The risks look ordinary, but one person dominates their log-odds.
        self.assertIn("max_leverage", self.parley(
            f"validate ill~ifelse(age==29,0,age/1e5) {at}", 1))

        self.write("run.textproto", """model { logistic {} } local { newton {} }
            data { formula: "ill ~ age" derive { name: "ps" expression: "predict('./m')" } }""")
        self.parley("fit exang~chol --family binomial csv:va.csv,replace=chol:0=NA --dir m")
        held = self.parley(f"submit run.textproto {at}").strip()
        request = " ".join(self.approve("va", held).split())
        self.assertIn("does not derive ps = predict(chol)", request)
        self.assertIn("logistic model m, exang~chol", request)


if __name__ == "__main__":
    unittest.main()
