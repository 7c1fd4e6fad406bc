#!/usr/bin/python3
"""Clipped gossip between processes, and the settings that simulated faults meet.

usage: faulty_test.py BIN_DIR
"""

import pathlib
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from peers import PATIENCE, PeersTest, name, rounds_of, status_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
CLIPPED = "topology { complete {} } clipped_gossip { momentum: 0.5 }"
SCALED = """model { mlp { hidden: 5 } } stop { rounds: 12 }
data { train { mixture { rows: 400 features: 4 } } partition { parts: 5 } held_out: 0.25 }
local { sgd { batch_size: 8 } step_size { initial: 0.05 } }
aggregation { median {} } faults { clients: 1 scale {} }"""


def numbers(path):
    """The bytes of a .safetensors file's tensors."""
    data = path.read_bytes()
    return data[8 + int.from_bytes(data[:8], "little"):]


class FaultyTest(PeersTest):
    BIN = BIN

    def test_peers_end_with_their_own_models_as_simulated(self):
        run = self.write(4, CLIPPED)
        self.parley("simulate", run, "--dir", "simulated")
        self.assertIn("each peer keeps its own model", self.parley("run", run, "--dir", "real"))
        real, simulated = self.folder / "real", self.folder / "simulated"
        own = [numbers(real / f"model.{name(i)}.safetensors") for i in range(4)]
        self.assertEqual(len(set(own)), 4)
        for folder in (real, simulated):
            self.assertEqual(status_of(folder)["state"], "finished")
            self.assertEqual(numbers(folder / "model.safetensors"), own[0])
        self.assertEqual(*(rounds_of(folder)[-1]["test_set"]["loss"]
                           for folder in (real, simulated)))

        self.start_list(4)
        self.ends_well(0, 1, 2, 3)
        self.assertEqual([numbers(self.folder_of(i) / "model.safetensors") for i in range(4)], own)

    def test_a_peer_saves_its_own_model_under_any_other_name(self):
        with self.serve(self.write(3, CLIPPED), self.folder / "run") as server:
            self.join_all(3, server.address)
            self.ends_well(0, 1, 2)
            self.assertEqual(server.wait(), 0)
        self.assertEqual(len(self.saved_models(range(3))), 3)

    def refusal(self, text):
        (self.folder / "refused.textproto").write_text(text)
        done = subprocess.run([BIN / "parley", "explain", "refused.textproto"], cwd=self.folder,
                              text=True, capture_output=True, timeout=PATIENCE, check=False)
        self.assertNotEqual(done.returncode, 0)
        return done.stderr

    def test_clipped_gossip_refuses_running_statistics(self):
        self.assertIn("running_var", self.refusal("""
            model { custom { name: "own" spec { tensors { name: "norm.running_var" shape: 2 } } } }
            gossip { topology { ring {} } clipped_gossip {} }
            cohort { min: 3 } stop { rounds: 1 }"""))

    def test_a_fault_does_not_reach_the_faulty_client_itself(self):
        self.assertIn("corrupted update", self.refusal(SCALED + "wire { overlap: true }"))
        (self.folder / "own.textproto").write_text(SCALED + 'personal { tensors: "layer1.*" }')
        self.parley("simulate", "own.textproto", "--dir", "own")
        rounds = rounds_of(self.folder / "own")
        self.assertLess(rounds[-1]["held_out"]["loss"], rounds[0]["held_out"]["loss"])

    def test_real_programs_refuse_faults(self):
        run = self.write(3, extra="faults { clients: 1 flip_signs {} }")
        self.list_peers(3)
        for words in (["parley", "run", run],
                      ["parley-server", "--run-file", run, "--listen", "127.0.0.1:0"],
                      ["parley-client", "--gossip", run, "--peers-file", "peers.textproto",
                       "--index", "0", "--dir", "peer"]):
            done = subprocess.run([BIN / words[0], *words[1:]], cwd=self.folder, text=True,
                                  capture_output=True, timeout=PATIENCE, check=False)
            self.assertNotEqual(done.returncode, 0)
            self.assertIn("only simulated clients play", done.stderr)


if __name__ == "__main__":
    unittest.main()
