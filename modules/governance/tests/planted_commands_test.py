"""Plants a patient at a default site without a plan, and compares the results of commands."""

from __future__ import annotations

import bisect
import pathlib
import random
import re
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from site_case import SiteCase  # noqa: E402
from waiting import wait_until  # noqa: E402

SITES = ("north", "south", "west")
ROWS = 200
# The values have so many digits that sums do not match by chance.
SECRET = 171.3141592
PRECISE_NUMBER = re.compile(rb"\d+\.\d{7,}")
# The patient is the oldest, and west's only one in the ward icu.
COMMANDS = [
    ("fit", "sbp ~ 1"), ("fit", "sbp ~ 1", "--where", "age < 96"),
    ("fit", "sbp ~ 1", "--site", "west"),
    ("fit", "sbp ~ 1", "--site", "west", "--where", "ward != 'icu'"),
    ("fit", "sbp ~ ward - 1", "--site", "west"), ("fit", "sbp ~ I(age > 95) - 1", "--by-site"),
    ("describe", "--column", "sbp", "--by-site"),
    ("describe", "--column", "sbp", "--table-by", "ward", "--by-site"),
    ("describe", "--column", "sbp", "--where", "age < 96")]


class PlantedCommandsTest(SiteCase):
    def tls(self, name: str) -> tuple[str, ...]:
        files = self.folder / "certs"
        return (f"--tls-ca={files}/ca.pem", f"--tls-cert={files}/{name}.pem",
                f"--tls-key={files}/{name}.key")

    def connect(self, *flags: str) -> None:
        self.parley("certs", "init")
        self.parley("certs", "add", "localhost", "--role", "coordinator")
        self.parley("certs", "add", "ann", "--role", "analyst")
        self.parley("certs", "add", *SITES)
        self.serve(*self.tls("localhost"))
        self.address = self.address.replace("127.0.0.1", "localhost")
        self.credentials = self.tls("ann")
        draw = random.Random(1)
        for site in SITES:
            lines = [f"{draw.randrange(20, 90)},{draw.choice('AB')},{draw.gauss(140, 15):.7f}"
                     for _ in range(ROWS)]
            if site == "west":
                lines[0] = f"97,icu,{SECRET}"
            self.write(f"{site}.csv", "\n".join(["age,ward,sbp", *lines, ""]))
            self.client(site, *self.tls(site), *flags, "--data", f"csv:{site}.csv",
                        own_data=False)
        wait_until(lambda: self.parley("sites", self.address, *self.credentials).count(" idle ")
                   == len(SITES), logs=self.folder)

    def ask(self, command: tuple[str, ...]) -> bool:
        """Returns whether the command succeeds, if west rejects whatever it holds."""
        asker = self.start(self.bin / "parley", *command, self.address, *self.credentials)

        def has_ended() -> bool:
            if any(self.folder.glob("west/approvals/*.pending")):
                for request in self.objects("approve", "west"):
                    self.parley("approve", "--dir", "west", request["run"], "--reject")
            return asker.poll() is not None

        wait_until(has_ended, logs=self.folder)
        return asker.returncode == 0

    def folders_that_reveal(self) -> set[str]:
        """Runs the commands. Returns where a number, or a difference of sums, is the secret."""
        answered = sum(map(self.ask, COMMANDS))
        self.assertGreaterEqual(answered, 4)
        wait_until(lambda: len(list(self.folder.glob("south/results/*.index.json"))) >= 3,
                   logs=self.folder)
        revealing = set()
        for folder in ("runs", *SITES):
            means = {float(number) for file in (self.folder / folder).rglob("*")
                     if file.suffix in (".json", ".jsonl", ".html", ".txt", ".csv", ".run")
                     for number in PRECISE_NUMBER.findall(file.read_bytes())}
            counts = (1, ROWS - 1, ROWS, len(SITES) * ROWS - 1, len(SITES) * ROWS)
            sums = sorted({0.0, *(count * mean for count in counts for mean in means)})
            if any(bisect.bisect(sums, x + SECRET - 1e-7) < bisect.bisect(sums, x + SECRET + 1e-7)
                   for x in sums):
                revealing.add(folder)
        return revealing

    def test_no_folder_reveals_the_patient(self) -> None:
        self.connect()
        self.assertEqual(self.folders_that_reveal(), set())

    def test_the_search_finds_the_patient_at_sites_without_rules(self) -> None:
        self.write("own", "disclosure { off: true }")
        self.connect("--site-file", "own")
        self.assertEqual(self.folders_that_reveal(), {"runs", *SITES})


if __name__ == "__main__":
    SiteCase.bin = pathlib.Path(sys.argv.pop(1)).resolve()
    unittest.main()
