#!/usr/bin/python3
"""Statistics at sites that differ, fail or run out of patients, compared with R.

usage: unequal_sites_test.py BIN_DIR
"""

import json
import math
import pathlib
import random
import statistics
import sys
import unittest

TOP = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(TOP / "tests" / "support"))
from query_sites import QuerySitesCase  # noqa: E402
from r_reference import run_r  # noqa: E402
from unequal_sites import SITES, patients, write_sites  # noqa: E402

FILES = " ".join(f"{name}.csv" for name in SITES)
PER_SITE = "--set local.newton.intercept_per_site=true"
WEIGHTS = "--derive w=ifelse(hormon==1,1,ps/(1-ps)) --weights w"


class UnequalSites(QuerySitesCase):
    bin = pathlib.Path(sys.argv.pop(1)).resolve()

    def setUp(self):
        super().setUp()
        self.sites = patients(1)
        write_sites(self.cwd, self.sites)

    def r(self, script):
        self.write("all.json", json.dumps([{**row, "site": name}
                                           for name, rows in self.sites.items() for row in rows]))
        return run_r('d <- jsonlite::fromJSON("all.json")\n' + script, self.cwd)

    def result(self, command):
        lines = self.lines(command + " --events")
        self.warnings = "\n".join(x["message"] for x in lines if x.get("event") == "warning")
        return next(x for x in lines if "event" not in x)

    def predict(self, words):
        lines = self.parley(f"predict {words} --alone").splitlines()
        return [float(x) for x in lines[lines.index("prediction") + 1:]]

    def close(self, found, expected, delta=1e-6):
        for a, b in zip(found, expected, strict=True):
            self.assertAlmostEqual(a, b, delta=delta)

    def connect(self, name, script=None):
        """The site's data is the output of a shell script."""
        self.write(f"{name}.sh", f"cd {self.cwd}\n{script or f'cat {name}.csv'}\n")
        return self.site(name, 'dataset { name: "cohort" command: ["/bin/sh", '
                               f'"{self.cwd}/{name}.sh"] }} similar_rows: RECORD')

    def test_weights_are_checked_within_the_sites(self):
        self.result(f"fit hormon~age --family binomial {FILES} --secure-sum --dir pooled")
        self.assertIn("confound the estimates for age", self.warnings)
        expected = self.r("""
            ps <- fitted(glm(hormon ~ age, binomial, d, control = exact_glm))
            within <- function(x, variance) coef(lm(x ~ hormon + site, d,
              weights = ifelse(hormon == 1, 1, ps / (1 - ps))))[[2]] /
              sqrt(mean(tapply(x, d$hormon, variance)))
            c(within(d$age, var), within(d$smoker == "no", function(x) mean(x) * (1 - mean(x))))""")
        for secure in ("", "--secure-sum"):
            words = f"{FILES} --derive ps=predict('pooled') {WEIGHTS} {secure}"
            table = self.result(f"describe --column age --column smoker --by hormon {words} "
                                "--min-rows 2")["weighted"]
            self.close([line["within"] for line in table["balance"][:2]], expected)
            self.assertIn("do not balance age", self.warnings)
            self.assertIn("share of hormon", self.warnings)
            fit = self.result(f"fit Surv(dtime,death)~age+hormon --term-tests {words}")
            self.assertIn("share of hormon", self.warnings)
            self.assertTrue(fit["robust"])
            self.assertEqual([test["p_value"] for test in fit["term_tests"]], [None, None])

    def test_a_row_without_a_propensity_score_has_no_weight(self):
        self.result(f"fit hormon~ifelse(died==1,NA,age) --family binomial {FILES} --dir m")
        complete = sum(1 - row["died"] for rows in self.sites.values() for row in rows)
        for words in ("fit Surv(dtime,death)~hormon", "describe --by hormon --column smoker"):
            found = self.result(f"{words} {FILES} --derive ps=predict('m') {WEIGHTS}")
            self.assertEqual(found["provenance"]["flow"]["used"], complete)
        self.assertIn("smoker within the sites is not fully checked", self.warnings)

    def test_opposite_imbalances_do_not_cancel(self):
        for name, sign in (("a", 1), ("b", -1)):
            self.write(f"{name}.csv", "x,t,w\n" + "".join(
                f"{i % 11 + sign * 2 * (i % 2)},{i % 2},0.5\n" for i in range(440)))
        table = self.result("describe a.csv b.csv --by t --weights w")["weighted"]
        self.close([table["balance"][0]["within"]], [0])
        self.assertIn("do not balance x", self.warnings)
        # These weights have a whole sum, but are no frequencies.
        fit = self.result("fit t~x --family binomial a.csv --weights w --term-tests")
        self.assertIsNone(fit["term_tests"][0]["p_value"])
        fit = self.result("fit x~t a.csv --derive v=ifelse(t==1,1/0.3,1/0.7) --weights v")
        self.assertTrue(fit["robust"])

    def test_follow_up_that_depends_on_the_risk(self):
        for name, step in (("a", 0.1), ("b", 1)):
            self.write(f"{name}.csv", "x,t,e\n" + "".join(
                f"{i % 7},{step * i},1\n" for i in range(1, 200)))
        fit = self.result("fit Surv(t,e)~x a.csv csv:b.csv,confirm=t --horizon 50")
        self.assertEqual(fit["baselines"][0]["rows"], 398)
        self.assertIn("hazards differ", self.warnings)
        self.result("validate Surv(pmin(months,end),died&months<end)~1-exp(-50*rate) north.csv "
                    "--derive end=ifelse(rate>0.015&age%%3>0,1,999) --horizon 50")
        self.assertIn("censoring depends", self.warnings)

    def test_the_last_patient_is_not_revealed(self):
        self.write("a.csv", "x,t,e\n" + "".join(f"{i * 5 % 17},{i},1\n" for i in range(1, 41)))
        (self.cwd / "a/data").mkdir(parents=True)
        self.write("a/data/a.csv", self.read("a.csv"))
        self.site("a", "min_rows: 10", f"--data csv:{self.cwd}/a/data/a.csv")
        for place, revealed in (("a.csv", True), (self.address, False)):
            fit = self.result(f"fit Surv(t,e)~x {place} --horizon 39.5,50")
            before, after = (math.exp(one["log_hazard"]) for one in fit["baselines"])
            x = -math.log(after - before) / fit["terms"][0]["coefficient"]
            self.assertEqual(abs(x - 13) < 1, revealed)

    def test_only_a_site_reads_its_intercept(self):
        clients = {name: self.connect(name) for name in SITES}
        at = f"{self.address} --dataset cohort --secure-sum"
        self.result(f"fit hormon~age --family binomial {at} {PER_SITE}")
        r = self.r("""
            ps <- fitted(glm(hormon ~ age + site, binomial, d, control = exact_glm))
            list(west = unname(ps[d$site == "west"]), effect = coef(coxph(
              Surv(dtime, death) ~ hormon + strata(site), d, control = exact_cox,
              weights = ifelse(hormon == 1, 1, ps / (1 - ps)))))""")
        effect = (f"fit Surv(dtime,death)~hormon --robust {at} --derive ps=predict('fit-1') "
                  + WEIGHTS)
        clients["west"].terminate()
        clients["west"].wait()
        self.connect("west")
        self.close([self.result(effect)["terms"][0]["coefficient"]], [r["effect"]])
        self.assertEqual(self.warnings, "")
        west = "csv:west.csv,site=west --type response"
        self.assertIn("cannot be read", self.parley(f"predict runs/fit-1 {west}", 1))
        self.assertEqual((self.cwd / "west/state/intercept.key").stat().st_mode & 0o77, 0)
        self.write("west/state/intercept.key", "short")
        self.assertIn("is damaged", self.parley(effect, 1))
        (self.cwd / "west/state/intercept.key").unlink()
        self.assertIn("fit the model again", self.parley(effect, 1))

        self.result(f"fit hormon~age --family binomial {FILES} {PER_SITE} --dir own")
        self.close(self.predict(f"own {west}"), r["west"])
        for words in ("predict own west.csv", "predict own west.csv --type link",
                      "evaluate own/model.safetensors west.csv",
                      "validate own csv:west.csv,site=new",
                      "validate own/model.safetensors west.csv"):
            self.assertIn("mean intercept", self.parley(words), words)
        self.assertIn("name its run", self.parley(
            "describe west.csv --derive p=predict('own/model.safetensors')", 2))
        self.result(f"fit hormon~age csv:east.csv,site=site-1 west.csv {PER_SITE} --folds site "
                    "--dir unnamed")
        self.assertIn("mean intercept", self.warnings)
        self.assertIn("their position", self.parley("validate unnamed csv:west.csv,site=site-1"))

    def test_a_failure_has_the_reason_that_the_sites_are_not_told(self):
        self.assertIn("too small or too many", self.parley(
            "fit Surv(months,died)~hormon+strata(age,smoker) west.csv --horizon 40", 1))

    def test_a_risk_follows_the_stratum(self):
        fit = "fit Surv(months,died)~age+strata(smoker,hospital) --derive hospital=site()"
        found = self.result(f"{fit} {FILES} --horizon 40 --dir m")
        expected = self.r("""
            fit <- coxph(Surv(months, died) ~ age + strata(smoker, site), d, control = exact_cox)
            1 - predict(fit, transform(d[d$site == "west", ], months = 40), type = "survival")""")
        self.close(self.predict("m csv:west.csv,site=west --horizon 40"), expected)
        printed = {line[1]: line for line in found["sections"][0]["table"]}
        for row, link, risk in zip(self.sites["west"], self.predict("m west.csv --type link"),
                                   expected, strict=True):
            survival, at_zero = map(float, printed[row["smoker"] + "/west"][-2:])
            score = at_zero + row["age"] * found["terms"][0]["coefficient"]
            self.close([1 - survival**math.exp(link), -math.expm1(-math.exp(score))], [risk] * 2,
                       1e-5)
        self.assertIn("ignore the strata", self.parley("validate m west.csv"))
        self.assertIn("or baseline", self.parley(f"{fit} {FILES} --horizon 40 --folds site", 2))
        self.assertIn("NA in 120 rows", self.parley("predict m csv:west.csv,site=new --horizon 40"))

        fit = f"fit Surv(months,died)~age+strata(site(),hormon) {FILES} --horizon 40,170"
        found = self.result(f"{fit} --dir pooled")["baselines"]
        self.assertEqual(self.result(f"{fit} --secure-sum")["baselines"][0]["at_risk"],
                         sum(row["months"] >= 40 for rows in self.sites.values() for row in rows))
        self.assertEqual([one["stratum"] for one in found[0]["strata"]], [["0"], ["1"]])
        self.assertIn("hazards differ at time 40", self.warnings)
        self.assertIn(f"at risk then ({found[1]['strata'][0]['at_risk']} of",
                      self.parley("predict pooled west.csv --horizon 170"))
        self.result("fit age~r north.csv --derive r=predict('pooled',horizon=170)")
        self.assertIn("at risk then", self.warnings)
        self.assertIn("too small or too many", self.parley(
            "fit Surv(months,died)~hormon+strata(age,smoker) west.csv --horizon 40", 1))

        # Parley 0.5 wrote no baselines by stratum.
        older = json.loads(self.read("pooled/fit.json"))
        del older["baselines"][0]["strata"]
        self.write("pooled/fit.json", json.dumps(older))
        self.assertIn("all strata", self.parley("predict pooled west.csv --horizon 40", 1))

    def test_misspelled_strata_get_a_caution(self):
        self.write("a.csv", self.read("west.csv").replace("control", "Control"))
        self.result("fit Surv(months,died)~age+strata(treatment) north.csv a.csv --horizon 40")
        self.assertRegex(self.warnings, "Control.*have separate baselines")

    def test_a_stratum_of_few_persons_has_no_baseline(self):
        (self.cwd / "a/data").mkdir(parents=True)
        self.write("a/data/a.csv", "id,x,s,t,e\n" + "".join(
            f"{i % 4 if i < 12 else i},{i * 5 % 17},{int(i < 12)},{i * 7 % 50 + 1},1\n"
            for i in range(100)))
        self.site("a", 'min_rows: 10 unit_column: "id"', f"--data csv:{self.cwd}/a/data/a.csv")
        fit = f"fit Surv(t,e)~x+strata(s) {self.address}"
        self.parley(fit)
        text = self.parley(f"{fit} --horizon 20")
        self.assertIn("uses only 88 of the 100 rows", text)
        self.assertNotRegex(text, r"\n20 +1 ")

    def test_calibration_groups_equal_kaplan_meier(self):
        for horizon in (80, 117):
            found = self.result(f"validate Surv(months,died)~1-exp(-{horizon}*rate) north.csv "
                                f"--horizon {horizon}")["validation"]["calibration"]
            expected = self.r(f"""
                d <- d[d$site == "north", ]
                group <- rep(1:10, c{tuple(x["rows"] for x in found)})[rank(d$rate, , "first")]
                summary(survfit(Surv(months, died) ~ group, d), {horizon},
                        extend = TRUE)[c("surv", "n.risk")]""")
            self.close([1 - x["observed"] for x in found], expected["surv"])
            self.close([x["at_risk"] for x in found], expected["n.risk"])
            self.assertEqual(f"only {sum(expected['n.risk'])} of" in self.warnings, horizon > 80)
        found = self.result("validate infection~risk/100 north.csv south.csv east.csv "
                            "--threshold 0.002")["validation"]
        self.assertGreater(sum(x["threshold"] < 0.005 for x in found["decision"]), 10)
        self.assertEqual({x["prediction_low"] for x in found["meta_analysis"]}, {None})

    def test_a_penalty_gives_no_estimate(self):
        for formula in ("Surv(months,died)~age+I(site()=='north')",
                        "infection~age+I(infection*age>62) --family binomial"):
            self.assertNotIn("ridge", self.parley(f"fit {formula} {FILES}", 1))
            fit = self.result(f"fit {formula} {FILES} --set local.newton.ridge=0.01")
            self.assertEqual([x["ratio"] is None for x in fit["terms"][-2:]], [False, True])
            self.assertIn("no estimate", self.warnings)
            self.write("fit.json", json.dumps(fit))
            self.assertIn("no estimate: only the penalty", self.parley("summary fit.json"))

    def test_an_unfinished_fit_predicts_nothing(self):
        self.connect("north")
        self.parley(f"fit infection~age --family binomial {self.address} --dataset cohort "
                    "--set stop.rounds=3", 1)
        self.assertIn("not finished", self.parley("model export runs/fit-1 copy.safetensors"))
        for model in ("runs/fit-1", "runs/fit-1/model.safetensors", "copy.safetensors"):
            for words in (f"predict {model}", f"evaluate {model}", f"validate {model}",
                          f"describe --derive p=predict('{model}')"):
                self.assertIn("not finished", self.parley(f"{words} west.csv", 1), words)
        # Parley 0.5 did not mark the file.
        model = self.cwd / "runs/fit-1/model.safetensors"
        model.write_bytes(model.read_bytes().replace(b"parley.unfinished", b"parley.irrelevant"))
        self.assertIn("not finished", self.parley(f"predict {model} west.csv", 1))

    def test_only_a_common_factor_counts_as_other_units(self):
        def site(name, rows, scales, spread=1):
            draw = random.Random(name)
            self.write(f"{name}.csv", "a,b,c,y\n" + "".join(
                ",".join(f"{draw.gauss(1, spread) * scale:.5f}" for scale in scales) + f",{i % 2}\n"
                for i in range(rows)))
        site("large", 600, (1, 1, 1))
        site("newborns", 100, (0.001, 0.04, 0.2), spread=2)
        site("pixels", 40, (16, 16, 16))
        site("more", 300, (1, 1, 1))
        site("grams", 30, (1000, 1000, 1000))
        self.parley("fit y~a+b+c --family binomial large.csv newborns.csv")
        self.assertRegex(self.parley("fit y~a+b+c --family binomial large.csv pixels.csv", 1),
                         r"different units.* about 1\d.* times as large at pixels")
        secure = "fit y~a+b+c --family binomial --secure-sum large.csv more.csv "
        self.parley(secure + "newborns.csv")
        self.assertIn("may use different units", self.parley(secure + "grams.csv", 1))

    def test_a_test_set_may_not_have_a_new_category(self):
        self.write("new.csv", "x,ward,y\n1,c,0\n2,a,1\n")
        self.write("old.csv", "x,ward,y\n" + "".join(
            f"{i % 7},{'ab'[i % 2]},{int(i % 3 == 0)}\n" for i in range(120)))
        run = ('model { logistic {} } local { newton {} } data { prepare { auto {} } '
               'train { csv { path: "old.csv" target: "y" } } partition { parts: 2 } '
               'test { csv { path: "%s.csv" target: "y" } } }')
        for name in ("old", "new"):
            self.write(f"{name}.textproto", run % name)
        self.parley("run old.textproto")
        self.assertIn("category that the training rows do not have",
                      self.parley("run new.textproto", 1))

    def test_a_validation_refuses_an_unknown_label(self):
        self.parley("fit factor(smoker,levels=c('yes','no'))~treatment --family binomial north.csv "
                    "--dir m")
        self.write("a.csv", self.read("west.csv").replace("yes", "daily"))
        self.assertIn("daily", self.parley("validate m a.csv", 1))
        self.parley("fit Surv(months,factor(smoker,levels=c('yes','no'))=='yes')~age north.csv "
                    "--dir cox")
        self.assertIn("daily", self.parley("validate cox a.csv", 1))
        self.write("b.csv", self.read("west.csv").replace("yes", "Yes", 20))
        self.assertIn("Yes", self.parley("validate cox b.csv", 1))
        self.write("plan", 'name: "s" purpose: "p" analyses: EVALUATION end_date: "2099-01-01" '
                           'analysts: "a" sites: "b" datasets: "cohort"')
        self.connect("b")
        self.result(f"validate ./cox {self.address} --study plan")
        self.assertIn("labels are not fully checked", self.warnings)
        events = self.result("validate cox west.csv")["validation"]["measures"][1]
        self.assertEqual(events["estimate"], self.read("west.csv").count("yes"))
        for i, outcome in enumerate(("s!='no'", "s%in%c('yes','ex')", "ifelse(s=='no',0,1)")):
            self.parley(f"fit {outcome}~age --derive s=factor(smoker,c('yes','no','ex')) "
                        f"--where s!='ex' --family binomial north.csv --dir m{i}")
            self.assertIn("daily", self.parley(f"validate m{i} a.csv", 1))
            self.assertIn(events, self.result(f"validate m{i} west.csv")["validation"]["measures"])
        self.write("a.csv", self.read("west.csv").replace("new", "novel"))
        self.assertIn("confirm=treatment", self.parley("validate m north.csv a.csv", 1))
        self.result("validate m north.csv csv:a.csv,confirm=treatment")
        self.assertIn("rows at a are not validated", self.warnings)
        for term, advice in (("splines::ns(age,3)", "ns without"), ("poly(age,2)", "I(x^2)")):
            self.assertIn(advice, self.parley(f"fit rate~{term} west.csv", 2))

    def test_tuning_fails_as_a_whole(self):
        self.write("plan", "")
        self.connect("west", "echo >> calls; call=$(wc -l < calls); . ./plan; cat west.csv")
        fit = (f"fit infection~age --family binomial {self.address} --dataset cohort --folds 2 "
               "--tune stop.rounds=30,2")
        grid = self.result(fit)["cross_validation"]["grid"]
        self.assertEqual([bool(point["failure"]) for point in grid], [False, True])
        self.assertIn("not converged", self.warnings)
        self.assertEqual([path.parent.name for path in self.cwd.glob("runs/*/report.html")],
                         ["fit-1"])
        self.assertEqual(list(self.cwd.glob("west/state/results/fold*.html")), [])
        self.assertIn("odds ratio", self.parley(f"summary {self.address} --run fold-fit-1"))
        for plan, fact in (("[ $call != 7 ] || exit 2", "west"),
                           ("[ $call != 4 ] || exec head -n 110 west.csv", "120 at first, 109"),
                           ("[ $call -lt 4 ] || exec sed 2s/^../30/ west.csv", "has changed")):
            self.write("calls", "")
            self.write("plan", plan)
            self.assertIn(fact, self.parley(fit, 1))

    def test_each_quartile_has_an_estimate(self):
        found = self.result(f"describe {FILES} --column months --by treatment")
        months = [row["months"] for rows in self.sites.values() for row in rows]
        cells = found["variables"][0]["cells"]
        for key, x in zip(("q1", "median", "q3"), statistics.quantiles(months, method="inclusive")):
            self.assertTrue(cells[0][key]["low"] <= x <= cells[0][key]["high"])
        self.assertTrue(cells[-1]["median"]["uncertain"])
        self.assertTrue(found["table"][3][-3].startswith(f"{cells[-1]['median']['value']:.2f}*"))

        # R and pandas write a frame of one column like this.
        self.write("one.csv", ",x\n" + "".join(f"{i},{i + 0.5}\n" for i in range(50)))
        self.assertEqual([one["name"] for one in self.result("describe one.csv")["variables"]],
                         ["x"])

        draw = random.Random(1)
        for name in ("a", "b", "c"):
            (self.cwd / name / "data").mkdir(parents=True)
            self.write(f"{name}/data/x.csv", "x,y\n" + "".join(
                f"{draw.choice([0, draw.randint(-9, 50) / 10])},1\n" for _ in range(200)))
            self.site(name, "min_rows: 10", f"--data csv:{self.cwd}/{name}/data/x.csv")
        self.assertIn("[0.00, ", self.parley(f"describe {self.address} --secure-sum"))


if __name__ == "__main__":
    unittest.main()
