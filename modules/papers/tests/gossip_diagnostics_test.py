#!/usr/bin/python3
"""What is measured and kept of the peers' models: as processes, and simulated.

usage: gossip_diagnostics_test.py BIN_DIR
"""

from __future__ import annotations

import json
import pathlib
import signal
import sys
import unittest
from typing import Any

import numpy as np

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from peers import PeersTest, name, rounds_of  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RING = "topology { ring {} }"
KEEP = " keep_ensemble: true"
# Takes minutes.
ENDLESS = "draws: 1000 rows: 20000 probe { mixture { rows: 20000 features: 30 classes: 5 } }"


def asking(options: str = "rows: 100") -> str:
    return f"diagnostics {{ average_direction {{ {options} }} }}"


def measured(folder: pathlib.Path) -> dict[int, Any]:
    return {r["round"]: r["average_direction"] for r in rounds_of(folder)
            if "average_direction" in r}


def kept(folder: pathlib.Path) -> dict[str, bytes]:
    return {str(path.relative_to(folder)): path.read_bytes()
            for path in folder.glob("ensemble/*/*")}


def parse(file: bytes) -> tuple[dict[str, str], Any]:
    """The notes and the numbers of a model in float32."""
    end = 8 + int.from_bytes(file[:8], "little")
    numbers = np.frombuffer(file[end:], "<f4").astype(float)
    return json.loads(file[8:end]).get("__metadata__"), numbers


