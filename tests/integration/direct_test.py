#!/usr/bin/python3
"""Runs whose models are large enough for direct connections.

usage: direct_test.py BIN_DIR
"""

from __future__ import annotations

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from certificates import make_certificates  # noqa: E402
from peers import PeersTest, rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
# 1.2 MB of parameters: two chunks.
RUN = """
model { mlp { hidden: 1000 } }
data { train { mixture { rows: 90 features: 300 classes: 3 } } partition { parts: 3 } }
local { sgd { batch_size: 10 steps: 2 } step_size { initial: 0.01 } }
limits { lease_seconds: 60 }
stop { rounds: 12 }
"""
BY_GRPC = ("env", "PARLEY_DIRECT=0")


class DirectTest(PeersTest):
    BIN = BIN

    def simulated(self, text: str) -> tuple[str, bytes]:
        """The run file, and the model that it has to give."""
        run = self.folder / "run.textproto"
        run.write_text(text)
        self.parley("simulate", run, "--dir", "simulated")
        return str(run), (self.folder / "simulated" / "model.safetensors").read_bytes()

    def test_clients_on_either_path_make_the_simulators_model(self) -> None:
        run, expected = self.simulated(RUN)
        make_certificates(self.folder)
        keys = ["--tls-cert", self.folder / "localhost.pem",
                "--tls-key", self.folder / "localhost.key"]
        with self.serve(run, self.folder / "run", *keys) as server:
            address = server.address.replace("127.0.0.1", "localhost")
            for i, prefix in enumerate([(), (), BY_GRPC]):
                self.join(i, address, "--tls-ca", self.folder / "ca.pem", prefix=prefix)
            self.ends_well(0, 1, 2)
            self.assertEqual(server.wait(), 0)
        self.assertEqual((self.folder / "run" / "model.safetensors").read_bytes(), expected)
        self.assertNotIn("direct connection", self.log(0) + self.log(1))

    def test_peers_on_either_path_make_the_simulators_model(self) -> None:
        run, expected = self.simulated(RUN + "gossip { topology { ring {} } edge_seconds: 60 }")
        with self.serve(run, self.folder / "run") as server:
            for i, prefix in enumerate([(), (), BY_GRPC]):
                self.join(i, server.address, prefix=prefix)
            self.ends_well(0, 1, 2)
            self.assertEqual(server.wait(), 0)
        self.assertEqual(sum(r["metrics"]["lost_edges"] for r in rounds_of(server.folder)), 0)
        numbers = slice(-1_200_000, None)  # after the files' notes
        for i in range(3):
            self.assertEqual((self.folder / f"{i}.safetensors").read_bytes()[numbers],
                             expected[numbers])


if __name__ == "__main__":
    unittest.main(verbosity=2)
