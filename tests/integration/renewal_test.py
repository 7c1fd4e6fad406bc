#!/usr/bin/python3
"""A run whose certificates are renewed again and again, as in a long time that goes
by fast: of all its sites, of the coordinator, and of the authority. Then one site is
shut out.

usage: renewal_test.py BIN_DIR
"""

from __future__ import annotations

import datetime
import functools
import json
import pathlib
import subprocess
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from cut_line import CutLine  # noqa: E402
from folders import TestFolder  # noqa: E402
from processes import Server, metrics_size, rounds_of  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
PATIENCE = 300  # seconds without a round
SITES = ("robot-1", "robot-2", "robot-3")
RUN = """
model { logistic {} features: 2 }
local { gd { steps: 1 } step_size { initial: 0.1 } }
cohort { min: 3 too_few: WAIT }
evaluation { every: 0 }
stop { rounds: 1000000000 }
"""


class RenewalTest(unittest.TestCase):
    def setUp(self) -> None:
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.cwd = pathlib.Path(temp.name)
        self.wait_until = functools.partial(wait_until, seconds=PATIENCE, logs=self.cwd,
                                            progress=lambda: metrics_size(self.cwd))
        self.clients: dict[str, subprocess.Popen[bytes]] = {}
        self.addCleanup(self.kill)
        (self.cwd / "run.textproto").write_text(RUN)
        (self.cwd / "mine.csv").write_text("a,b,ill\n" + "1,2,0\n2,1,1\n" * 5)

    def kill(self) -> None:
        for client in self.clients.values():
            client.kill()
            client.wait()

    def parley(self, line: str) -> str:
        done = subprocess.run([BIN / "parley", *line.split()], cwd=self.cwd, capture_output=True,
                              text=True, timeout=PATIENCE, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def certificates(self) -> dict[str, dict[str, str]]:
        listed = map(json.loads, self.parley("certs list --json").splitlines())
        return {one["name"]: one for one in listed}

    def start(self, site: str) -> None:
        with open(self.cwd / f"{site}.log", "w") as log:
            self.clients[site] = subprocess.Popen(
                [BIN / "parley-client", "--kit", f"certs/{site}.kit", "--data",
                 "csv:mine.csv,target=ill"], cwd=self.cwd, stderr=log)

    def wait_for_rounds(self, more: int) -> None:
        before = len(rounds_of(self.cwd / "run"))
        self.wait_until(lambda: len(rounds_of(self.cwd / "run")) >= before + more)

    def go_through(self, renewals: int) -> float:
        """Returns when the last of the first certificates ends."""
        self.parley("certs init")
        self.parley("certs add localhost --role coordinator --valid 2m")
        self.parley(f"certs add {' '.join(SITES)} --valid 2m")
        first = max(datetime.datetime.fromisoformat(one["end"]).timestamp()
                    for name, one in self.certificates().items() if name != "ca")
        certs = self.cwd / "certs"
        self.server = Server(
            BIN, self.cwd / "run.textproto", self.cwd / "run", "--tls-ca", certs / "ca.pem",
            "--tls-cert", certs / "localhost.pem", "--tls-key", certs / "localhost.key",
            "--tls-crl", certs / "crl.pem", "--log", self.cwd / "coordinator.log")
        self.addCleanup(self.server.__exit__)
        self.line = CutLine(int(self.server.address.rpartition(":")[2])).__enter__()
        self.addCleanup(self.line.__exit__)
        self.parley(f"certs kit {' '.join(SITES)} --address localhost:{self.line.port}")
        for site in SITES:
            self.start(site)
        for i in range(renewals):
            if i == renewals // 2:
                self.parley("certs renew ca")
            self.parley(f"certs renew localhost {' '.join(SITES)}")
            self.parley(f"certs kit {' '.join(SITES)}")
            self.line.cut()
            self.wait_for_rounds(3)
        return first

    def check_all_counted(self) -> None:
        rounds = rounds_of(self.cwd / "run")
        self.assertEqual([r["round"] for r in rounds], list(range(1, len(rounds) + 1)))
        for r in rounds:
            self.assertEqual(sorted(r["counted"]), list(SITES))
        for site, client in self.clients.items():
            self.assertIsNone(client.poll(), site)

    def test_renewed_files_are_taken_up_and_a_revoked_site_is_out(self) -> None:
        self.go_through(renewals=2)
        self.check_all_counted()
        # Its connection stays open: it is the list that ends it.
        revoked = time.monotonic()
        self.parley("certs revoke robot-3")
        log = self.cwd / "robot-3.log"
        self.wait_until(lambda: "was revoked" in log.read_text())
        self.assertLess(time.monotonic() - revoked, 60)

    def test_a_year_that_takes_two_minutes(self) -> None:
        first = self.go_through(renewals=20)
        self.wait_until(lambda: time.time() > first)  # nobody goes by them any more
        self.parley(f"certs renew localhost {' '.join(SITES)}")
        self.parley(f"certs kit {' '.join(SITES)}")
        self.line.cut()
        self.wait_for_rounds(3)
        self.check_all_counted()


if __name__ == "__main__":
    unittest.main()
