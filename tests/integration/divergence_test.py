#!/usr/bin/python3
"""A run that diverges says so, however it is run, and a healthy one does not.

usage: divergence_test.py BIN_DIR
"""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from peers import PeersTest  # noqa: E402

PeersTest.BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RUN = """model { linear_regression {} }
data { train { regression { rows: 400 features: 5 } } partition { parts: 4 } }
local { gd { steps: 10 } step_size { initial: 0.2 } }
stop { rounds: 60 }
"""
# The peers' mean stays near the optimum, and their loss stays finite.
RING = "gossip { topology { ring {} } d_sgd { order: ADAPT_WHILE_COMMUNICATING } }"
WHILE_RUNNING, AT_THE_END = "training seems to diverge", "training was diverging"


class DivergenceTest(PeersTest):
    def write_run(self, more):
        (self.folder / "run.textproto").write_text(RUN + more)

    def simulate(self, *sets, code=0):
        return self.parley("simulate", "run.textproto", *(f"--set={text}" for text in sets),
                           code=code)

    def check_warned(self, said):
        for text in (WHILE_RUNNING, AT_THE_END, "drifting apart", "ADAPT_THEN_COMBINE"):
            self.assertIn(text, said)

    def test_simulated_gossip(self):
        self.write_run(RING)
        self.check_warned(self.simulate(code=1))
        self.assertNotIn("diverg", self.simulate("gossip.d_sgd.order=ADAPT_THEN_COMBINE"))

    def test_report_of_simulated_gossip(self):
        self.write_run(RING)
        self.parley("simulate", "run.textproto", "--dir", "runs/ring", code=1)
        self.parley("report", "runs/ring", "--out", "again.html")
        self.assertIn(AT_THE_END, (self.folder / "again.html").read_text())
        self.assertRegex(self.parley("ls", "runs"), "ring +failed +60/60")

    def test_gossip_with_a_coordinator(self):
        self.write_run(RING)
        # The peers may stop themselves before the coordinator has their reports.
        verdict = f"{AT_THE_END}|training diverged: its loss has exploded"
        self.assertRegex(self.parley("run", "run.textproto", "--dir", "run", code=1), verdict)
        for file in ("log", "report.html"):
            self.assertRegex((self.folder / "run" / file).read_text(), verdict)

    def test_gossip_with_a_list_of_peers(self):
        self.write_run(RING)
        self.start_list(4)
        self.ends_well(*range(4))
        self.check_warned(self.log(0))

    def test_federated_runs_without_an_evaluation(self):
        self.write_run("")
        for sets in (["stop.rounds=5", "aggregation.plain.step_size=5"],
                     ["stop.rounds=20", "aggregation.plain.step_size=2.5"],
                     ["aggregation={fed_buff {size: 1 staleness_power: 0}}"]):
            with self.subTest(sets):
                self.assertIn(AT_THE_END, self.simulate(*sets, code=1))
        for sets in ([], ["aggregation.momentum={}"], ["cohort.max=1", "local.sgd.steps=1"]):
            with self.subTest(sets):
                self.assertNotIn("diverg", self.simulate(*sets))


if __name__ == "__main__":
    unittest.main()
