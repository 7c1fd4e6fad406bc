#!/usr/bin/python3
"""Whole studies on real data with missing values need one approval at each site.

usage: one_approval_test.py BIN_DIR
"""

import collections
import json
import pathlib
import random
import re
import shutil
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))

from consortium import ConsortiumCase  # noqa: E402
from manual import TOP  # noqa: E402
from waiting import wait_until  # noqa: E402

# The deaths in the data set colon of R's package survival, at three sites of unequal size.
COLON = """d <- subset(survival::colon, etype == 2)
parts <- split(d, cut(d$id, c(0, 450, 740, Inf), c("north", "south", "west")))
for (site in names(parts)) write.csv(parts[[site]], paste0(site, ".csv"), row.names = FALSE)"""
COLON_PLAN = """outcomes: ["status", "treated", "nodes"] times: "time" weights: "w"
covariates: ["rx", "treated", "sex", "age", "obstruct", "adhere", "nodes", "differ", "extent",
             "surg", "node4", "ps"]
filter { name: "older" expression: "age >= 60" } filter { name: "men" expression: "sex == 1" }
derive { name: "treated" expression: "rx == 'Lev+5FU'" }
derive { name: "ps" expression: "predict(age, sex, nodes)" }
derive { name: "w" expression: "ifelse(treated, 1 / ps, 1 / (1 - ps))" }"""
COX = "fit 'Surv(time, status) ~ "
WEIGHTS = """ --derive "ps=predict('fit-1')" --weights w"""
COLUMNS = "describe --column age --column sex --column nodes --column differ"
CURVES = "describe --column age --target status --time time"
COLON_STUDY = [
    COLUMNS, COLUMNS + " --table-by rx", COLUMNS + " --table-by status",
    COLUMNS + " --table-by rx --where older", COLUMNS + " --correlations",
    CURVES + " --by rx", CURVES + " --by differ", CURVES + " --by rx --where men",
    "fit 'treated ~ age + sex + nodes' --family binomial",
    COX + "rx + age + nodes' --horizon 1095 --horizon 1825",
    *(COX + terms + "'" for terms in (
        "rx", "rx + differ", "rx + nodes + factor(differ)", "rx * sex + node4",
        "rx + ns(age, knots = 60, Boundary.knots = c(30, 80))", "rx + nodes + strata(sex)")),
    COX + "rx + age + sex + obstruct + adhere + nodes + differ + extent + surg' --term-tests",
    COX + "rx + log1p(nodes)' --hazards-test log", COX + "rx + nodes' --by-site",
    COX + "rx + nodes' --where older", COX + "rx + differ' --where older",
    COX + "rx + nodes' --where men", "fit 'nodes ~ age + differ' --family poisson",
    COLUMNS + " --table-by treated" + WEIGHTS, COX + "treated' --robust" + WEIGHTS,
    "validate fit-2 --horizon 1825", "validate fit-2 --horizon 1095",
    "validate fit-2 --horizon 1825 --where older",
    COX + "rx + age + nodes' --folds 3", COX + "rx + age + differ' --folds 3"]

HEART_PLAN = """outcomes: ["disease", "thalach"] filter_only: "num"
covariates: ["age", "sex", "cp", "trestbps", "chol", "fbs", "thalach", "exang", "oldpeak"]
derive { name: "disease" expression: "num > 0" }
filter { name: "older" expression: "age >= 55" } filter { name: "men" expression: "sex == 1" }"""
LOGIT = "fit --family binomial 'disease ~ age"
HEART_STUDY = [
    "describe", "describe --table-by disease", "describe --table-by sex",
    "describe --table-by disease --where older", "describe --correlations",
    *(LOGIT + terms + "'" for terms in (
        " + sex + thalach + exang", " + sex", " + sex + chol", " + sex + trestbps",
        " + sex + thalach + exang + oldpeak", " + factor(cp) + oldpeak", " + chol + trestbps")),
    LOGIT + " + thalach' --where men", LOGIT + " + oldpeak' --where older",
    LOGIT + " + exang' --by-site", "fit 'thalach ~ age + sex + trestbps' --robust",
    "validate fit-1", "validate fit-3 --threshold 0.5", LOGIT + " + thalach' --folds site",
    "fit 'thalach ~ age + oldpeak' --folds 3"]


def without_plan(command, plan):
    """Spells out the plan's filters and derived columns in a command."""
    for kind, name, expression in re.findall(r'(\w+) { name: "(\w+)" expression: "(.*?)"', plan):
        if kind == "filter":
            command = command.replace(f"--where {name}", f'--where "{expression}"')
        elif re.search(rf"\b{name}\b(?!=)", command) and f"{name}=" not in command:
            verb, rest = command.split(" ", 1)
            derive = f'--derive "{name}={expression}"'
            command = f"{command} {derive}" if name == "w" else f"{verb} {derive} {rest}"
    return command


