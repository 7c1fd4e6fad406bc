#!/usr/bin/python3
"""Models that were exported from PyTorch, trained by the programs without it."""

import json
import os
import pathlib
import shutil
import subprocess
import sys
import unittest

import numpy as np

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from folders import TestFolder  # noqa: E402
from processes import Server, rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
MODELS = pathlib.Path(__file__).resolve().parents[3] / "tests/exported"
RUN = """
model { exported { path: "picture.onnx" } }
data { train { arrays { path: "pictures" } } partition { parts: 3 } held_out: 0.2 }
local { sgd { batch_size: 16 } step_size { initial: 0.05 } }
stop { rounds: 4 }
"""


def has_runtime():
    return any(pathlib.Path(os.environ.get("PARLEY_ONNXRUNTIME", "/none")).glob("*.so*"))


@unittest.skipUnless(has_runtime(), "there is no ONNX Runtime in PARLEY_ONNXRUNTIME")
class ExportedTest(unittest.TestCase):
    def setUp(self):
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        shutil.copy(MODELS / "picture.onnx", self.folder)
        rng = np.random.default_rng(3)
        y = rng.integers(0, 3, 200)
        x = rng.normal(size=(200, 1, 8, 8))
        x[np.arange(200), 0, 2 * y, :] += 3  # the line tells the class
        (self.folder / "pictures").mkdir()
        np.save(self.folder / "pictures/x.npy", x.astype("f4"))
        np.save(self.folder / "pictures/y.npy", y)
        (self.folder / "run.textproto").write_text(RUN)

    def parley(self, *words, code=0, **environment):
        done = subprocess.run([BIN / "parley", *words], cwd=self.folder, capture_output=True,
                              text=True, timeout=100, env=os.environ | environment)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def client(self, server, *words, **options):
        client = subprocess.Popen([BIN / "parley-client", "--server", server.address, *words],
                                  **options)
        self.addCleanup(lambda: client.poll() is None and client.kill())
        return client

    def test_exported_weights_of_a_run_with_moments_can_predict(self):
        self.parley("run", "run.textproto", "--dir", "adam", "--set", "local.adam_w={}",
                    "--set", "local.step_size.initial=0.01")
        self.parley("model", "export", "adam", "mine.safetensors")
        # The log follows the 200 rows and their header.
        expected = self.parley("predict", "adam", "arrays:pictures").splitlines()[:201]
        shutil.rmtree(self.folder / "adam")
        (self.folder / "picture.onnx").unlink()
        said = self.parley("predict", "mine.safetensors", "arrays:pictures")
        self.assertEqual(said.splitlines()[:201], expected)
        self.assertNotIn(b"parley.moments", (self.folder / "mine.safetensors").read_bytes())

    def same(self, one, other, file="model.safetensors"):
        self.assertEqual((self.folder / one / file).read_bytes(),
                         (self.folder / other / file).read_bytes())

    def test_processes_and_simulator_make_the_same_model(self):
        for change in ("", "local.momentum=0.9", "local.adam_w={}", "local.clip_norm=0.5",
                       "aggregation.adam={}", "aggregation.q_fed_avg={}"):
            with self.subTest(change):
                sets = ["--set", change] if change else []
                self.parley("run", "run.textproto", "--dir", "run", *sets)
                simulated = [json.loads(line) for line in
                             self.parley("simulate", "run.textproto", "--json",
                                         *sets).splitlines() if line.startswith("{")]
                rounds = rounds_of(self.folder / "run")
                self.assertEqual([r["model_hash"] for r in rounds],
                                 [r["model_hash"] for r in simulated])
                self.assertLess(rounds[-1]["train_loss"], rounds[0]["train_loss"])
                shutil.rmtree(self.folder / "run")

    def test_a_run_has_all_that_it_needs(self):
        self.parley("run", "run.textproto", "--dir", "run", "--set", "stop.rounds=30")
        self.assertGreater(rounds_of(self.folder / "run")[-1]["held_out"]["accuracy"], 0.8)
        # The model is used and trained on without the file that it came from.
        (self.folder / "picture.onnx").unlink()
        out = self.parley("evaluate", "run", "arrays:pictures")
        self.assertIn("accuracy", out)
        out = self.parley("predict", "run", "arrays:pictures")
        self.assertEqual(out.count("\n0,") + out.count("\n1,") + out.count("\n2,"), 200, out)
        out = self.parley("model", "export", "run", "trained.onnx")
        self.assertIn("wrote trained.onnx", out)
        with Server(BIN, None, self.folder / "run", "--resume",
                    "--set", "stop.rounds=31") as server:
            clients = [self.client(server, "--name", f"client-000{i}") for i in (1, 2, 3)]
            self.assertEqual([client.wait(60) for client in clients], [0, 0, 0])
            self.assertEqual(server.wait(), 0)
        self.assertEqual(len(rounds_of(self.folder / "run")), 31)
        self.assertIn("bit for bit", self.parley("replay", "run"))

    def test_a_program_of_ones_own_trains_on_rows_in_memory(self):
        (self.folder / "own.textproto").write_text(
            RUN.replace('train { arrays { path: "pictures" } } partition { parts: 3 }', "")
            + "cohort { min: 2 }")
        self.parley("run", "own.textproto", "--dir", "run", "--clients", "2", "--set",
                    "stop.rounds=20", "--", str(BIN / "rows-client"))
        self.assertGreater(rounds_of(self.folder / "run")[-1]["held_out"]["accuracy"], 0.8)

    def test_peers_gossip_and_running_variances_are_only_mixed(self):
        gossip = ["--set", "gossip={}"]
        self.parley("run", "run.textproto", "--dir", "run", *gossip)
        self.parley("simulate", "run.textproto", "--dir", "sim", *gossip)
        self.assertEqual(*(rounds_of(self.folder / one)[-1]["model_hash"]
                           for one in ("run", "sim")))
        out = self.parley("run", "run.textproto", "--dir", "no", "--set",
                          "gossip={decent_lam {}}", code=2)
        self.assertIn("this gossip algorithm would corrupt", out)

    def test_a_site_fetches_the_file_only_after_approval(self):
        (self.folder / "site").write_text("approval {} max_megabits_per_second: 100")
        state = self.folder / "state"
        with Server(BIN, self.folder / "run.textproto", self.folder / "run",
                    "--set", "cohort.min=1") as server:
            client = self.client(server, "--state", state, "--site-file", self.folder / "site",
                                 stderr=subprocess.PIPE, text=True)
            self.assertTrue(any("waiting for approval" in line for line in client.stderr))
            self.assertFalse((state / "models").exists())
            self.assertIn("ONNX file", self.parley("approve", "--dir", state, "run", "--yes"))
            client.communicate(timeout=60)
            self.assertEqual(server.wait(), 0)
        self.assertTrue(any((state / "models").iterdir()))

    def test_a_client_gets_the_file_once_and_says_what_it_lacks(self):
        def train(folder, **environment):
            with Server(BIN, self.folder / "run.textproto", self.folder / folder) as server:
                clients = [self.client(
                    server, "--data", f"part:{i}", "--state", self.folder / f"state{i}",
                    stderr=subprocess.PIPE, text=True, env=os.environ | environment)
                    for i in range(3)]
                logs = [client.communicate(timeout=60)[1] for client in clients]
                return logs, [client.returncode for client in clients]
        first, codes = train("first")
        self.assertEqual(codes, [0, 0, 0], first)
        self.assertTrue(all("downloaded the run's model file, 17" in log for log in first), first)
        again, codes = train("again")
        self.assertEqual(codes, [0, 0, 0], again)
        self.assertFalse(any("downloaded the run's model file" in log for log in again), again)
        self.same("first", "again")
        lacking, codes = train("lacking", PARLEY_ONNXRUNTIME=str(self.folder / "none.so"))
        self.assertEqual(codes, [1, 1, 1])
        self.assertIn("pip install onnxruntime", lacking[0])


if __name__ == "__main__":
    unittest.main()
