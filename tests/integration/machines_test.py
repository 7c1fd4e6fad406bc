#!/usr/bin/python3
"""The runs of docs/by-hand.md on a coordinator's machine and four clients',
by the page's own commands: five addresses on a network of 100 Mb/s and 20 ms.
The last client has an address that nobody else knows; the second one's link is
cut for a while.

usage: machines_test.py BIN_DIR

Needs root, ip, tc and nft, and is skipped where they are not there.
"""

from __future__ import annotations

import os
import pathlib
import random
import re
import subprocess
import sys
import unittest
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
import network  # noqa: E402
from machines import make_certificates, write_csv  # noqa: E402
from manual import Page  # noqa: E402
from peers import PATIENCE, PeersTest, rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
COORDINATOR = "coordinator.example"
CLIENTS = ("robot-1", "robot-2", "robot-3", "robot-4")
CUT, HIDDEN, GATE = "robot-2", "robot-4", "gate.example"
HOSTS = (COORDINATOR, *CLIENTS[:3], GATE)
PEER_PORT = 7071
REASON = network.why_not("nft")


@unittest.skipIf(REASON, REASON)
class MachinesTest(PeersTest):
    def setUp(self) -> None:
        super().setUp()
        self.net = network.Network(BIN, len(HOSTS), delay=0.02, rate=100e6, seconds=PATIENCE,
                                   names=HOSTS)
        self.net.__enter__()
        self.addCleanup(self.net.__exit__)
        self.inside = {host: self.net.inside(i) for i, host in enumerate(HOSTS)}
        self.inside[HIDDEN] = self.net.hide(HOSTS.index(GATE), [PEER_PORT])
        make_certificates(BIN, self.folder, COORDINATOR, CLIENTS)
        for host in CLIENTS:
            write_csv(self.folder / host / "north.csv", random.Random(host))

    def run_on(self, host: str, command: str) -> subprocess.Popen[bytes]:
        """As typed in a shell there."""
        with open(self.folder / f"{host}.log", "w") as log:
            process: subprocess.Popen[bytes] = self.popen(
                *self.inside[host], "sh", "-c", f"exec {command.strip()}", cwd=self.folder / host,
                stdout=log, stderr=log, env={**os.environ, "PATH": f"{BIN}:{os.environ['PATH']}"})
        return process

    def said(self, host: str) -> str:
        return (self.folder / f"{host}.log").read_text()

    def start(self, run: str, server: str, client: str, hidden: str = "") -> None:
        """The page's run, on all machines, with more words behind the commands."""
        page = Page("docs/by-hand.md")
        self.results = self.folder / COORDINATOR / "runs" / run
        (self.folder / COORDINATOR / f"{run}.textproto").write_text(
            page.block(f"# {run}.textproto").text.replace("parts: 2", "parts: 4"))
        command = page.block("parley-server").text.replace("ours", run)
        self.started = {COORDINATOR: self.run_on(COORDINATOR, f"{command.strip()} {server}")}
        command = page.block("parley-client --kit").commands()[0]
        for host in CLIENTS:
            own = re.sub(r"north(?!\.csv)", host, command)
            self.started[host] = self.run_on(
                host, f"{own} {client} {hidden if host == HIDDEN else ''}")

    def cut_after(self, rounds: int) -> None:
        """Cuts a client off until the coordinator has noticed its loss."""
        self.wait_for_rounds(self.results, rounds)
        self.net.cut(HOSTS.index(CUT))
        self.wait_until(lambda: f"{CUT} is lost" in self.said(COORDINATOR), "the loss")
        self.net.mend(HOSTS.index(CUT))

    def all_end_well(self) -> list[Any]:
        for host, process in self.started.items():
            self.assertEqual(process.wait(PATIENCE), 0, f"{host}\n{self.said(host)}")
        return list(rounds_of(self.results))

    def test_training_goes_on_once_a_link_is_back(self) -> None:
        # With all four it goes on, and so not without the one that is cut off.
        self.start("ours", "--set cohort.min=4 --set cohort.too_few=WAIT "
                   "--set limits.lease_seconds=3", "")
        self.cut_after(2)
        rounds = self.all_end_well()
        self.assertEqual(sorted(rounds[-1]["counted"]), list(CLIENTS))
        self.assertEqual(self.said(CUT).count("joined run ours"), 2, self.said(CUT))

    def test_so_does_gossip_among_all(self) -> None:
        server = "--set limits.lease_seconds=3 --set gossip.edge_seconds=3 --set stop.rounds=60"
        self.start("ring", server, "--save-model a.safetensors",
                   f"--peer-listen 0.0.0.0:{PEER_PORT} --peer-address {GATE}:{PEER_PORT}")
        self.cut_after(2)
        self.all_end_well()
        models = {(self.folder / host / "a.safetensors").read_bytes() for host in CLIENTS}
        self.assertEqual(len(models), 1)
        for host in CLIENTS[:3]:
            self.assertIn(f"announcing this peer at {self.net.address(HOSTS.index(host))}:",
                          self.said(host))


if __name__ == "__main__":
    unittest.main(verbosity=2)
