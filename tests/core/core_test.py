#!/usr/bin/python3
"""The programs without modules: they train, and refuse what needs a module by name.

usage: core_test.py BIN_DIR
"""

import pathlib
import re
import sys
import unittest

TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests/support"))
from processes import Server, rounds_of  # noqa: E402
from site_case import LOCAL, SiteCase  # noqa: E402
from waiting import wait_for_text  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
DATA = "data { train { mixture { rows: 300 features: 4 classes: 2 } } partition { parts: 3 } }"
RUN = f"model {{ logistic {{}} }} {DATA} {LOCAL} stop {{ rounds: 4 }}"
OWN_DATA = RUN.replace(DATA, "cohort { min: 2 }")
# A new field of a site's file must be listed here or in the table of modules.
ENFORCED_BY_THE_FRAMEWORK = {
    "models", "max_parameters", "max_local_steps", "max_task_minutes", "max_update_bytes",
    "secure_sum", "max_epsilon", "delta", "ledger", "max_megabits_per_second", "gossip", "app",
    "resolved"}


class CoreTest(SiteCase):
    bin = BIN.parent / "core"

    def test_it_trains_the_same_models(self):
        for name, more in (("federated", ""), ("secure", "privacy { secure_sum {} }"),
                           ("gossip", "gossip { topology { ring {} } }")):
            self.write("run", RUN + more)
            self.parley("run", "--dir", name, program="parley-run")
            rounds = rounds_of(self.folder / name)
            self.assertEqual(len(rounds), 4)
            self.assertLess(rounds[-1]["train_loss"], rounds[0]["train_loss"])
            if not (BIN / "parley").exists():  # The preset core has nothing to compare with.
                continue
            self.parley("run", "run", "--dir", "whole-" + name, program=BIN / "parley")
            core, whole = ((self.folder / run / "model.safetensors").read_bytes()
                           for run in (name, "whole-" + name))
            self.assertEqual(core[-20:], whole[-20:])  # The five parameters.

    def test_a_run_with_a_modules_setting_is_refused(self):
        for field, module, text in (
                ("model.trees", "trees", "model { trees {} }"),
                ("model.exported", "onnx", 'model { exported { path: "a.onnx" } }'),
                ("local.newton", "statistics", "model { logistic {} } local { newton {} }"),
                ("describe", "statistics", "describe { validation {} }"),
                ("data.test.csv", "tables", 'data { test { csv { path: "north.csv" } } }'),
                ("data.derive", "tables", 'data { derive { name: "a" expression: "1" } }'),
                ("model.features", "tables", OWN_DATA),
                ("study", "governance", RUN + "study {}"),
                ("diagnostics.direction_gap", "papers", RUN + "diagnostics { direction_gap {} }"),
                ("model.logistic", "papers",
                 RUN.replace("logistic {", "logistic { bias: false") + "precision: FLOAT64")):
            with self.subTest(field):
                self.write("run", text)
                self.assertRegex(self.parley("run", code=2, program="parley-run"),
                                 f"{field}.* needs the module {module}")

    def test_a_coordinator_does_not_skip_the_comparison_of_columns(self):
        self.write("run", OWN_DATA.replace("logistic {}", "logistic {} features: 4"))
        self.assertIn("column names needs the module tables", self.parley(
            "--run-file", "run", "--dir", "out", "--listen", self.address, code=1,
            program="parley-server"))

    def test_a_full_coordinator_names_the_module_that_a_client_lacks(self):
        if not (BIN / "parley").exists():
            return
        self.write("own", "1 1:1\n0 1:2\n")
        for i, (module, text) in enumerate((
                ("trees", f"model {{ trees {{}} }} {DATA} stop {{ rounds: 1 }}"),
                ("statistics", f"model {{ logistic {{}} }} {DATA} local {{ newton {{}} }}"),
                ("statistics", "describe {} cohort { min: 1 }"), ("tables", OWN_DATA),
                ("governance", RUN + 'purpose: "A test."'))):
            with self.subTest(text), Server(BIN, self.write("run", text),
                                            self.folder / f"out{i}") as server:
                self.assertIn(f"needs the module {module}", self.parley(
                    "--server", server.address, "--name", "a", "--data",
                    "part:auto" if DATA in text else "libsvm:own", code=1, program="parley-client"))

    def test_a_client_without_names_does_not_stop_their_comparison(self):
        if not (BIN / "parley").exists():
            return
        self.write("own", "1 1:1 2:0\n0 1:2 2:1\n")
        self.write("named.csv", "b,a,y\n1,0,1\n2,1,0\n")
        run = self.write("run", OWN_DATA.replace("logistic {}", "logistic {} features: 2"))
        for i, first in enumerate((self.bin, BIN)):
            log = self.folder / f"log{i}"
            with Server(BIN, run, self.folder / f"out{i}", "--log", log) as server:
                flags = ("--server", server.address, "--name")
                self.start(first / "parley-client", *flags, "a", "--data", "libsvm:own")
                wait_for_text(log, "a joined")
                self.parley(*flags, "b", "--data", "csv:named.csv,target=y",
                            program=BIN / "parley-client")
            self.assertRegex((self.folder / f"out{i}/status.json").read_text(),
                             "data of a has no column names.*: a, b")

    def test_a_site_leaves_no_gap_in_its_record(self):
        (self.folder / "state/record").mkdir(parents=True)
        self.write("state/record/a.run", "")
        self.assertIn("needs the module governance", self.parley(
            "--server", self.address, "--state", "state", code=2, program="parley-client"))

    def test_a_site_with_a_modules_rule_does_not_start(self):
        site = re.search(r"^message Site {(.*?)^}",
                         (TOP / "proto/parley/v1/site.proto").read_text(), re.M | re.S)[1]
        fields = re.findall(r"^  (?:optional |repeated )?(\w+) (\w+) = \d+;", site, re.M)
        self.assertGreater(len(fields), 25)
        values = {"string": '"a"', "int64": "1", "double": "1", "bool": "true",
                  "SimilarRows": "REFUSE"}
        for kind, field in fields:
            if field in ENFORCED_BY_THE_FRAMEWORK:
                continue
            self.write("site", f"{field}: {values.get(kind, '{}')}")
            said = self.parley("--server", self.address, "--site-file", "site", code=2,
                               program="parley-client")
            self.assertRegex(said, f"{field}.* needs the module")

    def test_a_site_enforces_the_frameworks_rules(self):
        self.write("site", "max_parameters: 4")
        with Server(self.bin, self.write("run", RUN), self.folder / "out") as server:
            flags = ("--server", server.address, "--name", "a")
            self.assertIn("max_parameters", self.parley(
                *flags, "--site-file", "site", code=1, program="parley-client"))
            self.assertIn("needs the module tables", self.parley(
                *flags, "--data", "csv:north.csv,target=sick", code=2, program="parley-client"))


if __name__ == "__main__":
    unittest.main()