class GossipDiagnosticsTest(PeersTest):
    BIN: Any = BIN

    def made(self, command: str, run: str, *words: str) -> pathlib.Path:
        folder: pathlib.Path = self.folder / f"made-{len(list(self.folder.glob('made-*')))}"
        self.parley(command, run, "--dir", folder, *words)
        return folder

    def test_consensus_and_the_last_hash_are_the_simulators(self) -> None:
        for gossip in (RING + " d_sgd { order: ADAPT_THEN_COMBINE }",
                       RING + " choco { top { share: 0.2 } }",
                       "topology { static_exponential {} } push_sum {}"):
            with self.subTest(gossip):
                run = self.write(5, gossip, rounds=4)
                ran, simulated = (rounds_of(self.made(command, run))
                                  for command in ("run", "simulate"))
                self.assertEqual(len(ran), 4)
                for a, b in zip(ran, simulated):
                    self.assertAlmostEqual(a["metrics"]["consensus"] / b["metrics"]["consensus"],
                                           1, delta=0.1)
                self.assertEqual("contraction" in ran[-1]["metrics"], "choco" not in gossip)
                self.assertEqual(ran[-1]["model_hash"], simulated[-1]["model_hash"])

    def test_processes_measure_what_the_simulator_does_and_change_no_bit(self) -> None:
        for gossip in (RING, "push_sum {} average_every: 3", RING + " choco {}",
                       "exact_average {}"):
            with self.subTest(gossip):
                plain = self.tensors_in(self.made("simulate", self.write(4, gossip))
                                        / "model.safetensors")
                run = self.write(4, gossip + KEEP, extra=asking())
                ran, simulated = self.made("run", run), self.made("simulate", run)
                self.assertEqual(list(measured(ran)), [1, 2, 4, 6, 8])
                self.assertEqual(measured(ran), measured(simulated))
                self.assertEqual(sorted(kept(ran)),
                                 [f"ensemble/end/{name(i)}.safetensors" for i in range(4)])
                self.assertEqual(kept(ran), kept(simulated))
                for folder in (ran, simulated):
                    self.assertEqual(self.tensors_in(folder / "model.safetensors"), plain)

    def test_the_first_peer_of_a_list_writes_them(self) -> None:
        simulated = self.made("simulate",
                              self.write(4, RING + KEEP, extra=asking("rows: 100 every: 3")))
        self.start_list(4)
        self.ends_well(0, 1, 2, 3)
        self.assertEqual(list(measured(simulated)), [3, 6, 8])
        self.assertEqual([measured(self.folder_of(i)) for i in range(4)],
                         [measured(simulated), {}, {}, {}])
        for i in range(4):
            own = f"ensemble/end/{name(i)}.safetensors"
            self.assertEqual(kept(self.folder_of(i)), {own: kept(simulated)[own]})
            self.assertEqual(self.model(i), (simulated / "model.safetensors").read_bytes())

    def test_the_ensembles_are_the_models_before_the_decay_and_the_average(self) -> None:
        run = self.write(4, RING + KEEP, extra=asking("every: 5 draws: 0"))
        decay = ("--set", "local.step_size.step_decay.at_rounds=[5,7]")
        ran = self.made("run", run, *decay)
        files = kept(ran)
        self.assertEqual(files, kept(self.made("simulate", run, *decay)))
        for when, round in (("before_decay", 5), ("end", 8)):
            notes, models = zip(*(parse(files[f"ensemble/{when}/{name(i)}.safetensors"])
                                  for i in range(4)))
            self.assertEqual({note["parley_round"] for note in notes}, {str(round)})
            self.assertAlmostEqual(np.var(models, axis=0).sum(), measured(ran)[round]["consensus"],
                                   places=12)
        np.testing.assert_allclose(np.mean(models, axis=0),
                                   parse((ran / "model.safetensors").read_bytes())[1], atol=1e-6)
        last = rounds_of(ran)[-1]
        self.assertAlmostEqual(last["average_direction"]["loss"], last["test_set"]["loss"],
                               places=5)
        np.testing.assert_allclose([peer["loss"] for peer in last["average_direction"]["peers"]],
                                   [peer["loss"] for peer in last["evaluations"]], rtol=1e-5)
        pairs = self.made("run", self.write(4, RING + KEEP + " ad_psgd {}"), *decay)
        self.assertEqual(sorted(kept(pairs)), sorted(files))

    def test_the_next_peer_measures_when_the_first_is_killed(self) -> None:
        run = self.write(4, rounds=10**6, lease=2, edge=3, extra=asking("rows: 100 every: 5"))
        folder = self.folder / "run"

        def has_measured(*peers: int) -> bool:
            return any([peer["name"] for peer in found["peers"]] == [name(i) for i in peers]
                       for found in measured(folder).values())

        with self.serve(run, folder) as server:
            self.join_all(4, server.address)
            self.wait_until(lambda: has_measured(0, 1, 2, 3), "a measurement")
            self.kill(0)
            self.wait_until(lambda: has_measured(1, 2, 3), "a measurement without the first peer")

    def test_a_measurement_ends_when_the_run_or_the_site_says(self) -> None:
        site = self.folder / "site.textproto"
        site.write_text("max_task_minutes: 0.02")
        for options, flags, limit in ((" wait_seconds: 0.2", (), "wait_seconds"),
                                      ("", ("--site-file", site), "max_task_minutes")):
            self.write(2, rounds=1, steps=1, extra=asking(ENDLESS + options))
            self.start_list(2, lambda i: flags)
            self.ends_well(0, 1)
            self.assertRegex(self.log(0) + self.log(1),
                             f"round 1: skipping diagnostics.average_direction: .*{limit}")
            self.assertEqual(measured(self.folder_of(0)), {})
            self.remove_peers()

    def test_a_second_signal_ends_a_peer_that_measures(self) -> None:
        run = pathlib.Path(self.write(2, RING + KEEP, extra=asking(ENDLESS)))
        run.write_text(run.read_text().replace("initial:", "over_rounds {} initial:"))
        self.start_list(2)
        for i in range(2):
            self.wait_for_log(i, "saved this peer's model after round 1")
        self.peers[0].send_signal(signal.SIGTERM)
        self.wait_for_log(0, "a second signal")
        self.peers[0].send_signal(signal.SIGINT)
        self.ends_well(0)
        self.assertEqual(measured(self.folder_of(0)), {})

    def test_the_first_peer_holds_to_its_limits_whatever_the_run_says(self) -> None:
        probe = self.write_rows("probe.libsvm", range(5))
        run = self.write(2, extra=asking(f'probe {{ libsvm {{ path: "{probe}" }} }}'))
        self.assertEqual(measured(self.made("simulate", run))[8]["rows"], 300)
        (self.folder / "root").mkdir()
        for flag, value in (("--data-root", self.folder / "root"), ("--max-model-bytes", "10000")):
            with self.subTest(flag), self.serve(run, self.folder / flag.strip("-")) as server:
                self.join(0, server.address, flag, value)
                self.join(1, server.address)
                self.assertEqual(self.ends(0), 1)
                self.assertRegex(self.log(0), f"diagnostics.average_direction.*{flag}")
                self.wait_for_rendezvous(flag)
                self.kill(1)
        probe.unlink()
        self.assertIn("probe.libsvm: No such file", self.parley("run", run, code=2))


if __name__ == "__main__":
    unittest.main()
