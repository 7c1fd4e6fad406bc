#!/usr/bin/python3
"""Commands that wait for a run follow it through a restart or a takeover.

usage: reconnect_test.py BIN_DIR
"""

from __future__ import annotations

import json
import pathlib
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from ports import reserve_port  # noqa: E402
from site_case import LOCAL, SiteCase  # noqa: E402
from waiting import wait_for_text  # noqa: E402

SiteCase.bin = pathlib.Path(sys.argv.pop(1)).resolve()
RUN = LOCAL + """
model { softmax {} } data { train { mixture { rows: 60 features: 2 } } partition { parts: 1 } }
cohort { min: 1 } stop { rounds: 3 }
"""


class ReconnectTest(SiteCase):
    def command(self, name: str, *words: str) -> subprocess.Popen[bytes]:
        """Starts parley with its output in NAME.out and its errors in NAME.log."""
        with open(self.folder / f"{name}.out", "w") as out, \
                open(self.folder / f"{name}.log", "w") as log:
            process = subprocess.Popen([self.bin / "parley", *words], cwd=self.folder,
                                       stdout=out, stderr=log)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def read(self, name: str) -> str:
        return (self.folder / name).read_text()

    def assert_exit(self, name: str, process: subprocess.Popen[bytes], code: int = 0) -> None:
        self.assertEqual(process.wait(200), code, self.read(f"{name}.log"))

    def test_a_restart_at_another_address_is_found_through_the_folder(self) -> None:
        server = self.serve()
        self.write("ours", RUN)
        commands = {
            "submit": self.command("submit", "submit", "ours", "runs", "--watch", "--json")}
        wait_for_text(self.folder / "submit.out", "WAITING")
        commands["watch"] = self.command("watch", "watch", "runs/ours-1")
        commands["logs"] = self.command("logs", "logs", "runs", "--run=ours-1", "--follow")
        wait_for_text(self.folder / "watch.out", "waiting for")
        wait_for_text(self.folder / "logs.out", "\n")
        server.process.terminate()
        self.assertEqual(server.wait(), 0)
        for name in commands:
            wait_for_text(self.folder / f"{name}.log", "disconnected")
        self.address = f"127.0.0.1:{reserve_port()}"
        self.serve()
        self.client("north", own_data=False)
        for name, process in commands.items():
            self.assert_exit(name, process)
        self.assertIn("ours-1 finished", self.read("watch.out"))
        statuses = [json.loads(line) for line in self.read("submit.out").splitlines()]
        self.assertEqual(statuses[-1]["state"], "FINISHED")
        self.assertIn("north joined", self.read("logs.out"))
        self.assertTrue(self.read("runs/ours-1/log").startswith(self.read("logs.out")))

    def test_a_fit_follows_a_takeover_to_the_next_address_of_its_kit(self) -> None:
        ports = [reserve_port(), reserve_port()]
        self.parley("certs", "init")
        self.parley("certs", "add", "localhost", "--role=coordinator")
        self.parley("certs", "add", "north", "south")
        self.parley("certs", "add", "ann", "--role=researcher")
        self.parley("certs", "kit", "north", "south", "ann",
                    *(f"--address=localhost:{port}" for port in ports))
        servers = []
        for port, state in zip(ports, ("is listening", "standing by for")):
            servers.append(self.start(
                self.bin / "parley-server", "--standby", "--queue", "--dir=runs",
                f"--listen=127.0.0.1:{port}", f"--log={port}.log", "--tls-ca=certs/ca.pem",
                "--tls-cert=certs/localhost.pem", "--tls-key=certs/localhost.key"))
            wait_for_text(self.folder / f"{port}.log", state)

        def site(name: str) -> None:
            self.start(self.bin / "parley-client", f"--kit=certs/{name}.kit",
                       f"--data=csv:{name}.csv", f"--log={name}.log")

        site("north")
        question = ("fit", "age ~ ward", "--json")
        fit = self.command("fit", *question, "--kit=certs/ann.kit", "--min-sites=2", "--events")
        wait_for_text(self.folder / "fit.log", "submitted")
        watch = self.command("watch", "watch", "--kit=certs/ann.kit", "--json")
        wait_for_text(self.folder / "watch.out", "fit-1")
        servers[0].kill()
        wait_for_text(self.folder / "fit.log", "reconnected")
        site("south")
        self.assert_exit("fit", fit)
        self.assert_exit("watch", watch)
        events = [json.loads(line) for line in self.read("fit.log").splitlines()]
        changes = [(one["event"], one["run"]) for one in events if one["event"] != "waiting"]
        self.assertEqual(changes,
                         [(name, "fit-1") for name in ("submitted", "disconnected", "reconnected")])
        self.assertIn(f"no runs at localhost:{ports[1]}",
                      self.parley("ls", "--kit=certs/ann.kit", "--tag=unused"))
        undisturbed = json.loads(self.parley(*question, "north.csv", "south.csv"))
        for found, expected in zip(json.loads(self.read("fit.out"))["terms"], undisturbed["terms"],
                                   strict=True):
            self.assertAlmostEqual(found["coefficient"], expected["coefficient"])

    def test_another_run_of_the_same_name_is_not_followed(self) -> None:
        self.address = f"127.0.0.1:{reserve_port()}"
        with self.serve():
            self.submit("ours", RUN)
            watch = self.command("watch", "watch", self.address, "--json")
            wait_for_text(self.folder / "watch.out", "ours-1")
        self.write("runs/ours-1/submit_time", "1000000000\n")  # Runs differ in this time.
        self.serve()
        self.assert_exit("watch", watch, 1)
        self.assertIn("another run named ours-1", self.read("watch.log"))


if __name__ == "__main__":
    unittest.main()
