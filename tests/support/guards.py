"""A test case that runs Parley's programs in one folder, for the tests of guards."""

from __future__ import annotations

import functools
import json
import os
import pathlib
import subprocess
import unittest

from folders import TestFolder
from waiting import wait_until

PATIENCE = 120  # seconds, for what takes a few
# Waits for two clients, and then does not end within a test's time.
ENDLESS_RUN = """
model { softmax {} }
data { train { mixture { rows: 60 features: 4 classes: 3 } } partition { parts: 2 } }
local { gd { steps: 1 } step_size { initial: 0.01 } }
stop { rounds: 100000000 }
"""


class GuardTest(unittest.TestCase):
    """Command lines are split at spaces. Subclasses set `bin`."""

    bin: pathlib.Path

    def setUp(self) -> None:
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.cwd = pathlib.Path(temp.name)
        self.wait_until = functools.partial(wait_until, logs=self.cwd)
        self.write("run.textproto", ENDLESS_RUN)

    def write(self, name: str, text: str) -> None:
        """Replaces the file atomically."""
        (self.cwd / "new").write_text(text)
        (self.cwd / "new").replace(self.cwd / name)

    def read(self, name: str) -> str:
        return (self.cwd / name).read_text()

    def call(self, line: str) -> subprocess.CompletedProcess[str]:
        """Runs a program to its end; stdout includes stderr."""
        program, *words = line.split()
        return subprocess.run([str(self.bin / program), *words], cwd=self.cwd, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=PATIENCE,
                              check=False)

    def check_call(self, line: str) -> None:
        done = self.call(line)
        self.assertEqual(done.returncode, 0, f"{line}\n{done.stdout}")

    def start(self, log: str, line: str, pass_fds: tuple[int, ...] = ()) -> subprocess.Popen[bytes]:
        program, *words = line.split()
        with open(self.cwd / log, "w") as file:
            process = subprocess.Popen([str(self.bin / program), *words], cwd=self.cwd, stdout=file,
                                       stderr=file, pass_fds=pass_fds)
        self.addCleanup(self.kill, process)
        return process

    def serve(self, flags: str, log: str = "server.log") -> tuple[subprocess.Popen[bytes], str]:
        """Starts a coordinator, and returns it with its address once it listens."""
        ready, write = os.pipe()
        server = self.start(log, f"parley-server {flags} --ready-fd {write}", (write,))
        os.close(write)
        with os.fdopen(ready) as pipe:
            address = pipe.readline().strip()
        self.assertTrue(address, self.read(log))
        return server, address

    @staticmethod
    def kill(process: subprocess.Popen[bytes]) -> None:
        process.kill()
        process.wait()

    def audited(self, event: str, reason: str = "") -> list[dict[str, str]]:
        """Returns the entries of audit.log for `event` whose reason contains `reason`."""
        lines = self.read("audit.log").splitlines(keepends=True)
        entries = [json.loads(line) for line in lines if line.endswith("\n")]
        return [one for one in entries if one["event"] == event and reason in one["reason"]]


def tls_flags(name: str) -> str:
    """Returns the flags for a certificate that `parley certs` made."""
    return f"--tls-ca certs/ca.pem --tls-cert certs/{name}.pem --tls-key certs/{name}.key"
