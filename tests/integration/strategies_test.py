#!/usr/bin/python3
"""The robust and reweighting strategies in the simulator, between processes and resumed.

usage: strategies_test.py BIN_DIR
"""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from guards import GuardTest  # noqa: E402
from processes import rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RUN = """
model { softmax {} }
data {
  train { mixture { rows: 210 features: 4 classes: 3 } }
  partition { parts: 7 power_law {} }
}
local { sgd { batch_size: 5 } step_size { initial: 0.05 } }
stop { rounds: 4 }
"""
RULES = ("aggregation { krum { faulty: 1 keep: 3 } yogi {} }",
         "aggregation { bulyan { faulty: 1 } } wire { compress { ratio: 2 } }",
         "aggregation { geometric_median {} momentum { nesterov: true } }",
         "aggregation { adagrad {} schedule { warmup_rounds: 2 over_rounds {} } }",
         "aggregation { fed_nova {} }",
         "aggregation { q_fed_avg {} }",
         "aggregation { max_update_norm: 0.05 } wire { compress { ratio: 2 } }")


class StrategiesTest(GuardTest):
    bin = BIN

    def hashes(self, folder):
        return [one["model_hash"] for one in rounds_of(self.cwd / folder)]

    def test_simulated_resumed_and_replayed_runs_have_the_same_bits(self):
        results = set()
        for i, rule in enumerate(RULES):
            with self.subTest(rule):
                self.write("run.textproto", RUN + rule)
                self.check_call(f"parley simulate run.textproto --dir simulated-{i}")
                self.check_call(f"parley run run.textproto --dir real-{i} --set stop.rounds=2")
                self.check_call(f"parley run --resume --dir real-{i} --set stop.rounds=4")
                self.check_call(f"parley replay real-{i}")
                self.assertEqual(self.hashes(f"real-{i}"), self.hashes(f"simulated-{i}"))
                results.add(self.hashes(f"real-{i}")[3])
        self.assertEqual(len(results), len(RULES))

    def test_the_norm_bound_protects_fed_buff(self):
        self.write("run.textproto", RUN + "faults { clients: 3 scale { factor: 1e6 } } "
                                          "aggregation { fed_buff { size: 7 } }")
        self.check_call("parley simulate run.textproto --dir free")
        self.check_call("parley simulate run.textproto --dir bound "
                        "--set aggregation.max_update_norm=0.05")
        free, bound = (rounds_of(self.cwd / name)[-1]["train_loss"] for name in ("free", "bound"))
        self.assertLess(bound, 2)
        self.assertGreater(free, 100)

    def test_explain_says_what_a_rule_tolerates(self):
        for rule, text in (("krum { faulty: 1 }", "1 of 7 in a round; no round completes with "
                                                  "fewer than 5"),
                           ("median {}", "3 of 7 in a round"),
                           ("trimmed_mean {}", "1 of 7 in a round")):
            self.write("run.textproto", RUN + f"aggregation {{ {rule} }}")
            output = self.call("parley explain run.textproto").stdout
            self.assertIn(text, output)
            self.assertRegex(output, "updates kept in a round +420 B")


if __name__ == "__main__":
    unittest.main()
