#!/usr/bin/python3
"""A job that does not fit in memory is refused, and memory grows no faster than the job."""

from __future__ import annotations

import gzip
import os
import pathlib
import resource
import subprocess
import sys
import unittest
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
TRAINING = "local { gd {} step_size { initial: 0.1 } } stop { rounds: 1 }"
LIMIT = 400 << 20


def mixture(rows: int, features: int, model: str = "softmax {}") -> str:
    return (f"model {{ {model} }} data {{ partition {{ parts: 2 }} train {{ mixture {{ "
            f"rows: {rows} features: {features} classes: 3 }} }} }}")


class MemoryTest(unittest.TestCase):
    def setUp(self) -> None:
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        if self.limited(resource.RLIMIT_AS, "parley", "--version").returncode != 0:
            self.skipTest("sanitizers need unlimited address space")

    def write(self, text: str) -> pathlib.Path:
        path = self.folder / "run.textproto"
        path.write_text(f"{text} {TRAINING}")
        return path

    def limited(self, kind: int, program: str, *words: Any) -> subprocess.CompletedProcess[str]:
        return subprocess.run([BIN / program, *words], cwd=self.folder, capture_output=True,
                              text=True, timeout=200,
                              preexec_fn=lambda: resource.setrlimit(kind, (LIMIT, LIMIT)))

    def assert_refused(self, fact: str, *command: Any) -> None:
        for kind in (resource.RLIMIT_AS, resource.RLIMIT_DATA):
            done = self.limited(kind, *command)
            self.assertEqual(done.returncode, 1, done.stderr)
            self.assertIn(fact, done.stderr)

    def test_data_is_refused_before_it_is_loaded(self) -> None:
        simulate = ("parley", "simulate", "--threads", "1")
        self.assert_refused(f"{LIMIT} bytes", *simulate, self.write(mixture(2000, 60000)))
        # These would fit in single precision.
        self.assert_refused("2000 rows", *simulate,
                            self.write(mixture(2000, 30000) + " precision: FLOAT64"))

    def test_failed_allocations_and_threads_end_with_a_message(self) -> None:
        large = self.write(mixture(10, 20000, "mlp { hidden: 8192 }"))
        self.assert_refused("400 MiB", "parley", "simulate", large, "--threads", "1")
        self.assert_refused("400 MiB", "parley-server", "--run-file", large, "--dir", "out",
                            "--listen", "127.0.0.1:0")
        self.assert_refused("400 MiB", "parley", "simulate", self.write(mixture(10, 2)),
                            "--threads", "256")

    def test_a_table_that_grows_too_large(self) -> None:
        """Its one-hot features take 40 kB for each row."""
        rows = "".join(f"c{i},{i % 2}\n" for i in range(10000)) * 2
        (self.folder / "a.csv.gz").write_bytes(gzip.compress(f"x,y\n{rows}".encode()))
        categories = ", ".join(f'"c{i}"' for i in range(10000))
        run = self.write('model { logistic {} } data { partition { parts: 1 } '
                         'train { csv { path: "a.csv.gz" target: "y" } } prepare { '
                         f'column {{ name: "x" text {{ categories: [{categories}] }} }} }} }}')
        self.assert_refused("a.csv.gz", "parley", "simulate", run, "--threads", "1")

    def test_simulated_peers_share_the_list_of_peers(self) -> None:
        def peak(run: pathlib.Path, peers: int) -> int:
            with subprocess.Popen([BIN / "parley", "simulate", run, "--threads", "1", "--clients",
                                   str(peers)], cwd=self.folder, stdout=subprocess.DEVNULL,
                                  stderr=subprocess.DEVNULL) as process:
                _, status, usage = os.wait4(process.pid, 0)
            self.assertEqual(status, 0)
            return usage.ru_maxrss << 10

        for algorithm in ("d_sgd {}", "ad_psgd {}"):
            gossip = f"gossip {{ {algorithm} topology {{ ring {{}} }} }}"
            run = self.write(f"{mixture(3000, 4)} {gossip}")
            # With one double for each pair of peers, it would be 36 kB more.
            self.assertLess((peak(run, 3000) - peak(run, 1500)) / 1500, 30_000, algorithm)


if __name__ == "__main__":
    unittest.main()
