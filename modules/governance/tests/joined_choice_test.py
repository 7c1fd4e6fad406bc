#!/usr/bin/python3
"""`parley submit --target` and clustered fits at joined sites.

usage: joined_choice_test.py BIN_DIR
"""

import collections
import json
import pathlib
import random
import subprocess
import re
import struct
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))

from consortium import ConsortiumCase  # noqa: E402
from waiting import wait_until  # noqa: E402

ConsortiumCase.bin = pathlib.Path(sys.argv.pop(1)).resolve()
SITES = ("north", "south", "west")


class JoinedChoiceTest(ConsortiumCase):
    def begin(self, site_file="", pins=False):
        self.serve()
        self.call("parley join " + self.invite("alice --role analyst"))
        for site in SITES:
            self.call(f"parley join {self.invite(site)} --data csv:{site}.csv --no-start")
            with open(self.folder / site / "site.textproto", "a") as file:
                file.write(site_file)
        for site in SITES:
            if pins:
                digest = self.call(f"parley pin {site}").split("digest ")[1].split()[0]
                self.call(f"parley pin {site} --digest {digest}")
            self.site(f"parley join {site}")

    def write_tables(self, header, row):
        for site in SITES:
            draw = random.Random(site)
            (self.folder / f"{site}.csv").write_text(
                header + "\n" + "".join(row(draw, i) + "\n" for i in range(400)))

    def write_interaction(self):
        def row(draw, _):
            a, b = draw.uniform(-1, 1), draw.uniform(-1, 1)
            return f"{a:.3f},{b:.3f},{'yes' if (a * b > 0) ^ (draw.random() < 0.05) else 'no'}"

        self.write_tables("a,b,ill", row)

    def submit(self, words):
        """Returns the result, and each site's requests, which it approves."""
        requests = collections.defaultdict(list)

        def approve():
            for site in SITES:
                if any((self.folder / site).glob("**/*.pending")):
                    for line in self.call(f"parley approve --dir {site} --json").splitlines():
                        run = json.loads(line)["run"]
                        requests[site].append(self.call(f"parley approve --dir {site} {run} --yes"))

        with open(self.folder / "answer", "w+") as answer:
            process = subprocess.Popen(self.words(f"parley submit --json {words}"), env=self.env,
                                       cwd=self.folder, stdout=answer)
            self.addCleanup(process.kill)
            wait_until(lambda: approve() or process.poll() is not None, words, logs=self.folder)
            self.assertEqual(process.returncode, 0)
            answer.seek(0)
            return json.load(answer), requests

    def test_pinned_sites_decide_once_and_the_named_run_has_the_trees(self):
        self.write_interaction()
        self.begin("approval {}\n", pins=True)
        result, requests = self.submit("--target ill --name best")
        self.assertEqual((result["model"], result["run"]), ("trees", "best-1"))
        self.assertEqual([len(requests[site]) for site in SITES], [1, 1, 1])
        self.assertIn("boosted trees", " ".join(requests["north"][0].split()))
        scores = json.loads(self.call("parley evaluate hub/runs/best-1 north.csv --json"))
        self.assertGreater(scores["accuracy"], 0.9)
        # Another choice, on other rows, needs another decision.
        _, requests = self.submit("--target ill --where 'a > 0'")
        self.assertEqual([len(requests[site]) for site in SITES], [1, 1, 1])

    def test_unpinned_sites_get_the_linear_model_without_a_hold(self):
        self.write_interaction()
        self.begin()
        result, requests = self.submit("--target ill")
        self.assertEqual((result["model"], requests), ("linear", {}))
        self.assertIn("parley pin", result["text"])

    def test_the_sites_tell_codes_from_quantities(self):
        def row(draw, i):
            code = draw.randrange(9)
            days = code * 30 + draw.randrange(30)
            return f"{1000 * code + i},{code + draw.gauss(0, 1):.2f},{code},{days}"

        self.write_tables("patient_id,x,code,days", row)
        self.begin()
        self.assertEqual(len(self.submit("--target code")[0]["classes"]), 9)
        self.assertNotIn("patient_id", (self.folder / "hub/runs/code-1/run.textproto").read_text())
        self.assertEqual(self.submit("--target days")[0]["classes"], [])

    def write_rare_values(self, sizes, class_rows):
        """Each site has `class_rows` rows of the class "rare". The last one has an odd patient."""
        for site, size, rare in zip(SITES, sizes, class_rows):
            draw, lines = random.Random(site), ["age,dose,ward,kind"]
            for i in range(size):
                age = draw.gauss(60, 10)
                kind = "rare" if i < rare else "old" if age + draw.gauss(0, 5) > 60 else "young"
                ward = draw.choices(["general", "icu", "day"], [20, 10, 2])[0]
                lines.append(f"{age:.1f},{draw.uniform(1, 20):.1f},{ward},{kind}")
            # These have no outcome, which does not count against the site.
            lines += [f"{50 + i},{1 + i % 9},icu," for i in range(size // 10)]
            lines.append(f"41.5,3.5,only_at_{site},young")
            if site == SITES[-1]:
                lines.append("30.5,77777.7,leprosy,old")
            (self.folder / f"{site}.csv").write_text("\n".join(lines) + "\n")

    def test_unpinned_sites_with_rare_values_hold_none_of_the_runs(self):
        self.write_rare_values([400, 400, 400], [1, 0, 2])
        self.begin()
        result, requests = self.submit("--target kind")
        self.assertEqual((result["classes"], requests), (["old", "young"], {}))
        self.assertGreater(result["scores"]["linear model"]["accuracy"], 0.8)
        # The interval allows for the rows that were left out; it is otherwise almost symmetric.
        score, low, high = map(float, re.search(r"accuracy (\S+) % \((\S+) to (\S+)\)",
                                                result["text"]).groups())
        self.assertGreater(score - low, high - score + 3)
        self.assertIn("without up to 5.0 % of the rows", result["text"])

    def test_the_totals_of_pinned_sites_decide_on_rare_values(self):
        self.write_rare_values([150, 90, 24], [4, 3, 2])
        self.begin(pins=True)
        result, requests = self.submit("--target kind")
        self.assertEqual((result["classes"], requests), (["old", "rare", "young"], {}))
        self.assertEqual(result["provenance"]["flow"]["used"], 268)
        self.assertGreater(result["scores"]["linear model"]["accuracy"], 0.7)
        self.assertIn("replaced a few extreme", json.dumps(result["warnings"]))

        run = self.folder / "hub/runs/kind-linear-1"
        settings = (run / "run.textproto").read_text()
        self.assertNotIn("leprosy", settings)
        self.assertLess(max(map(float, re.findall(r"scale: (\S+)", settings))), 20)
        # Without the odd patient's own feature, the wards' weights add up to 0 for each class.
        data = (run / "model.safetensors").read_bytes()
        start = 8 + int.from_bytes(data[:8], "little")
        weights = struct.unpack_from("<18d", data, start)
        for day, general, icu, other in (weights[i + 2:i + 6] for i in (0, 6, 12)):
            self.assertEqual(other, 0)
            self.assertAlmostEqual(day + general + icu, 0, delta=0.01)

    def test_a_count_with_a_long_tail_is_a_quantity_at_pinned_sites(self):
        def row(draw, i):
            count = 5 + i // 3 if i < 60 else draw.randrange(5)
            return f"{count + draw.gauss(0, 1):.2f},{count}"

        self.write_tables("x,skips", row)
        self.begin(pins=True)
        self.assertEqual(self.submit("--target skips")[0]["classes"], [])

    def test_a_rare_event_is_no_quantity_although_its_counts_are_withheld(self):
        self.write_tables("x,y", lambda draw, i: f"{draw.gauss(2 * (i < 8), 1):.2f},{int(i < 8)}")
        self.begin()
        self.assertEqual(self.submit("--target y")[0]["classes"], ["0", "1"])

    def test_a_count_that_thins_out_is_a_quantity_from_the_start(self):
        def row(draw, _):
            count = int(draw.expovariate(0.25))
            return f"{count + draw.gauss(0, 1):.2f},{count}"

        self.write_tables("x,nodes", row)
        self.begin(pins=True)
        result, requests = self.submit("--target nodes")
        self.assertEqual((result["classes"], requests), ([], {}))

    def test_the_totals_of_pinned_sites_decide_on_rare_flags(self):
        def row(draw, i):
            x, flags = draw.gauss(0, 1), [int(i // 2 == k) for k in range(5)]
            lone = int(i == 50 and next(sites) == 0)
            y = x + 3 * sum(flags) + draw.gauss(0, 0.1)
            return ",".join(map(str, [round(x, 2), *flags, lone, round(y, 2)]))

        sites = iter(range(len(SITES)))
        self.write_tables("x,a,b,c,d,e,lone,y", row)
        self.begin(pins=True)
        result, _ = self.submit("--target y")
        self.assertLess(result["scores"]["linear model"]["rmse"], 0.2)
        self.assertNotIn("replaced a few", json.dumps(result["warnings"]))
        self.assertEqual([one["name"] for one in result["provenance"]["dropped_columns"]], ["lone"])

    def test_pinned_sites_do_not_train_a_class_of_two_persons(self):
        self.write_rare_values([150, 90, 24], [0, 1, 1])
        self.begin(pins=True)
        said = self.call("parley submit --target kind", code=1)
        self.assertIn("only one or two training rows at all sites", " ".join(said.split()))

    def test_no_held_out_class_has_fewer_than_three_persons(self):
        # Of six rows, a plain split would hold out one or two at most sites.
        self.write_rare_values([150, 90, 24], [6, 0, 0])
        self.begin(pins=True)
        for seed in range(3):
            self.submit(f"--target kind --name s{seed} --set seed={seed}")
            rounds = (self.folder / f"hub/runs/s{seed}-linear-1/metrics.jsonl").read_text()
            confusion = json.loads(rounds.splitlines()[-1])["held_out"]["confusion"]
            self.assertIn(sum(confusion[3:6]), (0, 3))

    def test_pinned_sites_need_enough_rows_in_all(self):
        self.write_rare_values([13, 13, 13], [0, 0, 0])
        self.begin(pins=True)
        said = self.call("parley submit --target kind", code=1)
        self.assertIn("fewer than 50 training rows", " ".join(said.split()))

    def test_a_site_with_few_values_of_a_column_keeps_them_out(self):
        for site in SITES:
            draw = random.Random(site)
            rows = [(f"{draw.gauss(50, 5):.1f}", draw.gauss(0, 1)) for _ in range(100)]
            if site == SITES[-1]:
                rows = [("987654.3" if i == 0 else x if i < 5 else "", z)
                        for i, (x, z) in enumerate(rows)]
            (self.folder / f"{site}.csv").write_text("income,z,y\n" + "".join(
                f"{x},{z:.2f},{z + draw.gauss(0, 1):.2f}\n" for x, z in rows))
        self.begin(pins=True)
        result, _ = self.submit("--target y")
        self.assertIn("site west: replaced a few", json.dumps(result["warnings"]))
        self.assertLess(result["scores"]["linear model"]["rmse"], 1.3)

    def assert_noise_is_not_learned(self, header, row, site_file=""):
        """Each of 100 persons has four rows in a random order, and a random outcome."""
        for site in SITES:
            draw = random.Random(site)
            persons = [(i, f"{draw.gauss(60, 9):.1f},{draw.gauss(9, 2):.2f},{draw.choice('AB')}")
                       for i in range(100)] * 4
            draw.shuffle(persons)
            (self.folder / f"{site}.csv").write_text(
                header + "\n" + "".join(row(draw, *person) + "\n" for person in persons))
        self.begin(site_file, pins=True)
        result, _ = self.submit("--target y")
        self.assertEqual(result["model"], "linear")
        self.assertNotIn("95 % intervals", result["text"])
        return result["scores"]

    def test_copies_of_a_row_are_held_out_together(self):
        scores = self.assert_noise_is_not_learned("age,dose,y", lambda draw, i, values: values)
        self.assertLess(scores["boosted trees"]["accuracy"], 0.7)

    def test_the_rows_of_a_sites_unit_are_held_out_together(self):
        scores = self.assert_noise_is_not_learned(
            "fall,pulse,age,dose,y", lambda draw, i, values: f"{i},{draw.randrange(99)},{values}",
            'unit_column: "fall"\n')
        self.assertEqual(scores["linear model"]["rows"] % 4, 0)

    def test_repeated_visits_are_clustered_by_default(self):
        def row(draw, i):
            level = random.Random(i // 10).gauss(130, 15)
            return f"{i // 10},{'FM'[i // 10 % 2]},{level + draw.gauss(0, 3):.1f}"

        def errors(flags):
            lines = self.call(f"parley fit 'sbp ~ sex' --json {flags}").splitlines()
            fit = json.loads(next(line for line in lines if line.startswith("{")))
            return [term["standard_error"] for term in fit["terms"]]

        self.write_tables("patient_id,sex,sbp", row)
        self.begin('unit_column: "patient_id"\n')
        clustered = errors("--cluster patient_id")
        self.assertEqual(errors(""), clustered)
        self.assertNotIn(None, clustered)


if __name__ == "__main__":
    unittest.main()
