#!/usr/bin/python3
"""The programs as services, by the unit files that Debian's package brings.

usage: service_test.py BIN_DIR
"""

from __future__ import annotations

import pathlib
import subprocess
import sys
import unittest

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(TESTS / "support"))
from folders import TestFolder  # noqa: E402
from processes import rounds_of  # noqa: E402
from service import Service  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
UNITS = TESTS.parent / "packaging/systemd"
ROUNDS = 1000  # they take seconds on any machine
RUN = f"""
model {{ softmax {{}} }}
data {{ train {{ mixture {{ rows: 200 features: 10 classes: 3 }} }} partition {{ parts: 2 }} }}
local {{ sgd {{ batch_size: 10 steps: 3 }} step_size {{ initial: 0.1 }} }}
stop {{ rounds: {ROUNDS} }}
"""


class ServiceTest(unittest.TestCase):
    def setUp(self) -> None:
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.root = pathlib.Path(temp.name)
        (self.root / "etc/parley").mkdir(parents=True)
        self.address = f"unix:{self.root}/socket"

    def service(self, unit: str, flags: str, instance: str = "") -> Service:
        name = f"client-{instance}" if instance else "server"
        (self.root / f"etc/parley/{name}.conf").write_text(f'FLAGS="{flags}"\n')
        service = Service(UNITS / unit, instance, self.root, BIN)
        service.start()
        self.addCleanup(service.close)
        return service

    def client(self, name: str) -> Service:
        return self.service("parley-client@.service", f"--server {self.address}", name)

    def wait_for_rounds(self, count: int) -> None:
        wait_until(lambda: len(rounds_of(self.root / "var/lib/parley/runs/ours")) >= count,
                   f"{count} rounds")

    def serve(self, run: str) -> Service:
        (self.root / "ours.textproto").write_text(run)
        return self.service("parley-server.service",
                            f"--run-file {self.root}/ours.textproto --resume "
                            f"--listen {self.address}")

    def test_a_restart_loses_nothing_and_a_finished_run_stays_so(self) -> None:
        server = self.serve(RUN)
        server.hear(r"STATUS=run ours: waiting for 2 more clients \(0 of 2 registered\)")
        server.hear("WATCHDOG=1")
        one = self.client("one")
        one.hear("STATUS=.*joined run ours at .* as one.*")
        server.hear(r"STATUS=run ours: waiting for 1 more client \(1 of 2 registered\)")
        two = self.client("two")
        self.wait_for_rounds(3)
        server.restart()
        self.wait_for_rounds(6)
        one.restart()
        for service in (server, one, two):
            self.assertFalse(service.is_started_again())
            self.assertEqual(service.process.returncode, 0)
        rounds = rounds_of(self.root / "var/lib/parley/runs/ours")
        self.assertEqual([r["round"] for r in rounds], list(range(1, ROUNDS + 1)))
        self.assertEqual(rounds[-1]["counted"], ["one", "two"])

    def test_clients_of_a_stopped_run_wait_for_the_next(self) -> None:
        server = self.serve(RUN.replace(f"{ROUNDS}", f"{100 * ROUNDS}"))
        clients = [self.client(name) for name in ("one", "two")]
        self.wait_for_rounds(3)
        subprocess.run([BIN / "parley", "stop", self.root / "var/lib/parley/runs/ours"], check=True,
                       stdout=subprocess.DEVNULL)
        self.assertFalse(server.is_started_again())
        for client in clients:
            self.assertTrue(client.is_started_again())

    def test_what_dies_is_started_again_and_what_was_told_to_end_is_not(self) -> None:
        server = self.service("parley-server.service", f"--queue --listen {self.address}")
        server.hear("STATUS=waiting for a run")
        client = self.client("one")
        client.hear("STATUS=the coordinator at .* has no task yet: waiting for a run.*")
        for service in (server, client):
            service.process.kill()
            self.assertTrue(service.is_started_again())
            service.start()
        for service in (server, client):
            service.stop()
            self.assertFalse(service.is_started_again())


if __name__ == "__main__":
    unittest.main(verbosity=2)
