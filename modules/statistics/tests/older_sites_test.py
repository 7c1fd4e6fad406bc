#!/usr/bin/python3
"""Fits and predictions with a site that lacks the capabilities added since Parley 0.5.

usage: older_sites_test.py BIN_DIR
"""

import itertools
import json
import pathlib
import sys
import threading
import unittest

import grpc

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from conversations import Service, dial  # noqa: E402
from guards import PATIENCE, GuardTest  # noqa: E402
from unequal_sites import patients, write_sites  # noqa: E402

FIT = """model { logistic {} } data { formula: "hormon ~ age" } cohort { min: 1 }
         local { newton { intercept_per_site: true } }"""


class OlderSites(GuardTest):
    bin = pathlib.Path(sys.argv.pop(1)).resolve()

    def setUp(self):
        super().setUp()
        write_sites(self.cwd, patients(1))

    def begin(self, run):
        self.write("run.textproto", run)
        self.server, self.address = self.serve("--run run.textproto --dir run --listen 127.0.0.1:0")

    def join(self, name, older, hear=lambda message: None):
        """Starts a client behind a relay, which calls `hear` before it passes a message on."""
        channel = self.enterContext(grpc.insecure_channel(self.address))

        def relay(call, first, more):
            if call == "Session" and older:
                first.register.features.remove("predict.by_group")
                first.register.features.remove("local.newton.site_effects")
            for message in dial(channel, call, itertools.chain([first], more)):
                if call == "Session":
                    hear(message)
                yield message

        address = self.enterContext(Service(relay)).address
        return self.start(f"{name}.log",
                          f"parley-client --server {address} --name {name} --data csv:{name}.csv")

    def fit(self):
        self.assertEqual(self.server.wait(PATIENCE), 0, self.read("server.log"))
        return json.loads(self.read("run/fit.json"))

    def test_it_cannot_predict_by_group(self):
        self.check_call("parley fit Surv(months,died)~age+strata(smoker) west.csv --horizon 40 "
                        "--dir cox")
        self.check_call("parley validate cox west.csv --horizon 40 --dir check")
        self.begin(self.read("check/run.textproto"))
        self.assertNotEqual(self.join("west", older=True).wait(PATIENCE), 0)
        self.assertIn("the run uses predict.by_group", self.read("west.log"))

    def test_its_fit_has_no_intercepts(self):
        self.begin(FIT)
        self.join("west", older=True)
        self.assertIn("a site runs Parley 0.5", self.fit()["cautions"][0])

    def test_it_changes_nothing_if_it_is_late(self):
        begun, joined = threading.Event(), threading.Event()

        def hold_round_2(message):
            if message.task.task.round == 2:
                begun.set()
                joined.wait(PATIENCE)

        self.begin(FIT)
        self.join("east", older=False, hear=hold_round_2)
        self.assertTrue(begun.wait(PATIENCE))
        self.join("west", older=True, hear=lambda message: joined.set())
        fit = self.fit()
        self.assertEqual(fit["late_sites"], ["west"])
        self.assertEqual([entry.split()[0] for entry in fit["sealed_intercepts"]], ["east"])


if __name__ == "__main__":
    unittest.main()
