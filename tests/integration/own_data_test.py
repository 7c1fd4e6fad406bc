#!/usr/bin/python3
"""Sites with their own, very different files end at the model of the pooled rows.

usage: own_data_test.py BIN_DIR
"""

import json
import pathlib
import signal
import sys
import unittest

import numpy as np
from sklearn.linear_model import LogisticRegression

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from peers import PATIENCE, PeersTest, status_of  # noqa: E402
from processes import rounds_of  # noqa: E402
from waiting import suspend, wait_until  # noqa: E402

PeersTest.BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RUN = """model { logistic {} } cohort { min: 3 } stop { rounds: 300 }
local { gd {} step_size { initial: 0.5 } class_weight: BALANCED }
"""


class OwnDataTest(PeersTest):
    def setUp(self):
        super().setUp()
        random = np.random.default_rng(1)
        self.x, self.y = [], []
        # Where the class is common, x is high for both classes.
        sites = ((300, 0.03, -1), (200, 0.1, 0), (100, 0.6, 1))
        for site, (rows, share, shift) in enumerate(sites):
            y = random.random(rows) < share
            x = random.normal(size=rows) + shift + 0.5 * y
            np.savetxt(self.folder / f"{site}.csv", np.c_[x, y], "%.6g", ",", header="x,y",
                       comments="")
            self.x.extend(x)
            self.y.extend(y)

    def start_sites(self, server):
        return [self.join(site, server.address, data=f"csv:{self.folder}/{site}.csv,target=y")
                for site in range(3)]

    def write_run(self, name, more):
        (self.folder / f"{name}.textproto").write_text(RUN + more)
        return self.folder / f"{name}.textproto", self.folder / name

    def test_balanced_classes_use_the_pooled_counts(self):
        pooled = LogisticRegression(C=1e9, class_weight="balanced").fit(np.c_[self.x], self.y)
        for name, more in (("plain", ""), ("secure", "privacy { secure_sum {} }"),
                           ("gossip", "gossip {}")):
            with self.subTest(name), self.serve(*self.write_run(name, more)) as server:
                for site in self.start_sites(server):
                    self.assertEqual(site.wait(PATIENCE), 0)
                self.assertEqual(server.wait(), 0)
                self.parley("model", "export", name, f"{name}.npz")
                with np.load(self.folder / f"{name}.npz") as model:
                    np.testing.assert_allclose([model["weight"].item(), model["bias"].item()],
                                               [pooled.coef_.item(), pooled.intercept_.item()],
                                               atol=0.01)

    def test_every_surveyed_site_becomes_a_peer(self):
        run, folder = self.write_run("gossip", "gossip {} data { prepare { auto {} } }")
        run.write_text(run.read_text().replace("min: 3", "min: 2"))
        with self.serve(run, folder) as server:
            # All three then reach the coordinator at about the same time.
            suspend(server.process)
            self.start_sites(server)
            wait_until(lambda: all(self.log_path(site).exists() for site in range(3)))
            server.process.send_signal(signal.SIGCONT)
            self.assertEqual(server.wait(), 0)
        # On a busy machine, one may still come too late for the survey, and then has no flow.
        sites = json.loads((folder / "provenance.json").read_text())["sites"]
        self.assertLessEqual({site["name"] for site in sites if site["flow"]},
                             set(rounds_of(folder)[0]["counted"]))

    def test_rows_that_were_added_to_a_secure_sum_are_reported(self):
        run, folder = self.write_run("secure",
                                     "privacy { secure_sum {} } data { prepare { auto {} } }")
        for flags in (("--set", "stop.rounds=2"), ("--set", "stop.rounds=4", "--resume")):
            with self.serve(run, folder, *flags) as server:
                for site in self.start_sites(server):
                    self.assertEqual(site.wait(PATIENCE), 0)
                self.assertEqual(server.wait(), 0)
            with open(self.folder / "0.csv", "a") as rows:
                rows.write("0.25,1\n" * 7)
        self.assertIn("trained on 607 rows", (folder / "report.html").read_text())

    def test_a_late_site_with_bad_data_is_refused(self):
        def join(site, age=lambda i: 40.5 + i % 41, sexes="FM"):
            (self.folder / f"{site}.csv").write_text("age,sex,y\n" + "".join(
                f"{age(i)},{sexes[i % 2]},{i % 3 // 2}\n" for i in range(200 + site)))
            return self.join(site, server.address, data=f"csv:{self.folder}/{site}.csv,target=y")

        run, folder = self.write_run("late", "data { prepare { auto {} } }")
        run.write_text(run.read_text().replace("min: 3", "min: 2"))
        faults = {"scale=age:FACTOR": {"age": lambda i: 12 * (40.5 + i % 41)},
                  "replace=age:-99=NA": {"age": lambda i: 40.5 + i % 41 if i % 9 else -99},
                  "replace=sex:OLD=NEW": {"sexes": ("Female", "Male")}}
        with self.serve(run, folder, "--set", "stop.rounds=1000000") as server:
            join(0), join(1)
            self.wait_for_rounds(folder, 1)
            for site, (advice, fault) in enumerate(faults.items(), 2):
                self.assertNotEqual(join(site, **fault).wait(PATIENCE), 0)
                self.assertIn(advice, self.log(site))

    def test_a_run_fails_at_once_if_a_site_has_bad_data(self):
        with open(self.folder / "2.csv", "a") as rows:
            rows.write("-99,0\n" * 9)
        for name, more in (("plain", ""), ("gossip", "gossip {}")):
            run, folder = self.write_run(name, more + " data { prepare { auto {} } }")
            with self.subTest(name), self.serve(run, folder) as server:
                self.start_sites(server)
                self.wait_until(lambda: (folder / "status.json").exists())
                self.assertEqual(server.wait(), 1)
                self.assertIn("replace=x:CODE=NA", status_of(folder)["reason"])

    def test_the_peers_copies_have_the_warnings_of_the_result(self):
        run, folder = self.write_run("gossip", "gossip {}")
        (self.folder / "1.csv").write_text((self.folder / "0.csv").read_text())
        with self.serve(run, folder) as server:
            for site in self.start_sites(server):
                self.assertEqual(site.wait(PATIENCE), 0)
            self.assertEqual(server.wait(), 0)
        for model in ("gossip", "0.safetensors", "2.safetensors"):
            self.assertIn("identical", self.parley("predict", model, "2.csv"))

    def test_gossip_beside_a_large_site_needs_no_more_rounds(self):
        random = np.random.default_rng(3)
        for site, rows in enumerate((3200, 64, 64)):
            x = random.normal(size=rows)
            np.savetxt(self.folder / f"{site}.csv", np.c_[x, 2 * x], "%.6g", ",", header="x,y",
                       comments="")
        slopes = {}
        for name, more in (("federated", ""), ("gossip", "gossip {}")):
            run, folder = self.write_run(name, "")
            run.write_text("model { linear_regression {} } cohort { min: 3 } stop { rounds: 20 } "
                           "local { sgd { batch_size: 32 } step_size { initial: 0.001 } } " + more)
            with self.serve(run, folder) as server:
                for site in self.start_sites(server):
                    self.assertEqual(site.wait(PATIENCE), 0)
                self.assertEqual(server.wait(), 0)
            self.parley("model", "export", name, f"{name}.npz")
            with np.load(self.folder / f"{name}.npz") as model:
                slopes[name] = model["weight"].item()
        # Both are halfway to the true slope of 2. A sparse graph would be far behind.
        self.assertAlmostEqual(slopes["federated"], 1, delta=0.1)
        self.assertAlmostEqual(slopes["gossip"], slopes["federated"], delta=0.005)

    def test_a_small_site_that_has_only_the_rare_class_counts_in_full(self):
        random = np.random.default_rng(2)
        sites = []
        for site, (rows, events, shift) in enumerate(((2500, 12, 0), (1500, 10, 0), (40, 40, 1))):
            y = np.arange(rows) < events
            sites.append(np.c_[random.normal(size=rows) + shift + 0.3 * y, y])
            np.savetxt(self.folder / f"{site}.csv", sites[-1], "%.6g", ",", header="x,y",
                       comments="")
        x, y = np.vstack(sites).T
        run, folder = self.write_run("sgd", "")
        run.write_text(RUN.replace("gd {}", "sgd {}").replace("0.5", "0.01"))
        with self.serve(run, folder) as server:
            self.start_sites(server)
            self.assertEqual(server.wait(), 0)
        self.parley("model", "export", "sgd", "sgd.npz")
        pooled = LogisticRegression(C=1e9, class_weight="balanced").fit(np.c_[x], y)
        with np.load(self.folder / "sgd.npz") as model:
            self.assertAlmostEqual(model["bias"].item(), pooled.intercept_.item(), delta=0.15)

    def test_a_site_with_another_unit_fails_the_run(self):
        rows = np.loadtxt(self.folder / "2.csv", delimiter=",", skiprows=1) * [3000, 1]
        np.savetxt(self.folder / "2.csv", rows, "%.6g", ",", header="x,y", comments="")
        for name, more in (("secure", "privacy { secure_sum {} }"), ("gossip", "gossip {}")):
            with self.subTest(name), self.serve(*self.write_run(name, more)) as server:
                self.start_sites(server)
                self.assertEqual(server.wait(), 1)
                self.assertIn("the update of client-0003 is far larger",
                              status_of(self.folder / name)["reason"])
        self.assertIn("no result", self.parley("predict", "secure", "0.csv", code=1))

    def test_a_run_that_is_stopped_after_it_has_diverged_predicts_nothing(self):
        for name, more in (("plain", ""), ("secure", "privacy { secure_sum {} }")):
            run, folder = self.write_run(name, more)
            run.write_text("model { linear_regression {} } cohort { min: 3 } stop { rounds: 99 } "
                           "local { gd {} step_size { initial: 50 } } " + more)
            with self.subTest(name), self.serve(run, folder) as server:
                self.start_sites(server)
                self.wait_until(lambda: len(server.rounds()) >= 15)
                self.parley("stop", server.address)
                self.assertNotEqual(server.wait(), 0)
                self.assertIn("diverged", self.parley("predict", name, "0.csv", code=1))

    def test_no_peer_keeps_a_diverged_average(self):
        run, folder = self.write_run("gossip", "")
        run.write_text("model { linear_regression {} } cohort { min: 3 } stop { rounds: 8 } "
                       "local { gd {} step_size { initial: 2 } } gossip {}")
        with self.serve(run, folder) as server:
            for site in self.start_sites(server):
                self.assertNotEqual(site.wait(PATIENCE), 0)
        self.assertIn("saved the model", self.log(0))
        self.assertIn("training has diverged", self.log(0))
        self.assertEqual(list(self.folder.glob("*.safetensors")), [])

    def test_peers_notice_an_exploding_loss_by_themselves(self):
        run, folder = self.write_run("gossip", "")
        run.write_text("model { linear_regression {} } cohort { min: 3 } stop { rounds: 30 } "
                       "local { gd {} step_size { initial: 2 } } precision: FLOAT64 "
                       "gossip { leave_out_outliers: false }")
        with self.serve(run, folder) as server:
            self.start_sites(server)
            self.wait_until(lambda: (folder / "status.json").exists())
            self.assertEqual(server.wait(), 1)
        self.assertIn("its loss has exploded", status_of(folder)["reason"])
        self.assertNotIn("saved the model", "".join(map(self.log, range(3))))

    def test_a_best_round_that_has_diverged_is_no_result(self):
        run, folder = self.write_run("best", "")
        run.write_text("model { linear_regression {} } cohort { min: 3 } data { held_out: 0.2 } "
                       "local { gd {} step_size { initial: 3 } } stop { rounds: 99 patience: 1 }")
        with self.serve(run, folder) as server:
            self.start_sites(server)
            self.assertEqual(server.wait(), 1)
        self.assertIn("diverged", self.parley("predict", "best", "0.csv", code=1))

    def test_a_site_can_keep_a_gossip_result_from_the_coordinator(self):
        (self.folder / "site.textproto").write_text("gossip { keep_result: true }")
        with self.serve(*self.write_run("gossip", "gossip {}")) as server:
            site = self.join(0, server.address, "--site-file", self.folder / "site.textproto",
                             data=f"csv:{self.folder}/0.csv,target=y")
            self.assertNotEqual(site.wait(PATIENCE), 0)
            self.assertIn("send_result: false", self.log(0))


if __name__ == "__main__":
    unittest.main()
