#!/usr/bin/python3
"""Table 1 and survival curves: `describe` in a run file, and parley describe.

usage: describe_test.py BIN_DIR
"""

import csv
import io
import json
import pathlib
import signal
import subprocess
import sys
import unittest

import numpy as np
import pandas as pd

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402
from processes import Server  # noqa: E402
from waiting import wait_for_text, wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 60  # seconds
SITES = ["east", "north", "south"]
FILES = [f"{site}.csv" for site in SITES]
CURVES = 'survival { time: "days" times: [100, 200, 400] by: "arm" }'
CURVE_FLAGS = ["--time", "days", "--times", "100,200,400", "--by", "arm"]
WEIGHTS = ["--derive", "w=60 / age", "--weights", "w"]
ONLY = f"describe {{ {CURVES} }} cohort {{ min: 3 }}"
TRAIN = "model { logistic {} } local { gd {} step_size { initial: 1e-4 } } stop { rounds: 2 }"
SECURE = " privacy { secure_sum {} }"
# statsmodels 0.15.0's survdiff(days, died, arm, strata=site).
LOG_RANK = [30.4018599551, 2.50218831099e-07]


def patients():
    """RandomState's stream is frozen, so the recorded values stay valid."""
    rng = np.random.RandomState(1)
    rows = 1200
    table = pd.DataFrame({
        "site": rng.choice(SITES, rows, p=[0.5, 0.3, 0.2]), "arm": rng.choice(list("abc"), rows),
        "age": rng.randint(30, 90, rows), "marker": rng.lognormal(0, 1, rows).round(3) - 1,
        "score": rng.binomial(9, 0.45, rows), "stamp": 1e9 + rng.rand(rows).round(4),
        "died": rng.binomial(1, 0.6, rows)})
    scale = table.arm.map({"a": 300, "b": 250, "c": 380}) * np.where(table.site == "east", 1, 1.5)
    table["days"] = rng.exponential(scale).round()
    table.loc[rng.rand(rows) < 0.1, "marker"] = np.nan
    return table


def cells(description, name):
    """Returns a variable's cells by the names of the strata."""
    variable, = [v for v in description["variables"] if v["name"] == name]
    return {s["name"]: cell for s, cell in zip(description["strata"], variable["cells"])}


def counts(cell):
    return {level["name"]: level["count"] for level in cell["levels"] if level["count"]}


def omitted(description):
    return [site["name"] for site in description["provenance"]["omitted_sites"]]


class DescribeTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        self.table = patients()
        self.write_sites()

    def write_sites(self):
        for site, rows in self.table.groupby("site"):
            rows.drop(columns="site").to_csv(self.folder / f"{site}.csv", index=False)

    def write(self, name, text):
        (self.folder / name).write_text(text)
        return str(self.folder / name)

    def parley(self, *words, code=0):
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, capture_output=True,
                              text=True, timeout=PATIENCE, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stderr if code else done.stdout

    def describe(self, *words):
        return json.loads(self.parley("describe", *words, "--json"))

    def local(self, *flags, files=FILES):
        return self.describe(*files, "--target", "died", *flags)

    def serve(self, text, *flags):
        return self.enterContext(Server(BIN, text and self.write("x.textproto", text),
                                        self.folder / "run", "--log", self.folder / "server.log",
                                        *flags))

    def client(self, server, name, *flags, data=None):
        process = subprocess.Popen(
            [BIN / "parley-client", "--server", server.address, "--name", name, "--log",
             f"{name}.log", "--data", data or f"csv:{name}.csv,target=died", *flags],
            cwd=self.folder)
        self.addCleanup(lambda: (process.kill(), process.wait()))
        return process

    def finish(self, server, sites=SITES):
        clients = [self.client(server, site) for site in sites]
        self.assertEqual([client.wait(PATIENCE) for client in clients], [0] * len(sites))
        self.assertEqual(server.wait(), 0)
        return self.describe("run")

    def await_log(self, name, text):
        wait_for_text(self.folder / f"{name}.log", text)

    def assert_as_pandas(self, description, exact=()):
        groups = {"Overall": self.table, **dict(list(self.table.groupby("site"))),
                  **{str(died): rows for died, rows in self.table.groupby("died")}}
        for stratum in description["strata"]:
            rows = groups[stratum["name"]]
            self.assertEqual(stratum["rows"], len(rows))
            self.assertEqual(counts(cells(description, "arm")[stratum["name"]]),
                             rows.arm.value_counts().to_dict())
            for name in ("age", "marker", "score", "stamp"):
                cell, values = cells(description, name)[stratum["name"]], rows[name]
                self.assertEqual((cell["missing"], cell["withheld"]), (values.isna().sum(), 0))
                self.assertAlmostEqual(cell["mean"] / values.mean(), 1, 12)
                self.assertAlmostEqual(cell["sd"] / values.std(), 1, 9)
                for key, share in (("q1", 0.25), ("median", 0.5), ("q3", 0.75)):
                    found, pooled = cell[key], values.quantile(share)
                    low, high = (found["low"], found["high"]) if found else cell["bounds"][key]
                    if found:
                        self.assertLess(abs(found["value"] - pooled), values.std() / 19.9)
                    self.assertLessEqual(high - low, max(2, values.std() / 2))
                    self.assertTrue(low - 1e-6 <= pooled <= high + 1e-6, cell)
                    self.assertTrue(low == high or name not in exact, cell)

    def assert_survival(self, description):
        survival = description["survival"]
        self.assertEqual([curve["group"] for curve in survival["curves"]], list("abc"))
        rows = self.table[self.table.arm == "b"].sort_values(["days", "died"], ascending=[1, 0])
        factors = 1 - rows.died / np.arange(len(rows), 0, -1)
        for step in survival["curves"][1]["steps"]:
            self.assertAlmostEqual(step["survival"], factors[rows.days <= step["time"]].prod())
        test = survival["log_rank"]
        np.testing.assert_allclose([test["chi_squared"], test["p_value"]], LOG_RANK, 1e-9)
        self.assertEqual(test["degrees_of_freedom"], 2)
        self.assertNotIn("days", [variable["name"] for variable in description["variables"]])

    def test_files_agree_with_pandas(self):
        description = self.local(*CURVE_FLAGS)
        self.assertEqual([s["name"] for s in description["strata"]], ["Overall", "0", "1", *SITES])
        self.assert_as_pandas(description)
        self.assert_survival(description)
        self.assert_as_pandas(self.local("--min-rows", "1"), exact=("age", "score"))
        self.assertIn(f"{self.table.age.mean():.2f} ({self.table.age.std():.2f})",
                      self.parley("describe", *FILES, "--target", "died"))

    def test_dir_keeps_a_report_of_the_same_description(self):
        for folder, flags in (("plain", CURVE_FLAGS), ("secure", [*CURVE_FLAGS, "--secure-sum"])):
            kept, printed = self.local(*flags, "--dir", folder), self.local(*flags)
            for part in ("strata", "variables", "survival"):
                self.assertEqual(kept[part], printed[part])
            self.assertEqual(self.describe(folder), kept)
            self.assertTrue((self.folder / folder / "report.html").exists())
        self.assertIn("not empty", self.parley("describe", *FILES, "--dir", "plain", code=1))
        self.assertIn("needs files", self.parley("describe", "localhost:1", "--dir", "x", code=2))

    def test_small_cells_are_withheld_and_marked(self):
        self.write("a.csv", "kind,died\n" + "seldom,0\n" * 3 + "some,0\n" * 20 + "most,0\n" * 40)
        self.write("b.csv", "kind,died\n" + "some,0\n" * 15 + "most,0\n" * 10)
        self.write("c.csv", "kind,died\n" + "secret,0\n" * 9)
        description = self.local(files=["a.csv", "b.csv", "c.csv"])
        kind = cells(description, "kind")
        self.assertEqual((counts(kind["a"]), kind["a"]["withheld"]), ({"most": 40}, 23))
        self.assertEqual([(v["name"], v["count"], v["exact"]) for v in kind["Overall"]["levels"]],
                         [("most", 50, True), ("some", 15, False)])
        self.assertIn("≥15 (17.0 to 43.2%)", [line[2] for line in description["table"]])
        self.assertEqual(omitted(description), ["c"])
        self.assertIn("1 site is left out", " ".join(description["notes"]))
        self.assertNotRegex(json.dumps(description), "seldom|secret")

    def test_sites_that_are_all_too_small_give_no_count(self):
        self.assertIn("Rows: not counted", self.parley("describe", *FILES, "--where", "days == 7"))
        self.assertIn("fewer rows", self.parley("describe", *FILES, "--where", "days == 7",
                                                "--secure-sum", code=1))

    def test_small_class_cannot_be_subtracted(self):
        self.write("a.csv", "x,died\n" + "".join(f"{i},{int(i < 2)}\n" for i in range(50)))
        self.write("b.csv", "x,died\n" + "".join(f"{i},{i % 2}\n" for i in range(50)))
        description = self.local(files=["a.csv", "b.csv"])
        self.assertEqual([s["rows"] for s in description["strata"]], [100, 25, 25, 50, 50])
        self.assertEqual([cell["mean"] for cell in cells(description, "x").values()],
                         [24.5, None, None, 24.5, 24.5])
        self.assertIn("missing or withheld: 50", " ".join(description["notes"]))

    def test_mean_of_few_held_out_rows_cannot_be_subtracted(self):
        server = self.serve(f"describe {{}} cohort {{ min: 3 }} {TRAIN} "
                            "data { prepare { auto {} } held_out: 0.03 }")
        age = cells(self.finish(server), "age")
        self.assertEqual((age["south"]["mean"], age["Overall"]["withheld"]),
                         (None, (self.table.site == "south").sum()))
        self.assertIsNone(age["Overall"]["mean"])
        self.assertAlmostEqual(age["east"]["mean"],
                               self.table.age[self.table.site == "east"].mean())

    def test_follow_up_ends_below_min_rows(self):
        self.write("a.csv", "days,died\n" + "".join(f"{i},1\n" for i in range(1, 21)))
        steps = self.local("--time", "days", "--times", "10,11,12",
                           files=["a.csv"])["survival"]["curves"][0]["steps"]
        keys = ("at_risk", "at_risk_at_time", "events")
        self.assertEqual([tuple(step[key] for key in keys) for step in steps],
                         [(20, 11, 10), (10, 10, 1), (None, None, None)])
        self.assertAlmostEqual(steps[1]["survival"], 0.45)
        self.assertIsNone(steps[2]["survival"])

    def test_labels_and_values_appear_as_written(self):
        self.write("a.csv", "age,sign,seen,visit,marker\n" + "".join(
            f"{i},{'+-'[i % 2]},2020-01-{i % 25 + 1:02},2021-0{i % 2 + 1}-01,{i or '<0.4'}\n"
            for i in range(100)))
        words = ["describe", "csv:a.csv,confirm=marker",
                 "--derive", "band=cut(age, c(-1, 19, 59, 100))",
                 "--derive", "size=factor(ifelse(age < 50, 'small', 'big'), c('small', 'big'))",
                 "--by", "size"]
        lines = list(csv.reader(io.StringIO(self.parley(*words, "--csv"))))
        self.assertEqual(lines[0][2:], ["Overall", "size = small", "size = big", "a", "p", "SMD"])
        for name, labels in (("sign", ["'+", "'-"]), ("visit", ["2021-01-01", "2021-02-01"]),
                             ("band", ["(-1,19]", "(19,59]", "(59,100]"]),
                             ("marker", ["mean (SD)", "median [Q1, Q3]", "(bounds of *)",
                                         "(not a number)"])):
            self.assertEqual([line[1] for line in lines if line[0] == name], labels)
        self.assertIn(["seen", "mean (SD)", "2020-01-13 (7.25 days)"], [x[:3] for x in lines])
        text = self.parley(*words)
        for fact in ("By size", "Outcome: not named", "column marker has text instead of a number"):
            self.assertIn(fact, text)

    def test_different_outcomes_are_refused(self):
        text = self.parley("describe", "csv:east.csv,target=died", "csv:north.csv,target=arm",
                           code=1)
        self.assertRegex(text, "different outcomes.*arm at north; died at east")

    def test_training_describes_the_complete_rows(self):
        server = self.serve(f"describe {{ by: 'arm' }} cohort {{ min: 1 }} {TRAIN} "
                            "data { columns: ['age', 'marker'] where: 'age >= 40' }")
        self.client(server, "east", data="csv:east.csv,target=died,skip_missing=yes")
        description = self.finish(server, [])
        rows = self.table[self.table.site == "east"]
        kept = rows[rows.age >= 40]
        self.assertIn(f"Rows: {len(rows)} offered, {len(rows) - len(kept)} filtered out, "
                      f"{kept.marker.isna().sum()} incomplete, {kept.marker.count()} used",
                      description["provenance"]["text"])
        self.assertEqual([s["name"] for s in description["strata"]], ["Overall", *"abc", "east"])

    def test_text_stays_text(self):
        evil = "=1+1\x1b[2J</script>"
        self.table["@name"] = evil
        self.write_sites()
        self.assertIn(evil, counts(cells(self.finish(self.serve(ONLY)), "@name")["Overall"]))
        self.assertNotIn("\x1b", self.parley("describe", "run"))
        lines = list(csv.reader(io.StringIO(self.parley("describe", "run", "--csv"))))
        self.assertEqual([lines[-1][0], lines[-1][1][:5]], ["'@name", "'=1+1"])
        self.assertNotIn("[2J</script>", (self.folder / "run/report.html").read_text())

    def test_run_without_a_model_finishes_and_stays_finished(self):
        description = self.finish(self.serve(ONLY))
        self.assertEqual(description, self.local(*CURVE_FLAGS))
        self.assertEqual(json.loads((self.folder / "run/status.json").read_text())["state"],
                         "finished")
        self.assertEqual(self.serve(None, "--resume").wait(), 0)
        self.assertEqual(self.describe("run"), description)

    def test_secure_sum_describes_and_trains(self):
        server = self.serve(f"{ONLY} {TRAIN} data {{ prepare {{ auto {{}} }} }} {SECURE}")
        description = self.finish(server)
        self.assertEqual([s["name"] for s in description["strata"]], ["Overall", "0", "1"])
        self.assert_as_pandas(description)
        self.assert_survival(description)
        self.assertEqual(len(server.rounds()), 2)

    def test_description_does_not_change_training(self):
        self.table.to_csv(self.folder / "all.csv", index=False)
        self.write("x.textproto", TRAIN + """
            data { train { csv { path: "all.csv" target: "died" } }
            partition { by_column { column: "site" } } prepare { auto {} } held_out: 0.2 }""")
        self.assertEqual(
            self.parley("simulate", "x.textproto", "--set", "describe={}", "--dir", "run"),
            self.parley("simulate", "x.textproto"))
        described, local = self.describe("run"), self.local()
        self.assertEqual(described["sites"], ["part 0", "part 1", "part 2"])
        self.assertEqual(described["variables"], local["variables"])

    def test_partitions_without_a_model(self):
        self.table.to_csv(self.folder / "all.csv", index=False)
        self.write("x.textproto", """describe {} data { train { csv { path: "all.csv"
            target: "died" } } partition { by_column { column: "site" } } }""")
        self.parley("run", "x.textproto", "--dir", "run")
        self.assertEqual(self.describe("run")["variables"], self.local()["variables"])
        self.assertEqual(json.loads(self.parley("simulate", "x.textproto", "--json")),
                         self.describe("run"))

    def test_site_limits_and_refusals(self):
        server = self.serve(f"describe {{ {CURVES} }} cohort {{ min: 2 }} {TRAIN} "
                            "data { columns: ['age', 'score'] }")
        self.write("other.svm", "1 1:1\n")
        self.write("mlp.site", 'models: "mlp"')
        self.write("strict.site", "min_rows: 1000")
        self.assertNotEqual(self.client(server, "svm", data="libsvm:other.svm").wait(PATIENCE), 0)
        self.assertNotEqual(self.client(server, "picky", "--site-file", "mlp.site",
                                        data="csv:east.csv,target=died").wait(PATIENCE), 0)
        self.assertIn("requires CSV data", (self.folder / "svm.log").read_text())
        self.assertIn("not allowed", (self.folder / "picky.log").read_text())
        self.assertNotEqual(
            self.client(server, "east", "--site-file", "strict.site").wait(PATIENCE), 0)
        description = self.finish(server, SITES[1:])
        self.assertEqual(description["strata"][0]["rows"], (self.table.site != "east").sum())
        self.assertEqual([v["name"] for v in description["variables"]],
                         ["died", "age", "score", "arm"])
        self.assertEqual(omitted(description), ["east", "picky", "svm"])
        self.assertEqual(len(server.rounds()), 2)

    def test_lost_site_is_named_and_a_killed_coordinator_resumes(self):
        server = self.serve("describe {} cohort { min: 3 quorum: 0.6 } limits { lease_seconds: 1 }")
        self.await_log("server", "waiting for 3 more clients")
        server.process.send_signal(signal.SIGKILL)
        server.wait()
        server = self.serve(None, "--resume")
        lost = self.client(server, "east")
        self.await_log("server", "east joined")
        lost.kill()
        description = self.finish(server, SITES[1:])
        self.assertEqual(description["sites"], SITES[1:])
        self.assertEqual(omitted(description), ["east"])
        self.assertEqual(description["variables"], self.local(files=FILES[1:])["variables"])

    def test_one_command_asks_the_sites_of_a_queue(self):
        server = self.serve(None)
        self.write("mlp.site", 'models: "mlp"')  # It limits training, not descriptions.
        for site in SITES:
            self.client(server, site, "--site-file", "mlp.site")
        description = self.describe(server.address, "--min-sites", "3", *CURVE_FLAGS)
        self.assertEqual(description, self.local(*CURVE_FLAGS))
        self.assertEqual(self.describe(server.address, "--run", "describe-1"), description)
        self.assertEqual(self.describe("run", "--secure-sum"), self.local("--secure-sum"))
        self.assertIn("agee", self.parley("describe", "run", "--categorical", "agee", code=1))
        self.assertIn("min_rows", self.parley("describe", "run", "--min-rows", "0", code=2))

    def test_a_queue_asks_all_sites_that_offer_the_data_set(self):
        server = self.serve(None)
        limits = {"north": "min_rows: 12", "south": "approval {}", "picky": "secure_sum {}"}
        for name in (*SITES, "picky"):
            path = "east" if name == "picky" else name
            self.write(f"{name}.site", f"""{limits.get(name, "")} dataset {{ name: "cohort"
                data: "csv:{path}.csv" columns: ["arm", "age", "died", "days"] }}""")
            self.client(server, name, "--site-file", f"{name}.site", "--state", name)
        wait_until(lambda: self.parley("sites", server.address).count("idle") == 4)
        asked = subprocess.Popen(
            [BIN / "parley", "describe", server.address, "--dataset", "cohort", "--json",
             "--where", "age >= 40", "--derive", "early=died == 1 & days < 300", "--target",
             "early", "--time", "days"],
            stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        self.addCleanup(lambda: (asked.kill(), asked.wait()))
        wait_until(lambda: "waiting for approval (south); describing the data;"
                   in self.parley("ls", server.address, "--json"))
        self.assertIn("three significant", " ".join(
            self.parley("approve", "--dir", "south", "describe-1", "--yes").split()))
        description = json.loads(asked.communicate(timeout=PATIENCE)[0])
        self.assertEqual((description["sites"], omitted(description)), (SITES, ["picky"]))
        self.assertEqual([v["name"] for v in description["variables"]],
                         ["early", "arm", "age", "died"])
        self.assertEqual(description["provenance"]["dataset"], "cohort")
        self.assertEqual(description["strata"][0]["rows"], (self.table.age >= 40).sum())
        self.assertIn(description["survival"]["cut_short"], range(1, 12))

    def test_weights_and_correlations_on_a_queue_and_in_partitions(self):
        server = self.serve(None)
        for site in SITES:
            self.client(server, site)
        for flags, head in (([*WEIGHTS, *CURVE_FLAGS], "SMD after"), (["--correlations"], "95%")):
            for way in ([], ["--secure-sum"]):
                self.assertEqual(self.describe(server.address, "--min-sites", "3", *flags, *way),
                                 self.local(*flags, *way))
            for form in ([], ["--csv"]):
                self.assertIn(head, self.parley("describe", *FILES, "--target=died", *flags, *form))
        self.table.to_csv(self.folder / "all.csv", index=False)
        self.write("x.textproto", """describe { weights: "age" } data { train { csv {
            path: "all.csv" target: "died" } } partition { by_column { column: "site" } } }""")
        self.assertEqual(json.loads(self.parley("simulate", "x.textproto", "--json"))["weighted"],
                         self.local("--weights", "age")["weighted"])

    def test_weights_do_not_single_out_rows(self):
        self.write("a.csv", "kind,x,gap,fair,heavy,odd,zero\n" + "".join(
            f"{'abbccc'[i % 6]},{i},{i or ''},{1 + i % 7 / 9},"
            f"{9 if i in (0, 6) else 1 + i % 7 / 99},"
            f"{1 + (i == 0) / 1000},{int(i > 2)}\n" for i in range(90)))
        for name in "bc":
            self.write(f"{name}.csv", "kind,fair,heavy,odd,zero\n" + "c,1,1,1,1\n" * 20
                       + "\n" * (name == "c"))  # A copy of a file would be left out.

        def shown(weights, *flags):
            found = self.describe("a.csv", "b.csv", "c.csv", "--weights", weights, *flags)
            return [line[2] != "-" for line in found["weighted"]["table"][4:9]]

        self.assertEqual(shown("fair"), [True] * 4 + [False])
        self.assertEqual(shown("fair", "--secure-sum"), [True] * 5)
        for way in ([], ["--secure-sum"]):
            self.assertEqual(shown("odd", *way), [False] * 5)
            self.assertEqual(shown("heavy", *way)[:3], [False, False, True])
            self.assertEqual(shown("zero", *way), [False] * 5)

    def test_weighted_sums_cannot_be_subtracted(self):
        self.table = self.table.assign(w=self.table.stamp - 1e9 + 1, code=1 + self.table.age % 2,
                                       old=self.table.age > 60, twin=self.table.age > 60)
        self.table.loc[0, ["arm", "days", "twin"]] = None, np.nan, not self.table.old[0]
        self.write_sites()
        for way in ([], ["--secure-sum"]):
            for weights in ("w", "code"):
                groups = self.local("--weights", weights, "--by", "arm", *way)["weighted"]["strata"]
                self.assertIn(None, [group["sum_of_weights"] for group in groups])
            found = self.local("--weights", "w", "--time", "days", *way)
            self.assertEqual(found["survival"]["curves"][0]["points"], [])
            self.assertEqual({line[0] for line in found["weighted"]["table"] if "-" in line[2:4]},
                             {"arm", "twin"})

    def test_weighted_curves_have_only_the_weights_of_blocks(self):
        self.write("a.csv", "days,died,w\n" + "".join(
            f"{1000.5 + 2 * i},{int(i < 197)},{100 + i * i % 41 + 3 * i}\n" for i in range(200)))

        def cuts(min_rows, first=0):
            """Returns the rows at which the height of the steps changes."""
            found = self.local("--weights=w", "--time=days", f"--min-rows={min_rows}", "--times",
                               ",".join(str(1001 + 2 * i) for i in range(first, 165)),
                               files=["a.csv"])["survival"]["curves"][0]["steps"]
            changes = np.diff([step["survival"] for step in found], 2)
            if min_rows > 1:  # The weights of the blocks are rounded.
                heights = np.diff([step["survival"] for step in found])
                powers = 16 * np.log2(heights / heights[0])
                np.testing.assert_allclose(powers, powers.round(), atol=1e-4)
            return list(first + np.flatnonzero(abs(changes) > 1e-9))

        self.assertGreater(len(cuts(1)), 150)
        usual = cuts(10)
        self.assertGreaterEqual(min(np.diff(usual)), 10)
        self.assertEqual(cuts(10, first=3), usual)
        self.assertLess(set(cuts(30)), set(usual))

    def test_pairs_do_not_single_out_rows(self):
        for name in "abc":
            self.write(f"{name}.csv", "x,odd,near,gap,capped\n" + "".join(
                f"{i},{i % 2},{'yes' if i % 2 or i in (20, 40) else 'no'},"
                f"{i % 11 if i > 2 else ''},{min(i, 58)}\n" for i in range(60))
                + "\n" * "abc".index(name))  # A copy of a file would be left out.

        def pairs(withheld, *flags):
            found = self.describe("a.csv", "b.csv", "c.csv", "--correlations", *flags)
            return [(pair["x"], pair["y"]) for pair in found["correlations"]["pairs"]
                    if (pair["r"] is None) == withheld]

        self.assertEqual(pairs(False), [("x", "odd"), ("x", "near")])
        self.assertEqual(pairs(True, "--secure-sum"), [("odd", "near")])
        # Beside a table by these columns, r would give the sum of x over three rows.
        for groups in ("ifelse(x > 0, odd, NA)", "ifelse(x > 0, x %% 3, 3)"):
            self.assertIn(("x", "g"), pairs(True, "--secure-sum", "--derive", f"g={groups}"))

    def test_the_gate_checks_weights_by_person(self):
        self.write("a.csv", "id,x,fair,odd,days,died\n" + "".join(
            f"{i // 3},{i % 13},{1 + i % 7},{1 + (i < 3)},{i},1\n" for i in range(150)))
        self.write("a.site", "min_rows: 10 disclosure {} unit_column: 'id'")
        server = self.serve(None)
        self.client(server, "a", "--site-file", "a.site")
        words = [server.address, "--min-sites", "1", "--column", "x", "--weights"]
        for weights, total in (("fair", 594), ("odd", None)):
            found = self.describe(*words, weights)["weighted"]
            self.assertEqual(found["strata"][0]["sum_of_weights"], total)
        self.assertIn("weights of single persons",
                      self.parley("describe", *words, "fair", "--time", "days", code=1))

    def test_invalid_weights_are_refused(self):
        words = ["describe", "east.csv", "--weights", "w", "--derive"]
        for column, fact in (("w=-age", "from 0 to"), ("w=1 / died", "Inf"), ("w=arm", "number")):
            self.assertIn(fact, self.parley(*words, column, code=1))
        self.assertRegex(self.parley(*words, "w=marker + 1"), r"\b[1-9]\d* incomplete")
        self.assertIn("not weighted", self.parley(*words, "w=age", "--correlations", code=2))

    def test_what_cannot_work_is_refused(self):
        for text, fact in ((f"{ONLY} {TRAIN} privacy {{ dp {{ epsilon: 1 }} }}", "privacy.dp"),
                           (f"{ONLY} stop {{ rounds: 1 }}", "needs a model"),
                           (ONLY.replace("200", "50"), "times[1]"),
                           (ONLY.replace("survival", "by: 'days' survival"), "describe.by"),
                           ("describe {} data { train { mixture {} } }", "requires CSV"),
                           (f"describe {{ min_rows: 11 }} {TRAIN} cohort {{ min: 1 }} "
                            "data { prepare { auto {} } }", "the survey would reveal")):
            self.assertIn(fact, self.parley("explain", self.write("x.textproto", text), code=2))
        for flags, fact in ((["--target", "age"], "1 (an event)"),
                            (["--target", "died", "--by", "age"], "more than 10"),
                            (["--target", "died", "--table-by", "age"], "more than 10"),
                            (["--target", "died", "--table-by", "arms"], "arms"),
                            (["./east.csv"], "named twice"),
                            ([], "need an outcome")):
            words = ["describe", "east.csv", *CURVE_FLAGS[:4], *flags]
            self.assertIn(fact, self.parley(*words, code=1))


if __name__ == "__main__":
    unittest.main()
