#!/usr/bin/python3
"""start.random.per_peer: gossip peers that start from different models."""

import pathlib
import shutil
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from peers import PeersTest, rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PER_PEER = "start { random { per_peer: true } }"


class PeerStartsTest(PeersTest):
    BIN = BIN

    def test_all_ways_to_run_make_the_same_model(self):
        run = self.write(3, "topology { path {} }", 3, extra=PER_PEER)
        self.start_list(3)
        self.ends_well(*range(3))
        self.parley("simulate", run, "--dir", "simulated")
        self.parley("run", run, "--dir", "coordinated")
        self.parley("simulate", run, "--dir", "common", "--set", "start.random.per_peer=false")
        listed = self.tensors_in(self.folder_of(0) / "model.safetensors")
        for folder in ("simulated", "coordinated", "common"):
            model = self.tensors_in(f"{folder}/model.safetensors")
            self.assertEqual(model == listed, folder != "common", folder)

    def test_every_algorithm_reaches_consensus(self):
        for algorithm in ("d_sgd", "decent_lam", "gradient_tracking", "d2", "push_sum", "ad_psgd",
                          "choco"):
            with self.subTest(algorithm):
                shutil.rmtree(self.folder / "simulated", ignore_errors=True)
                run = self.write(4, f"topology {{ ring {{}} }} {algorithm} {{}}", 60, steps=1,
                                 extra=PER_PEER + " evaluation { every: 0 }")
                self.parley("simulate", run, "--dir", "simulated",
                            "--set", "local.step_size.initial=1e-9")
                first, *_, last = (r["metrics"] for r in rounds_of(self.folder / "simulated"))
                self.assertGreater(first["consensus"], 0.01)
                self.assertLess(last["consensus"], 0.01 * first["consensus"])


if __name__ == "__main__":
    unittest.main()
