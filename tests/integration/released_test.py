#!/usr/bin/python3
"""Runs that released programs left half done go on, and end with their models.

usage: released_test.py BIN_DIR
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RELEASED = pathlib.Path(__file__).resolve().parents[1] / "released"
PATIENCE = 300  # seconds, for what takes a few
FIRST_RECORD = 40  # a byte in a journal's


def flip_bit(path: pathlib.Path, at: int) -> None:
    damaged = bytearray(path.read_bytes())
    damaged[at] ^= 1
    path.write_bytes(damaged)


class ReleasedTest(unittest.TestCase):
    release = "0.1.0"

    def setUp(self) -> None:
        if "avx2" not in pathlib.Path("/proc/cpuinfo").read_text():
            self.skipTest("the models are those of AVX2")
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name, "left")
        shutil.copytree(RELEASED / self.release, self.folder)
        self.expected = json.loads((self.folder / "expected.json").read_text())["models"]
        self.socket = f"unix:{temp.name}/socket"
        self.stack = contextlib.ExitStack()
        self.addCleanup(self.stack.close)

    def start(self, program: str, log: str, *words: str | pathlib.Path) -> subprocess.Popen[bytes]:
        process = subprocess.Popen([BIN / program, *words, "--log", self.folder / log],
                                   env={**os.environ, "PARLEY_ISA": "avx2"})
        self.stack.callback(lambda: (process.kill(), process.wait()))
        return process

    def clients(self) -> list[subprocess.Popen[bytes]]:
        return [self.start("parley-client", f"client-{part}.log", "--server", self.socket,
                           "--name", f"client-{part + 1:04}", "--data", f"part:{part}")
                for part in range(2)]

    def finish(self, run: str, clients: list[subprocess.Popen[bytes]]) -> str:
        """Takes the run up; what the coordinator said."""
        server = self.start("parley-server", "server.log",
                            "--run-file", self.folder / f"{run}.textproto",
                            "--dir", self.folder / run, "--listen", self.socket, "--resume")
        self.assertEqual([p.wait(PATIENCE) for p in (server, *clients)], [0] * 3)
        self.assertEqual(self.model(run), self.expected[run])
        return (self.folder / "server.log").read_text()

    def model(self, run: str) -> str:
        model = (self.folder / run / "model.safetensors").read_bytes()
        return hashlib.sha256(model).hexdigest()[:16]

    def test_a_run_goes_on(self) -> None:
        self.assertNotIn("damaged", self.finish("interrupted", self.clients()))

    def test_steps_go_on_from_the_losses_of_the_last_round(self) -> None:
        self.assertNotIn("damaged", self.finish("normalised", self.clients()))

    def test_a_flipped_bit_in_the_journal_costs_nothing(self) -> None:
        journal = self.folder / "normalised" / "journal"
        flip_bit(journal, FIRST_RECORD)
        damaged = journal.read_bytes()
        saved = int(max(journal.parent.glob("checkpoint-????????")).name[-8:])
        said = self.finish("normalised", self.clients())
        self.assertIn(f"{journal}.damaged-1", said)
        self.assertIn(f"resumes after round {saved}", said)
        self.assertEqual(pathlib.Path(f"{journal}.damaged-1").read_bytes(), damaged)

    def test_local_tensors_go_on(self) -> None:
        self.finish("personal", [
            self.start("personal-client", f"client-{i}.log", "--server", self.socket,
                       "--name", f"client-000{i}", "--state", self.folder / "client_state")
            for i in (1, 2)])

    def test_a_queue_goes_on(self) -> None:
        self.start("parley-server", "server.log", "--queue", "--dir", self.folder / "queue",
                   "--listen", self.socket)
        self.clients()
        wait_until(lambda: not (self.folder / "queue" / "queue").read_text(), "an empty queue",
                   seconds=PATIENCE)
        for run in ("queue/q-1", "queue/q-2", "queue/q-3"):
            self.assertEqual(self.model(run), self.expected[run])

    def test_a_finished_run_is_read(self) -> None:
        def parley(*words: str | pathlib.Path) -> str:
            return subprocess.run([BIN / "parley", *words], capture_output=True, text=True,
                                  env={**os.environ, "PARLEY_ISA": "avx2"}, check=True).stdout

        runs = {run["run"]: run for run in map(
            json.loads, parley("ls", self.folder, "--json").splitlines())}
        self.assertEqual((runs["finished"]["state"], runs["finished"]["rounds"]), ("finished", 30))
        self.assertEqual(runs["normalised"]["state"], "interrupted")
        self.assertIn("30", parley("replay", self.folder / "finished"))  # to the same models


class Released02Test(ReleasedTest):
    release = "0.2.0"


class Released03Test(ReleasedTest):
    release = "0.3.0"


class Released04Test(ReleasedTest):
    release = "0.4.0"
    test_local_tensors_go_on = None  # type: ignore[assignment]  # It has no such run.


class Released05Test(Released04Test):
    release = "0.5.0"


class Released06Test(Released04Test):
    release = "0.6.0"


if __name__ == "__main__":
    unittest.main()
