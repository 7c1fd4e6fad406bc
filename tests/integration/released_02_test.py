#!/usr/bin/python3
"""Formats that Parley 0.2 introduced still open: exported models, preparations, certificates.

usage: released_02_test.py BIN_DIR
"""

import csv
import hashlib
import io
import json
import os
import pathlib
import shutil
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402
from processes import Server, rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RELEASED = pathlib.Path(__file__).resolve().parents[1] / "released" / "0.2.0"
EXPECTED = json.loads((RELEASED / "expected.json").read_text())
RECORDED_IN = "/srv/study"
PATIENCE = 300  # seconds
HAS_RUNTIME = any(pathlib.Path(os.environ.get("PARLEY_ONNXRUNTIME", "/none")).glob("*.so*"))


class Released02Test(unittest.TestCase):
    def setUp(self):
        os.environ["PARLEY_ISA"] = "avx2"
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name, "study")
        shutil.copytree(RELEASED, self.folder)
        for endpoint in self.folder.glob("*/endpoint.json"):
            endpoint.write_text(endpoint.read_text().replace(RECORDED_IN, str(self.folder)))
        for secret in (*self.folder.glob("certs/*.key"), *self.folder.glob("certs/*.kit")):
            secret.chmod(0o600)  # Git does not store this mode.

    def run_program(self, program, *words, succeeds=True):
        done = subprocess.run([BIN / program, *words], cwd=self.folder, capture_output=True,
                              text=True, timeout=PATIENCE, check=False)
        self.assertEqual(done.returncode == 0, succeeds, done.stdout + done.stderr)
        return done.stdout if succeeds else done.stderr

    def resume(self, run):
        return Server(BIN, None, self.folder / run, "--resume", "--set", "stop.rounds=6")

    def train_to_round_six(self, run, data):
        with self.resume(run) as server:
            self.run_program("parley-client", "--server", server.address, "--name", "north",
                             "--data", data)
            self.assertEqual(server.wait(), 0)

    def check_predictions(self, run, data):
        now = list(csv.DictReader(io.StringIO(self.run_program("parley", "predict", run, data))))
        then = list(csv.DictReader(
            io.StringIO((self.folder / f"{run}.predictions.csv").read_text())))
        self.assertEqual(len(now), len(then))
        for row, expected in zip(now, then):
            for column, value in expected.items():
                if column.startswith("p("):
                    self.assertAlmostEqual(float(row[column]), float(value), delta=1e-5)
                else:
                    self.assertEqual(row[column], value)

    @unittest.skipUnless("avx2" in pathlib.Path("/proc/cpuinfo").read_text(), "needs AVX2")
    def test_prepared_run_predicts_and_resumes(self):
        self.check_predictions("prepared", "patients.csv")
        self.train_to_round_six("prepared", "csv:patients.csv,target=outcome")
        model = (self.folder / "prepared" / "model.safetensors").read_bytes()
        self.assertEqual(hashlib.sha256(model).hexdigest()[:16], EXPECTED["models"]["prepared"])

    @unittest.skipUnless(HAS_RUNTIME, "there is no ONNX Runtime in PARLEY_ONNXRUNTIME")
    def test_exported_model_predicts_and_resumes(self):
        self.check_predictions("exported", "arrays:pictures.npz")
        self.train_to_round_six("exported", "arrays:pictures.npz")
        self.assertAlmostEqual(rounds_of(self.folder / "exported")[-1]["train_loss"],
                               EXPECTED["train_loss"]["exported"], delta=1e-5)

    def test_resumed_run_admits_the_kit_and_refuses_the_revoked_certificate(self):
        with self.resume("guarded") as server:
            address = "localhost:" + server.address.rpartition(":")[2]
            gone = subprocess.Popen(
                [BIN / "parley-client", "--server", address, "--name", "gone", "--tls-ca",
                 "certs/ca.pem", "--tls-cert", "certs/gone.pem", "--tls-key", "certs/gone.key",
                 "--max-offline", "60"],
                cwd=self.folder, stderr=subprocess.PIPE, text=True)
            with gone:
                log = next((line for line in gone.stderr if "revoked" in line or "joined" in line),
                           "no verdict")
                gone.kill()
            self.assertIn("revoked", log)
            self.run_program("parley-client", "--kit", "certs/north.kit", "--server", address)
            self.assertEqual(server.wait(), 0)
        self.assertEqual(len(rounds_of(self.folder / "guarded")), 6)
        self.assertIn("north", (self.folder / "audit.log").read_text())

    def test_authority_issues_and_revokes(self):
        self.run_program("parley", "certs", "add", "south")
        self.run_program("parley", "certs", "revoke", "north")
        verdicts = {name: subprocess.run(
            ["openssl", "verify", "-crl_check", "-CAfile", "ca.pem", "-CRLfile", "crl.pem",
             f"{name}.pem"], cwd=self.folder / "certs", capture_output=True,
            check=False).returncode == 0 for name in ("gone", "north", "south", "localhost")}
        self.assertEqual(verdicts,
                         {"gone": False, "north": False, "south": True, "localhost": True})


if __name__ == "__main__":
    unittest.main()
