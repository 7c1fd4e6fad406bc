#!/usr/bin/python3
"""Gossip with peers that accept no connections.

usage: gossip_nat_test.py BIN_DIR
"""

import pathlib
import socket
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from peers import PeersTest, name, rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()


class GossipNatTest(PeersTest):
    BIN = BIN

    def dead_address(self, silent=False):
        """An address that refuses connections or, like most firewalls, never answers."""
        port = self.enterContext(socket.socket())
        port.bind(("127.0.0.1", 0))
        if silent:
            port.listen()
        return f"127.0.0.1:{port.getsockname()[1]}"

    def test_peers_behind_nat_give_the_simulated_model(self):
        run = self.write(4, lease=30)
        with self.serve(run, self.folder / "run") as server:
            self.join(0, server.address)
            self.join(1, server.address, "--peer-address", self.dead_address())
            self.join(2, server.address)
            self.join(3, server.address, "--peer-address", self.dead_address(silent=True))
            self.ends_well(0, 1, 2, 3)
            self.assertEqual(server.wait(), 0)
        self.parley("simulate", run, "--dir", "simulated")
        self.assertEqual(self.saved_models(range(4)),
                         {self.tensors_in("simulated/model.safetensors")})

    def test_either_plan_of_the_average_gives_the_simulated_model(self):
        run = self.write(4, "exact_average {}", rounds=30, steps=1, lease=30)
        self.parley("simulate", run, "--dir", "simulated")
        for allowed, plan in (("1", "exact averages are all-to-all"),
                              ("0", f"follow the ring, because {name(1)} supports only the ring")):
            with self.serve(run, self.folder / f"run-{allowed}") as server:
                for i in range(4):
                    self.join(i, server.address,
                              prefix=("env", f"PARLEY_ALL_TO_ALL={allowed if i == 1 else 1}"))
                self.ends_well(0, 1, 2, 3)
                self.assertEqual(server.wait(), 0)
            self.assertIn(plan, self.log(0))
            self.assertEqual(self.saved_models(range(4)),
                             {self.tensors_in("simulated/model.safetensors")})

    def test_neighbours_without_a_link_say_so_before_they_train(self):
        addresses = [self.dead_address(), self.dead_address()]
        with self.serve(self.write(2, lease=30), self.folder / "run") as server:
            for i in range(2):
                self.join(i, server.address, "--peer-address", addresses[i])
            for i in range(2):
                problem = f"cannot reach its neighbour {name(1 - i)} at {addresses[1 - i]}"
                self.wait_for_log(i, problem)
                self.wait_until(lambda text=problem: text in self.rendezvous_log(), problem)
            self.wait_until(
                lambda: addresses[1] in self.parley("ls", server.address, "--json"), "the status")
            self.assertEqual(rounds_of(self.folder / "run"), [])


if __name__ == "__main__":
    unittest.main()
