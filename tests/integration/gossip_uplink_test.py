#!/usr/bin/python3
"""Exact averages over delayed links with BBR, on which a peer's connections take turns.

usage: gossip_uplink_test.py BIN_DIR

Needs root, ip and tc, and is skipped without them. A kernel without BBR uses its default.
"""

import pathlib
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
import network  # noqa: E402
from peers import PATIENCE, PeersTest, name, rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PEERS = 4
REASON = network.why_not()
# The model has 2 MiB, so that its segments travel over direct connections, in two pieces.
RUN = f"""
model {{ mlp {{ hidden: 1024 }} features: 512 classes: 2 }}
data {{ partition {{ parts: {PEERS} }} }}
local {{ gd {{}} step_size {{ initial: 0.1 }} }}
gossip {{ exact_average {{}} edge_seconds: 60 }}
stop {{ rounds: 4 }}
"""


@unittest.skipIf(REASON, REASON)
class UplinkTest(PeersTest):
    BIN = BIN

    def data(self, i: int) -> tuple[str, str]:
        path = self.folder / f"{i}.svm"
        path.write_text(f"0 {i + 1}:1 512:1\n1 {i + 2}:-1\n")
        return "--data", f"libsvm:{path}"

    def hashes(self) -> list[list[str]]:
        self.ends_well(*range(PEERS))
        return [[r["model_hash"] for r in rounds_of(self.folder_of(i))] for i in range(PEERS)]

    def test_models_equal_those_on_loopback(self) -> None:
        (self.folder / "run.textproto").write_text(RUN)
        self.start_list(PEERS, flags=self.data)
        expected = self.hashes()
        self.remove_peers()
        with network.Network(BIN, PEERS, delay=0.01, rate=200e6, seconds=PATIENCE) as net:
            (self.folder / "peers.textproto").write_text("".join(
                f'peers {{ name: "{name(i)}" address: "{net.address(i)}:7000" }}\n'
                for i in range(PEERS)))
            for i in range(PEERS):
                subprocess.run([*net.inside(i), "sh", "-c",
                                "echo bbr > /proc/sys/net/ipv4/tcp_congestion_control"],
                               check=False)
                self.start_peer(i, "--gossip", self.folder / "run.textproto", "--peers-file",
                                self.folder / "peers.textproto", "--index", str(i), "--dir",
                                self.folder_of(i), "--insecure", *self.data(i),
                                prefix=net.inside(i))
            self.assertEqual(self.hashes(), expected)
        self.assertIn("are all-to-all", self.log(0))


if __name__ == "__main__":
    unittest.main(verbosity=2)
