"""Sites that have a certificate, and have changed no setting."""

import json
import os
import pathlib
import random
import re
import shutil
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from site_case import SiteCase  # noqa: E402
from waiting import wait_until  # noqa: E402

SiteCase.bin = pathlib.Path(sys.argv.pop(1)).resolve()
SITES = ("north", "south", "west")
WARDS = "cd4 ~ factor(ward, levels = c('A', 'B', 'burns')) - 1"
NEWTON = "model { linear_regression {} } local { newton {} } cohort { min: 3 } "
BY_WARD = NEWTON + 'data { columns: "ward" prepare { auto {} } }'


class DefaultSitesTest(SiteCase):
    def setUp(self):
        super().setUp()
        self.parley("certs", "init")
        self.parley("certs", "add", "localhost", "--role", "coordinator")
        self.parley("certs", "add", "ann", "--role", "analyst")
        self.parley("certs", "add", *SITES)
        self.serve(*self.tls("localhost"))
        self.address = self.address.replace("127.0.0.1", "localhost")
        self.credentials = self.tls("ann")
        for site in SITES:
            self.table(site)

    def tls(self, name):
        files = self.folder / "certs"
        return (f"--tls-ca={files}/ca.pem", f"--tls-cert={files}/{name}.pem",
                f"--tls-key={files}/{name}.key")

    def table(self, site, rows=200, burns=0, visits=1, day="2030-01-01"):
        draw = random.Random(site)
        lines = [f"{i // visits},{draw.randrange(20, 90)},{'burns' if i < burns else 'AB'[i % 2]},"
                 f"{draw.gauss(800, 200):.1f},{day}\n" for i in range(rows)]
        self.write(f"{site}.csv", "patient_id,age,ward,cd4,exported\n" + "".join(lines))

    def connect(self, *flags, sites=SITES):
        clients = [
            self.client(site, *self.tls(site), *flags, "--data",
                        f"csv:{site}.csv,target=cd4,ignore=exported", own_data=False)
            for site in sites]
        wait_until(lambda: self.ask("sites").count(" idle ") == len(sites), logs=self.folder)
        return clients

    def ask(self, *words, code=0):
        return self.parley(*words, self.address, *self.credentials, code=code)

    def warnings(self, run):
        status = json.loads((self.folder / f"runs/{run}/status.json").read_text())
        return [warning["code"] for warning in status["warnings"]]

    def assert_held(self, site, *words):
        asker = self.start(self.bin / "parley", *words, self.address, *self.credentials)
        (request,) = wait_until(lambda: self.objects("approve", site), logs=self.folder)
        self.assertIsNone(asker.poll())
        self.parley("approve", "--dir", site, request["run"], "--yes")
        self.assertEqual(asker.wait(100), 0)

    def assert_held_by_all(self, *words):
        asker = self.start(self.bin / "parley", *words, self.address, *self.credentials)
        for site in SITES:
            (request,) = wait_until(lambda s=site: self.objects("approve", s), logs=self.folder)
            self.assertIsNone(asker.poll())
            self.parley("approve", "--dir", site, request["run"], "--yes")
        self.assertEqual(asker.wait(100), 0)

    def test_no_estimate_describes_two_persons_whatever_a_site_file_omits(self):
        self.write("own", "max_megabits_per_second: 200")
        self.table("west", burns=2)
        self.connect("--site-file", "own")
        self.assertIn("max_leverage", self.ask("fit", WARDS, "--robust", code=1))

    def test_a_site_file_can_turn_the_rules_off(self):
        self.table("west", burns=1)
        self.write("own", "disclosure { off: true }")
        self.connect("--site-file", "own")
        self.assertIn("burns", self.ask("fit", WARDS))

    def test_a_run_without_one_patient_is_held(self):
        self.connect(sites=["north"])
        self.ask("fit", "cd4 ~ 1")
        self.assert_held("north", "fit", "cd4 ~ 1", "--where", "patient_id != 5")

    def test_an_export_that_changes_every_row_takes_one_decision(self):
        self.connect(sites=["north"])
        self.ask("fit", "cd4 ~ age")
        self.table("north", rows=215, day="2030-02-01")
        self.assert_held("north", "fit", "cd4 ~ age")
        self.ask("fit", "cd4 ~ age", "--where", "age > 50")
        self.table("north", rows=215, day="2030-03-01")  # One value may have been corrected.
        self.assert_held("north", "fit", "cd4 ~ age")

    def test_several_rows_for_each_person_need_a_unit_column(self):
        self.table("north", visits=10)
        self.assertIn('add unit_column: "patient_id"', self.parley(
            "--check", "--server", self.address, *self.tls("north"), "--data", "csv:north.csv",
            code=1, program="parley-client"))  # It also lacks a name.
        self.connect(sites=["north"])
        self.assertIn("unit_column", self.ask("fit", "cd4 ~ age", code=1))
        self.assertIn("column patient_id recur", (self.folder / "north.log").read_text())

    def test_rare_rows_are_left_out_in_a_group_of_ten(self):
        self.table("north", burns=30)
        self.table("west", burns=2)
        self.connect()
        run = self.submit("r", NEWTON + 'data { columns: ["age", "ward"] prepare { auto {} } }')
        self.finish(run)
        fit = json.loads(self.parley("summary", f"runs/{run}", "--json"))
        self.assertEqual((fit["rows"], fit["provenance"]["flow"]["incomplete"]), (590, 10))
        self.assertIn("rare_rows", str(fit["provenance"]["warnings"]))

    def test_a_site_does_not_hold_a_run_for_its_own_omissions(self):
        # Each outcome has another dominant patient, with the same nine companions.
        self.write("north.csv", "age,cd4,cost,exported\n" + "".join(
            f"{i % 67},{10 ** 6 if i == 0 else i},{10 ** 6 if i == 1 else i * i % 97},x\n"
            for i in range(500)))
        self.connect(sites=["north"])
        for outcome, rows in (("cd4", 490), ("cost", 480)):
            run = self.submit("r", NEWTON.replace("min: 3", "min: 1") + """
                data { outcome: "%s" columns: "age" prepare { auto {} } }""" % outcome)
            self.finish(run)
            fit = json.loads(self.parley("summary", f"runs/{run}", "--json"))
            self.assertEqual(fit["rows"], rows)

    def test_a_site_with_few_rows_for_its_columns_holds_none_out(self):
        draw = random.Random(1)
        self.write("north.csv", "".join(f"x{j}," for j in range(30)) + "cd4,exported\n" + "".join(
            "".join(f"{draw.random():.3f}," for _ in range(31)) + "x\n" for _ in range(70)))
        self.connect(sites=["north"])
        run = self.submit("r", """
            model { linear_regression {} } local { gd {} step_size { initial: 0.1 } }
            data { prepare { auto {} } held_out: 0.5 } stop { rounds: 2 } cohort { min: 1 }""")
        self.finish(run)
        flow = json.loads((self.folder / f"runs/{run}/provenance.json").read_text())["flow"]
        self.assertEqual(flow["used"], 70)
        self.assertIn("not_evaluated", self.warnings(run))

    def test_a_run_ends_if_a_site_cannot_leave_out_its_rare_rows(self):
        self.table("west", rows=20, burns=1)
        self.table("north", burns=30)
        self.connect()
        run = self.submit("r", NEWTON + 'data { columns: ["age", "ward"] prepare { auto {} } }')
        self.assertIn("too few sites can take part: west", self.ask("watch", "--run", run, code=1))

    def test_a_predictive_model_keeps_the_rows_of_a_rare_category(self):
        self.table("north", burns=30)
        self.table("west", rows=20, burns=1)
        self.connect()
        data = 'data { columns: ["age", "ward"] prepare { auto {} } }'
        run = self.submit("r", NEWTON.replace("newton {}", "newton { ridge: 1e-5 }") + data)
        self.finish(run)
        self.assertEqual(json.loads(self.parley("summary", f"runs/{run}", "--json"))["rows"], 420)
        self.assertIn("categories_merged", self.warnings(run))

    def test_a_predictive_model_keeps_the_rows_of_many_rare_categories(self):
        # West's wards A, B and (other) together isolate its only patient with burns.
        self.table("north", burns=30)
        self.table("west", burns=1)
        with open(self.folder / "west.csv", "a") as file:
            file.writelines(f"{200 + i},50,room{i // 3},{790 + i},x\n" for i in range(12))
        self.connect()
        run = self.submit("r", BY_WARD.replace("newton {}", "newton { ridge: 1e-5 }"))
        self.finish(run)
        self.assertEqual(json.loads(self.parley("summary", f"runs/{run}", "--json"))["rows"], 612)

    def test_one_rare_patient_does_not_change_a_common_category(self):
        # The wards A and B together isolate the patient, so one of them was withheld.
        self.table("west", burns=1)
        for site, shift in (("north", 0), ("south", 0), ("west", 600)):
            rows = (self.folder / f"{site}.csv").read_text()
            self.write(f"{site}.csv", re.sub(r"(?<=,[AB],)[\d.]+",
                                             lambda cd4: str(float(cd4[0]) + shift), rows))
        self.connect()
        run = self.submit("r", NEWTON.replace("newton {}", "newton { ridge: 1e-5 }")
                          + 'data { columns: "ward" prepare { auto {} } }')
        self.finish(run)
        self.write("wards.csv", "ward\nA\nB\n")
        predicted = re.findall(r"(?m)^[AB],([\d.]+)",
                               self.parley("predict", f"runs/{run}", "wards.csv"))
        self.assertEqual(len(predicted), 2)
        for cd4 in predicted:
            self.assertAlmostEqual(float(cd4), 990, delta=40)

    def test_a_site_that_is_too_small_to_hold_out_rows_only_trains(self):
        self.table("west", rows=30)
        self.connect()
        held_out = []
        for cohort in ('min: 2 clients: ["north", "south"]', "min: 3"):
            run = self.submit("r", """
                model { linear_regression {} } local { gd {} step_size { initial: 0.5 } }
                data { columns: "age" prepare { auto {} } held_out: 0.2 }
                stop { rounds: 3 } cohort { %s }""" % cohort)
            self.finish(run)
            flow = json.loads((self.folder / f"runs/{run}/provenance.json").read_text())["flow"]
            held_out.append(flow["held_out"])
        self.assertEqual((flow["used"], flow["held_out"]), (430 - held_out[0], held_out[0]))
        self.assertIn("not_evaluated", self.warnings(run))

    def test_a_site_gets_the_pooled_results_and_its_own(self):
        self.table("west", rows=173)
        self.connect()
        self.assertIn("west", self.ask("describe", "--column", "age", "--by-site"))
        self.ask("fit", "cd4 ~ age", "--by-site")
        results = self.folder / "south/results"
        wait_until(lambda: len(list(results.glob("*.index.json"))) == 2, logs=self.folder)
        self.assertIn("variable,level,Overall,south\n",
                      (results / "describe-1.table1.csv").read_text())
        self.assertRegex((results / "fit-1.fit.txt").read_text(), r"south +200 ")
        for file in results.iterdir():
            with self.subTest(file.name):
                self.assertNotRegex(file.read_bytes(), rb'[ ,:"]173[ ,}"\n]')

    def test_three_sites_use_a_secure_sum_unless_the_run_rules_it_out(self):
        self.connect()
        self.assertNotIn("No secure sum", self.ask("fit", "cd4 ~ age"))
        self.assertNotRegex(self.ask("describe", "--column", "age"), r"Overall.* west")
        self.finish(self.submit("r", NEWTON + 'data { columns: "age" prepare { auto {} } }'))
        self.assertRegex(self.ask("fit", "cd4 ~ age", "--by-site"), "No secure sum: .*by_site")
        self.assertNotIn("secure sum", self.ask("fit", "cd4 ~ age", "--site", "north"))
        secure = {file.parent.name for file in self.folder.glob("runs/*/run.textproto")
                  if "secure_sum {" in file.read_text()}
        self.assertEqual(secure, {"fit-1", "describe-1", "r-1"})

    def test_a_secure_sum_does_not_take_uncommon_categories_for_other_words(self):
        # One site has icu and two have B, as if north had renamed B. But it has both.
        for site, wards in zip(SITES, (("A", "B", "icu"), ("A", "B"), ("A",))):
            self.write(f"{site}.csv", "ward,cd4,exported\n" + "".join(
                f"{wards[i % len(wards)]},{700 + i},x\n" for i in range(120)))
        self.connect()
        self.finish(self.submit("r", BY_WARD))

    def connect_pinned(self, sites):
        for site in sites:
            keys = {name: re.search(r"sha256:\w+", self.parley(
                "certs", "fingerprint", f"certs/{name}.pem"))[0] for name in sites if name != site}
            (self.folder / site).mkdir()
            self.write(f"{site}/pins.textproto", "secure_sum {%s}" % "".join(
                f'sites {{ name: "{name}" key: "{key}" }}' for name, key in keys.items()))
        self.connect(sites=sites)

    def test_among_pinned_sites_the_pooled_count_decides(self):
        self.table("north", burns=30)
        self.table("west", burns=1)
        self.connect_pinned(SITES)
        burns = [float(line.split(",")[3]) for site in SITES
                 for line in (self.folder / f"{site}.csv").read_text().split() if "burns" in line]
        self.ask("fit", "cd4 ~ ward - 1")
        fit = json.loads(self.parley("summary", "runs/fit-1", "--json"))
        self.assertAlmostEqual(fit["terms"][2]["coefficient"], sum(burns) / 31)
        # A column that is made from the skipped one could hide a person behind it.
        self.assertIn("max_leverage", self.ask("fit", "cd4 ~ ward + d", "--derive",
                                               'd=age + 3 * (ward == "B")', code=1))
        # This run leaves the patient out, so the two estimates would differ by one value.
        self.write("r", NEWTON + 'data { columns: "ward" prepare { auto {} } }')
        self.assert_held("west", "submit", "--watch", "r")

    def test_a_run_fails_rather_than_lose_a_twentieth(self):
        for site, burns in zip(SITES, (15, 0, 1)):
            self.table(site, rows=60, burns=burns)
        self.connect()
        said = self.ask("watch", "--run", self.submit("r", BY_WARD), code=1)
        self.assertIn("lack 10 of 180 rows", said)

    def test_three_pinned_sites_evaluate_for_a_fourth_that_only_trains(self):
        self.parley("certs", "add", "east")
        self.table("east", rows=30)
        self.connect_pinned([*SITES, "east"])
        run = self.submit("r", """
            model { linear_regression {} } local { gd {} step_size { initial: 0.5 } }
            data { columns: "age" prepare { auto {} } held_out: 0.2 }
            stop { rounds: 3 } cohort { min: 4 }""")
        self.finish(run)
        for site in SITES:
            self.assertNotIn("this site requires", (self.folder / f"{site}.log").read_text())
        self.assertIn("not_evaluated", self.warnings(run))

    def test_pinned_sites_grow_trees_with_the_default_settings(self):
        self.connect_pinned(SITES)
        self.ask("fit", "cd4 ~ age", "--trees", "2")
        self.assertIn("min_child_weight: 10\n",
                      (self.folder / "runs/trees-1/run.textproto").read_text())

    def test_pinned_sites_give_no_estimate_for_two_persons_of_all(self):
        for site, count in zip(SITES, (1, 0, 1)):
            table = self.folder / f"{site}.csv"
            head, *lines = table.read_text().split()
            table.write_text(f"{head},hiv\n" + "".join(
                f"{line},{int(i < count)}\n" for i, line in enumerate(lines)))
        self.connect_pinned(SITES)
        self.assertIn("even at all sites together", self.ask("fit", "cd4 ~ age + hiv", code=1))

    def test_pinned_sites_hold_a_run_whose_difference_is_one_site(self):
        self.parley("certs", "add", "east")
        self.table("east")
        self.connect_pinned([*SITES, "east"])
        self.ask("describe", "--column", "ward")
        self.ask("fit", "cd4 ~ age")
        self.assert_held_by_all("describe", "--column", "ward",
                                *(f"--site={site}" for site in SITES))

    def test_a_description_waits_for_a_site_that_holds_it_midway(self):
        self.parley("certs", "add", "east")
        self.table("east")
        table = self.folder / "west.csv"
        table.write_text(re.sub(r"\n5,\d+,", "\n5,,", table.read_text()))
        self.connect(sites=[*SITES, "east"])
        self.ask("fit", "cd4 ~ age")
        self.assert_held("west", "describe", "--column", "ward")
        self.assertIn("800", self.parley("describe", "runs/describe-1"))

    def test_a_pooled_description_needs_every_partner(self):
        self.parley("certs", "add", "east")
        self.table("east")
        self.write("east.csv", (self.folder / "east.csv").read_text().replace("age", "years"))
        self.connect_pinned([*SITES, "east"])
        self.ask("fit", "cd4 ~ 1")
        # East refuses the filter. The others' table would differ from the fit by that site.
        self.assertIn("this site requires 3",
                      self.ask("describe", "--column", "ward", "--where", "age > 0", code=1))

    def test_a_withdrawal_stops_the_next_answer(self):
        self.write("own", "approval {}")
        self.connect("--site-file", "own", sites=["north"])
        run = self.submit("long", """
            model { linear_regression {} } data { columns: "age" prepare { auto {} } }
            local { gd {} step_size { initial: 0.01 } } cohort { min: 1 }
            stop { rounds: 1000000 }""")

        def answers():
            return sum(entry["answers"] for entry in self.entries("north", run))

        self.await_request("north", run)
        for _ in range(3):
            before = answers()
            self.parley("approve", "--dir", "north", run, "--yes")
            wait_until(lambda: answers() > before + 5, logs=self.folder)
            self.parley("approve", "--dir", "north", run, "--withdraw")
            before = answers()
            wait_until(lambda: "waiting for approval" in self.ask("sites"), logs=self.folder)
            self.assertLessEqual(answers(), before + 1)

    def test_folders_with_results_are_closed_to_other_users(self):
        for existing in ("north", "local"):
            (self.folder / existing).mkdir()
            (self.folder / existing).chmod(0o755)
        self.connect()
        self.ask("fit", "cd4 ~ age")
        self.parley("fit", "cd4 ~ age", "csv:north.csv", "--dir", "local")
        for folder in ("north", "south", "runs", "runs/fit-1", "local"):
            self.assertEqual((self.folder / folder).stat().st_mode & 0o007, 0, folder)

    def test_a_revocation_needs_no_flag(self):
        self.parley("certs", "revoke", "ann")
        command = [self.bin / "parley", "ls", self.address, *self.credentials]
        wait_until(lambda: subprocess.run(command, capture_output=True).returncode != 0)

    def test_a_certificate_without_a_role_is_a_site(self):
        subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "
                       "-subj /CN=eve -CA ca.pem -CAkey ca.key -keyout eve.key -out eve.pem",
                       shell=True, check=True, capture_output=True, cwd=self.folder / "certs")
        self.write("r", NEWTON)
        self.assertIn("has the role site",
                      self.parley("submit", "r", self.address, *self.tls("eve"), code=1))

    @unittest.skipUnless(os.getuid() == 0, "only root can be another user")
    def test_another_user_cannot_stop_a_local_run(self):
        self.write("r", """
            model { linear_regression {} } local { gd {} step_size { initial: 0.01 } }
            data { train { csv { path: "north.csv" target: "cd4" } } columns: "age"
                   partition { parts: 2 } prepare { auto {} } } stop { rounds: 100000000 }""")
        run = self.start(self.bin / "parley", "run", "r", "--dir", "local")
        wait_until((self.folder / "local/address").exists, logs=self.folder)
        address = (self.folder / "local/address").read_text().split()[0]
        self.folder.chmod(0o755)
        command = [shutil.copy(self.bin / "parley", self.folder), "stop", address]
        refused = subprocess.run(command, user=65534, cwd="/", env={}, capture_output=True)
        self.assertIn(address.encode(), refused.stderr)
        self.assertIsNone(run.poll())
        self.parley("stop", address)
        run.wait(100)


if __name__ == "__main__":
    unittest.main()
