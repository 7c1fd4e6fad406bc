"""Runs the current programs in a copy of what record_runs.py has recorded of a release."""

from __future__ import annotations

import csv
import io
import json
import os
import pathlib
import re
import shutil
import subprocess
import unittest
from collections.abc import Sequence
from typing import Any

from folders import TestFolder
from ports import reserve_port
from processes import Server, rounds_of
from waiting import wait_until

RELEASES = pathlib.Path(__file__).resolve().parents[1] / "released"
SITES = ("north", "south", "west")
PATIENCE = 300  # seconds
# The runs that leave their settings to the defaults, each with the file that has its result.
DEFAULT_RUNS = {
    "default_federated": "default_federated/model.safetensors",
    "default_secure": "default_secure/model.safetensors",
    "default_gossip": "state/default_gossip/north/results/default_gossip.safetensors",
    "default_listed": "default_listed/north/model.safetensors",
}


def site_client(run: str, site: str) -> list[str]:
    """Returns the flags of a site's parley-client, without its coordinator."""
    return ["--name", site, "--data", f"csv:{site}.csv,target=sick",
            "--state", f"state/{run}/{site}"]


def listed_peer(run: str, site: str) -> list[str]:
    """Returns the flags of a site's parley-client in a gossip run without a coordinator."""
    return ["--name", site, "--data", f"csv:{site}.csv,target=sick", "--dir", f"{run}/{site}",
            "--gossip", f"{run}.textproto", "--peers-file", "peers.textproto"]


def rows_of(text: str) -> list[dict[str, str]]:
    return list(csv.DictReader(io.StringIO(text)))


def read_model(path: pathlib.Path) -> tuple[dict[str, str], bytes]:
    """Returns the metadata and the tensors' bytes."""
    data = path.read_bytes()
    end = 8 + int.from_bytes(data[:8], "little")
    return json.loads(data[8:end]).get("__metadata__", {}), data[end:]


@unittest.skipUnless("avx2" in pathlib.Path("/proc/cpuinfo").read_text(), "needs AVX2")
class ReleasedCase(unittest.TestCase):
    bin: pathlib.Path
    released: pathlib.Path  # The release's folder.

    def setUp(self) -> None:
        self.expected = json.loads((self.released / "expected.json").read_text())
        self.folder = pathlib.Path(self.enterContext(TestFolder()), "study")
        os.environ.update(PARLEY_ISA="avx2", PARLEY_HOME=str(self.folder / "nobody"))
        shutil.copytree(self.released, self.folder)
        # Git stores neither empty folders nor private modes.
        for name in self.expected["empty_folders"]:
            (self.folder / name).mkdir(parents=True, exist_ok=True)
        for pattern in ("*.key", "*.kit", "*.ledger", "tokens"):
            for secret in self.folder.rglob(pattern):
                secret.chmod(0o600)
        self.address = f"127.0.0.1:{reserve_port()}"
        self.relocate(self.folder)

    def relocate(self, top: pathlib.Path) -> None:
        """Replaces the recording's folder and address, except under a backup's checksums."""
        for pattern in ("*.textproto", "endpoint.json", "*.kit", "*.invitation.txt"):
            for path in top.rglob(pattern):
                if not path.is_relative_to(self.folder / "backup"):
                    text = path.read_text().replace(self.expected["folder"], str(self.folder))
                    path.write_text(text.replace(self.expected["address"], self.address))

    def parley(self, *words: str, code: int = 0) -> str:
        done = subprocess.run([self.bin / "parley", *words], cwd=self.folder, text=True,
                              capture_output=True, timeout=PATIENCE, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr + self.logs())
        return done.stderr if code else done.stdout

    def start(self, name: str, program: str, *words: str) -> subprocess.Popen[bytes]:
        """Starts one of Parley's programs, or the one at an absolute path."""
        with (self.folder / f"{name}.log").open("w") as log:
            process = subprocess.Popen([self.bin / program, *words], cwd=self.folder, stdout=log,
                                       stderr=log)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def logs(self) -> str:
        return "".join(path.read_text() for path in sorted(self.folder.glob("*.log")))

    def invitation(self, name: str) -> str:
        return (self.folder / f"{name}.invitation.txt").read_text().strip()

    def serve(self, folder: str) -> None:
        hub = self.start("hub", "parley", "serve", folder)
        wait_until(lambda: "live at" in self.logs() or hub.poll(), "the hub", logs=self.folder)

    def finish(self, run: str, *flags: str, clients: dict[str, list[str]] | None = None,
               program: Sequence[str] = ("parley-client",)) -> None:
        """Resumes the run, which must keep its saved rounds and end as with the release."""
        clients = clients or {
            site: ["--data", f"csv:{site}.csv,target=sick", "--state", f"state/{run}/{site}"]
            for site in SITES}
        with Server(self.bin, self.folder / f"{run}.textproto", self.folder / run,
                    *(flags or ["--resume"]), "--log", self.folder / "server.log") as server:
            started = [self.start(name, *program, "--server", server.address, "--name", name,
                                  *words) for name, words in clients.items()]
            wait_until(lambda: (server.folder / "status.json").exists()
                       or any(client.poll() for client in started), "the end of the run",
                       seconds=PATIENCE, logs=self.folder)
            self.assertTrue((server.folder / "status.json").exists(), self.logs())
            self.assertEqual(server.wait(), 0, self.logs())
        self.assertNotIn("damaged", self.logs())
        saved = int(max((self.released / run).glob("checkpoint-????????")).name[-8:])
        rounds = rounds_of(server.folder)
        self.assertEqual(rounds[:saved], rounds_of(self.released / run)[:saved])
        self.assertCountEqual(rounds[-1]["counted"], clients)
        self.check_values(rounds[-1], self.expected["last_round"][run])
        if run in self.expected.get("best_round", ()):
            metadata, _ = read_model(server.folder / "best.safetensors")
            self.assertEqual(int(metadata["parley_round"]), self.expected["best_round"][run])

    def check_values(self, now: Any, then: Any) -> None:
        """Allows for keys that later releases add."""
        if not isinstance(then, dict):
            return self.assertEqual(now, then)
        for key, value in then.items():
            with self.subTest(key=key):
                self.check_values(now[key], value)

    def check_table(self, name: str, *words: str, emptied: tuple[str, ...] = ()) -> None:
        """Allows for columns that later releases add, and expects no values in `emptied`."""
        # The distribution functions may differ in their last digits.
        then, now = (rows_of(re.sub(r"\d+\.\d{12,}", lambda x: f"{float(x[0]):.12g}", text))
                     for text in ((self.released / name).read_text(), self.parley(*words)))
        then = [row | dict.fromkeys(emptied, "") for row in then]
        now = [{key: row[key] for key in then[0]} for row in now]
        # A record orders the runs of one second by their files' times, which git does not keep.
        (self.assertCountEqual if words[0] == "record" else self.assertEqual)(now, then)
