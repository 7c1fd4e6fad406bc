"""A base for tests of what a site's administrator sees: a queue, sites and their files."""

from __future__ import annotations

import json
import pathlib
import random
import subprocess
import unittest
from typing import Any

from folders import TestFolder
from processes import Server
from waiting import wait_until

LOCAL = "local { sgd { batch_size: 20 steps: 1 } step_size { initial: 0.1 } }"
TRAIN = "model { logistic {} } data { prepare { auto {} } held_out: 0.2 }" + LOCAL


class SiteCase(unittest.TestCase):
    bin: pathlib.Path  # The test sets it.

    def setUp(self) -> None:
        temp = TestFolder()
        self.addCleanup(temp.cleanup)
        self.folder = pathlib.Path(temp.name)
        self.address = "127.0.0.1:0"
        self.credentials: tuple[str, ...] = ()
        draw = random.Random(1)
        for site in ("north", "south", "west"):
            self.write(f"{site}.csv", "age,ward,sick\n" + "".join(
                f"{draw.gauss(60, 9):.2f},{draw.choice('AB')},{draw.choice(['no', 'yes'])}\n"
                for _ in range(120)))

    def write(self, name: str, text: str) -> pathlib.Path:
        (self.folder / name).write_text(text)
        return self.folder / name

    def serve(self, *flags: str) -> Server:
        """Starts a queue, at the address of the previous one."""
        server = Server(self.bin, None, self.folder / "runs", *flags, listen=self.address)
        self.addCleanup(server.__exit__)
        self.address = server.address
        return server

    def start(self, *words: str | pathlib.Path) -> subprocess.Popen[bytes]:
        process = subprocess.Popen(words, cwd=self.folder, stdout=subprocess.PIPE)
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        return process

    def client(self, name: str, *flags: str, own_data: bool = True) -> subprocess.Popen[bytes]:
        data = ("--data", f"csv:{name}.csv,target=sick") if own_data else ()
        return self.start(self.bin / "parley-client", "--server", self.address, "--name", name,
                          "--state", name, "--log", f"{name}.log", *data, *flags)

    def parley(self, *words: str, code: int = 0, program: str = "parley") -> str:
        """Returns the standard output, followed by the errors if the command is to fail."""
        done = subprocess.run([self.bin / program, *words], cwd=self.folder, text=True, timeout=100,
                              stdin=subprocess.DEVNULL, capture_output=True, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + (done.stderr if code else "")

    def submit(self, name: str, text: str) -> str:
        self.write(name, text)
        return self.parley("submit", name, self.address, *self.credentials).strip()

    def finish(self, run: str) -> None:
        self.parley("watch", self.address, "--run", run, *self.credentials)

    def objects(self, command: str, site: str) -> list[dict[str, Any]]:
        """Returns what `parley approve` or `parley record` lists, once the client has started."""
        wait_until((self.folder / site / "record").exists)
        return list(map(json.loads, self.parley(command, "--dir", site, "--json").splitlines()))

    def entries(self, site: str, run: str) -> list[dict[str, Any]]:
        """Returns a run's entries in the record, without those of its holds."""
        return [entry for entry in self.objects("record", site)
                if entry["run"] == run and not entry["held"]]

    def await_request(self, site: str, run: str) -> None:
        wait_until(lambda: any(request["run"] == run for request in self.objects("approve", site)))
