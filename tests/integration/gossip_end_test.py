#!/usr/bin/python3
"""How a gossip run ends where a peer, or the coordinator too, is gone by then.

usage: gossip_end_test.py BIN_DIR
"""

import contextlib
import json
import pathlib
import re
import socket
import struct
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from peers import LONG, PATIENCE, PeersTest, name, rounds_of, status_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()


def numbers(path):
    """All of a .safetensors file's, which is of float32."""
    text = path.read_bytes()
    begin = 8 + struct.unpack("<Q", text[:8])[0]
    return struct.unpack(f"<{(len(text) - begin) // 4}f", text[begin:])


class GossipEndTest(PeersTest):
    BIN = BIN

    def lose_one_and_the_coordinator(self):
        """Peer 1 dies in the average at the end, of which there is nobody left to leave
        it out: the coordinator died before."""
        self.run_file = self.write(3, rounds=LONG, steps=20, lease=2, edge=1)
        with self.serve(self.run_file, self.folder / "run", back=True) as server:
            self.join_all(3, server.address)
            self.wait_for_rounds(self.folder / "run", 3)
            server.process.kill()
            server.wait()
        with self.held(1):
            for i in (0, 2):
                self.wait_for_log(i, f"round {LONG + 1}: skipping the exact average")
            self.kill(1)

    def expect_mean(self, mean, files):
        """To the precision of float32."""
        columns = zip(*map(numbers, files), strict=True)
        for found, column in zip(numbers(mean), columns, strict=True):
            self.assertAlmostEqual(found, sum(column) / len(files), places=5)

    def own(self, i):
        return self.folder / f"{i}.{name(i)}.safetensors"

    def test_a_coordinator_that_is_back_has_those_that_are_left_average(self):
        self.lose_one_and_the_coordinator()
        with self.serve(self.run_file, self.folder / "run", "--resume", back=True) as server:
            self.ends_well(0, 2)
            self.assertEqual(server.wait(), 0)
        self.assertIn(f"2 peers; {name(1)} did not reconnect", self.rendezvous_log())
        self.assertEqual(status_of(self.folder / "run")["state"], "finished")
        self.assertEqual(len(self.saved_models([0, 2])), 1)
        self.assertFalse(self.own(0).exists())
        # Taken up once more it has nothing to wait for.
        with self.serve(self.run_file, self.folder / "run", "--resume", back=True) as server:
            self.assertEqual(server.wait(), 0)

    def test_without_it_each_keeps_its_model_and_does_not_end_well(self):
        self.lose_one_and_the_coordinator()
        self.ends_alone(0, 2)
        for i in (0, 2):
            self.assertIn(f"parley model average {self.own(i)} FILE...", self.log(i))
            self.assertFalse((self.folder / f"{i}.safetensors").exists())
        files = [self.own(0), self.own(2)]
        self.assertNotEqual(*map(numbers, files))
        self.parley("model", "average", *files, "--out", "mean.safetensors")
        self.expect_mean(self.folder / "mean.safetensors", files)

    def test_the_average_at_the_end_needs_no_graph(self):
        """There is no hypercube of three, so that the membership stays until then."""
        run = self.write(4, "topology { hypercube {} }", rounds=LONG, steps=20, lease=2, edge=1)
        folder = self.folder / "run"
        with self.serve(run, folder) as server:
            self.join_all(4, server.address)
            self.wait_for_rounds(folder, 3)
            self.kill(2)
            with self.slowed(0, 1, 3):  # Otherwise the rounds can end before the lease does.
                self.wait_for_rendezvous("keeping the current list of 4 peers")
            self.ends_well(0, 1, 3)
            self.assertEqual(server.wait(), 0)
        self.assertEqual(status_of(folder)["state"], "finished")
        self.assertEqual(len(self.saved_models([0, 1, 3])), 1)

    def test_everybody_says_that_a_run_has_several_models(self):
        """The peers cannot reach each other: the address that they announce never answers."""
        run = self.write(3, rounds=8, edge=1, extra="cohort { min_to_continue: 1 }")
        folder = self.folder / "run"
        with contextlib.closing(socket.create_server(("127.0.0.1", 0))) as deaf:
            client = self.folder / "client"
            client.write_text(f"""#!/bin/sh
exec {BIN}/parley-client "$@" --peer-address 127.0.0.1:{deaf.getsockname()[1]}
""")
            client.chmod(0o755)
            out = self.parley("run", run, "--dir", "run", "--", str(client), code=1)
        several = "the peers ended with 3 different models: the final averaging failed"
        self.assertIn("run run failed after 8 of 8 rounds: all rounds are done; but " + several,
                      out)
        self.assertFalse((folder / "model.safetensors").exists())
        status = status_of(folder)
        self.assertEqual((status["state"], status["models"]), ("failed", 3))
        self.assertIn(several, status["reason"])
        self.assertEqual(rounds_of(folder)[-1]["metrics"]["models"], 3)
        self.assertIn(several, (folder / "report.html").read_text())
        self.assertIn(several, self.parley("watch", "run", code=1))
        self.assertEqual(json.loads(self.parley("watch", "run", "--json", code=1))["models"], 3)
        self.assertIn(several, (folder / f"{name(0)}.log").read_text())
        # The very command that it names.
        command = re.search(r"into one model, run: (parley model average .*)", out)[1]
        subprocess.run(command, shell=True, check=True, cwd=self.folder, timeout=PATIENCE,
                       env={"PATH": f"{BIN}:/usr/bin:/bin"})
        self.expect_mean(folder / "model.safetensors",
                         [folder / f"model.{name(i)}.safetensors" for i in range(3)])


if __name__ == "__main__":
    unittest.main(verbosity=2)