class OneApprovalTest(ConsortiumCase):
    def begin(self, sites, plan, choice, pins=False):
        self.sites, self.choice, self.plans, self.holds = sites, choice, [], []
        self.decisions = collections.Counter()
        (self.folder / "plan").write_text(
            f'name: "study" purpose: "A test." analysts: "alice" sites: {json.dumps(sites)} '
            f'end_date: "2099-12-31" {plan} '
            "analyses: [DESCRIPTION, SURVIVAL_CURVES, FIT, FIT_BY_SITE, EVALUATION]")
        self.serve()
        self.call("parley join " + self.invite("alice --role analyst"))
        for site in sites:
            # These hospitals write 0 if they have not measured the cholesterol.
            options = ",confirm=chol" if site in ("switzerland", "va") else ""
            self.call(f"parley join {self.invite(site)} --data csv:{site}.csv{options} --no-start")
            with open(self.folder / site / "site.textproto", "a") as file:
                file.write("approval {}\n" if choice else "")
        for site in sites:
            if pins:
                digest = self.call(f"parley pin {site}").split("digest ")[1].split()[0]
                self.call(f"parley pin {site} --digest {digest}")
            self.site(f"parley join {site}")

    def begin_heart(self, sites, choice):
        for site in sites:
            shutil.copy(TOP / f"examples/data/heart/{site}.csv", self.folder)
        self.begin(sites, HEART_PLAN, choice)

    def approve(self):
        for site in self.sites:
            if not any((self.folder / site).glob("**/*.pending")):
                continue
            for line in self.call(f"parley approve --dir {site} --json").splitlines():
                run = json.loads(line)["run"]
                choice = f"--differences {self.choice}" if run == "study" else ""
                text = self.call(f"parley approve --dir {site} {run} --yes {choice}")
                (self.plans if choice else self.holds).append(" ".join(text.split()))
                self.decisions[site] += 1

    def ask(self, command, code=0):
        with open(self.folder / "answer", "w+") as answer:
            study = "--study plan" if self.choice else ""
            process = subprocess.Popen(self.words(f"parley {command} {study}"), env=self.env,
                                       cwd=self.folder, stdout=answer, stderr=answer)
            self.addCleanup(process.kill)
            wait_until(lambda: self.approve() or process.poll() is not None, command,
                       logs=self.folder)
            answer.seek(0)
            text = " ".join(answer.read().split())
        self.assertEqual(process.returncode, code, f"{command}\n{text}")
        return text

    def run_study(self, commands):
        for command in commands:
            with self.subTest(command):
                self.holds.clear()
                self.ask(command)
                self.assertEqual(self.holds, [])
        self.assertEqual(self.decisions, dict.fromkeys(self.sites, 1))

    def test_colon(self):
        subprocess.run(["Rscript", "-e", COLON], cwd=self.folder, check=True)
        self.begin(["north", "south", "west"], COLON_PLAN, "accept")
        self.assertEqual(len(COLON_STUDY), 30)
        self.run_study(COLON_STUDY)

    def count_decisions(self, commands, plan):
        """Without a plan, a site decides about each new difference of a few patients.

        Missing values cause them. One decision cannot cover all, since any filter is allowed, and
        could narrow such a difference to a chosen patient.
        """
        for command in commands:
            self.ask(without_plan(command, plan))
        return dict(self.decisions)

    def test_colon_without_a_plan(self):
        subprocess.run(["Rscript", "-e", COLON], cwd=self.folder, check=True)
        self.begin(["north", "south", "west"], "", choice=None)
        self.assertEqual(self.count_decisions(COLON_STUDY, COLON_PLAN),
                         {"north": 7, "south": 8, "west": 7})

    def test_heart_without_a_plan(self):
        self.begin_heart(["cleveland", "hungarian", "switzerland", "va"], choice=None)
        self.assertEqual(self.count_decisions(HEART_STUDY, HEART_PLAN),
                         {"hungarian": 2, "switzerland": 5, "va": 8})

    def test_pinned_sites_validate_subgroups_and_hold_out_rows(self):
        subprocess.run(["Rscript", "-e", COLON], cwd=self.folder, check=True)
        self.begin(["north", "south", "west"], COLON_PLAN + " secure_sum: true analyses: TREES",
                   "accept", pins=True)
        self.run_study([
            COX + "rx + age + nodes' --horizon 1825",
            *("validate fit-1 --horizon 1825" + where
              for where in ("", " --where older", " --where men")),
            "fit 'status ~ age + nodes' --family binomial --trees 3 --folds 3 "
            "--set stop.patience=1"])

    def test_heart(self):
        self.begin_heart(["cleveland", "hungarian", "switzerland", "va"], "accept")
        self.assertEqual(len(HEART_STUDY), 20)
        self.run_study(HEART_STUDY)
        self.assertIn("7 patients lack chol; comparing models with and without it",
                      " ".join(self.plans))
        # The approval does not cover a patient whom it has not shown.
        with open(self.folder / "va.csv", "a") as file:
            file.write("61,1,4,141,,0,1,113,1,3,2,,,2\n")
        self.ask(LOGIT + " + sex'")
        self.assertRegex(self.holds[0], "by 1 row")

    def test_leaving_out(self):
        self.begin_heart(["hungarian"], "leave-out")
        # One patient lacks trestbps, thalach and exang, and eight lack fbs.
        for terms in ("", " + trestbps", " + fbs"):
            self.assertIn("9 incomplete, 285 used", self.ask(f"{LOGIT}{terms}'"))
        table = self.folder / "hungarian.csv"
        table.write_text(table.read_text().replace("\n", ",1\n").replace("num,1", "num,new"))
        self.assertEqual(self.holds, [])
        self.assertIn("285", self.ask("describe --column age"))
        (hold,) = self.holds
        self.assertIn("has been rewritten", hold)

    def test_asking_each_time(self):
        self.begin_heart(["va"], "ask")
        for terms in ("", " + thalach + exang + oldpeak", " + thalach + exang"):
            self.ask(f"{LOGIT} + sex{terms}'")
        self.assertNotEqual(self.holds, [])
        self.holds.clear()
        self.ask(LOGIT + " + sex + thalach'")
        self.assertEqual(self.holds, [])

    def test_a_large_table_is_held_once_its_sums_are_declared(self):
        (self.folder / "big.csv").write_text("age,sbp\n97,150\n" + "".join(
            f"{30 + i % 57},{100 + i / 2000}\n" for i in range(100_001)))
        self.begin(["big"], 'outcomes: "sbp" covariates: ["old", "retired"] filter_only: "age" '
                   'derive { name: "old" expression: "age > 65" } '
                   'derive { name: "retired" expression: "age > 65 & age < 96" }', "ask")
        self.ask("fit sbp~old")
        self.assertEqual(self.holds, [])
        # The trainer that was held has the patient, and so must not answer.
        asking = self.start("parley fit sbp~retired --study plan", "waiting for approval")
        self.call("parley approve --dir big study --differences leave-out")
        self.assertEqual(asking.wait(120), 1)
        self.assertIn("changed which patients", self.log.read_text())
        self.assertEqual(self.call("parley approve --dir big --json"), "")
        self.call("parley approve --dir big study --differences ask")
        self.ask("fit sbp~retired")
        self.assertIn("1 patient differs between old and retired", self.plans[0])
        self.assertIn("could single out one person", self.holds[0])
        self.holds.clear()
        self.ask("fit sbp~retired")
        self.assertEqual(self.holds, [])

    def test_indirect_differences_are_held(self):
        # At north, one patient lacks c, two lack dbp and pp, and three differ between e and f.
        draw = random.Random(1)
        for site, share in (("north", 0.3), ("south", 0.8), ("west", 0.8)):
            lines = ["age,sbp,dbp,pp,c,e,f"]
            for i in range(120):
                odd = i if site == "north" else -1
                dbp, pp = draw.randint(60, 100), draw.randint(30, 70)
                c = "" if odd == 0 else int(draw.random() < share)
                lines.append(f"{draw.randint(30, 90)},{dbp + pp},"
                             + ("," if odd in (1, 2) else f"{dbp},{pp}")
                             + f",{c},{i % 2},{0 if odd in (3, 5, 7) else i % 2}")
            (self.folder / f"{site}.csv").write_text("\n".join(lines))
        self.begin(["north", "south", "west"], """outcomes: "age" secure_sum: true
            covariates: ["sbp", "dbp", "pp", "c", "e", "f"]
            filter { name: "c0" expression: "c == 0" }""", "ask", pins=True)
        for first, second in (
                ("fit age~e", "fit age~f"),
                ("describe --column sbp", "describe --column dbp --column pp"),
                ("describe --column age --table-by c", "describe --column age --where c0")):
            with self.subTest(second):
                self.holds.clear()
                self.ask(first)
                self.assertEqual(self.holds, [])
                self.ask(second)
                self.assertIn("sums over fewer than 10 rows", "".join(self.holds))

    def test_two_cut_offs_do_not_differ_by_one_outcome(self):
        (self.folder / "a.csv").write_text("x,y,z,trt\n" + "".join(
            f"{(i + 0.5) / 200},{int(i * i % 7 < 2)},{'' if i < 26 else i * i % 31},"
            f"{int(i == 3 or i > 120)}\n" for i in range(200)))
        self.begin(["a"], 'outcomes: "y" covariates: ["x", "z", "trt"]', "ask")
        found = [self.ask(f"validate y~x --threshold {cut}").split(f"net benefit {cut} ")[1][:40]
                 for cut in (0.51, 0.515)]
        self.assertEqual(*found)
        self.assertIn("1 patient is in a category of trt that is rare", self.plans[0])

    def test_the_first_fold_answers_for_all(self):
        self.begin_heart(["switzerland"], "ask")
        self.assertRegex(self.ask(LOGIT + "' --folds 5", code=1), r"in fold \d, the sums")
        self.ask("fit 'thalach ~ age' --folds 3")
        self.holds.clear()
        self.ask("fit 'thalach ~ age + oldpeak' --folds 3")
        self.assertEqual(len(self.holds), 1, self.holds)


if __name__ == "__main__":
    OneApprovalTest.bin = pathlib.Path(sys.argv.pop(1)).resolve()
    unittest.main()
