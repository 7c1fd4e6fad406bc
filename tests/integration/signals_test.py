#!/usr/bin/python3
"""The conventions for signals (docs/service.md), in every program that runs for long.

usage: signals_test.py BIN_DIR
"""

import os
import pathlib
import signal
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from consortium import ConsortiumCase  # noqa: E402
from waiting import wait_until  # noqa: E402

RUN = """model { softmax {} } local { gd { steps: 200 } step_size { initial: 0.001 } }
data { train { mixture { rows: 200 features: 10 classes: 3 } } partition { parts: 2 } }
stop { rounds: 100000000 }
"""
RING = "--set 'gossip={topology {ring {}}}'"
KILLED = -signal.SIGTERM
# A command, the file that shows that it is at work, and its exit code after SIGTERM.
TABLE = [
    ("parley-server --queue --dir OUT --listen 127.0.0.1:0", "OUT/endpoint.json", 0),
    ("parley-server --run-file run --dir OUT --listen 127.0.0.1:0", "OUT/endpoint.json", 3),
    ("parley serve OUT --address 127.0.0.1:PORT --http 127.0.0.1:0", "OUT/runs/endpoint.json", 0),
    ("parley-client --server 127.0.0.1:PORT --state OUT", "OUT/name", 0),
    ("parley run run --dir OUT", "OUT/metrics.jsonl", 3),
    (f"parley run run --dir OUT {RING}", "OUT/metrics.jsonl", 3),
    ("parley simulate run --dir OUT", "OUT/metrics.jsonl", KILLED),
]


def processes_in(folder):
    found = []
    for path in pathlib.Path("/proc").glob("[0-9]*"):
        try:
            if (path / "cwd").readlink().is_relative_to(folder):
                found.append(int(path.name))
        except OSError:
            pass
    return found


def is_pending(process, number):
    status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
    return int(status.partition("ShdPnd:")[2].split()[0], 16) >> number - 1 & 1


class SignalsTest(ConsortiumCase):
    bin = pathlib.Path(sys.argv.pop(1)).resolve()

    def job(self, command, file):
        """Starts a command as a script does with `nohup COMMAND &`."""
        self.started += 1
        out = f"out-{self.started}"
        (self.folder / "run").write_text(RUN)
        self.log = self.folder / f"{out}.log"
        words = self.words(command.replace("OUT", out).replace("PORT", str(self.port)))
        with self.log.open("w") as log:
            process = subprocess.Popen(["sh", "-c", 'trap "" HUP INT; exec "$@"', "sh", *words],
                                       cwd=self.folder, env=self.env, stdout=log, stderr=log)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        path = self.folder / file.replace("OUT", out)
        wait_until(lambda: path.exists() and path.stat().st_size, command, logs=self.folder)
        return process

    def send(self, process, number):
        process.send_signal(number)
        wait_until(lambda: process.poll() is not None or not is_pending(process, number), "it")

    def test_a_background_job_outlasts_a_hangup_and_ends_on_sigterm(self):
        for command, file, code in TABLE:
            with self.subTest(command):
                process = self.job(command, file)
                self.send(process, signal.SIGHUP)
                self.assertIsNone(process.poll())
                process.terminate()
                self.assertEqual(process.wait(120), code)
                self.assertNotRegex(self.log.read_text(), r"Hangup|signal 1\b")
                wait_until(lambda: not processes_in(self.folder), "its children's end")

    def test_a_second_signal_waits_for_no_child(self):
        for command, file, _ in TABLE:
            with self.subTest(command):
                process = self.job(command, file)
                for child in set(processes_in(self.folder)) - {process.pid}:
                    os.kill(child, signal.SIGSTOP)
                self.send(process, signal.SIGTERM)
                process.terminate()
                process.wait(120)
                wait_until(lambda: not processes_in(self.folder), "its children's end")


if __name__ == "__main__":
    unittest.main(verbosity=2)
