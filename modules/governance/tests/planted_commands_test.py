"""Plants a patient at a default site without a plan, and compares the results of commands."""

from __future__ import annotations

import bisect
import csv
import pathlib
import random
import re
import sys
import unittest
from collections.abc import Callable

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from site_case import SiteCase  # noqa: E402
from waiting import wait_until  # noqa: E402

SITES = ("north", "south", "west")
ROWS = 200
# The values have so many digits that sums do not match by chance.
SECRET = 171.3141592
PRECISE_NUMBER = re.compile(rb"\d+\.\d{7,}")
RIDGE = "local { newton { ridge: 1e-12 } }"
# The patient is the oldest, and west's only one in the ward icu.
COMMANDS = [
    ("fit", "sbp ~ 1"), ("fit", "sbp ~ 1", "--where", "age < 96"),
    ("fit", "sbp ~ 1", "--site", "west"),
    ("fit", "sbp ~ 1", "--site", "west", "--where", "ward != 'icu'"),
    ("fit", "sbp ~ ward - 1", "--site", "west"), ("fit", "sbp ~ I(age > 95) - 1", "--by-site"),
    ("describe", "--column", "sbp", "--by-site"),
    ("describe", "--column", "sbp", "--table-by", "ward", "--by-site"),
    ("describe", "--column", "sbp", "--where", "age < 96")]

Table = Callable[[str, random.Random], list[str]]


def usual_table(site: str, draw: random.Random) -> list[str]:
    lines = [f"{draw.randrange(20, 90)},{draw.choice('AB')},{draw.gauss(140, 15):.7f}"
             for _ in range(ROWS)]
    if site == "west":
        lines[0] = f"97,icu,{SECRET}"
    return ["age,ward,sbp", *lines]


def table_with_twins(site: str, draw: random.Random) -> list[str]:
    """West is too small to leave anybody out. Each column has many persons of each kind.

    But only the patient has smoked without being a smoker, has another dose than that of the
    arm, and has a total that is slightly more than its parts. The patient also shares a gene
    with one of south, so that neither site sees the pair.
    """
    lines = []
    for i in range(20 if site == "west" else ROWS):
        smoker, arm = draw.choice(["never", "daily"]), draw.choice(["drug", "placebo"])
        left, right = draw.randrange(100), draw.randrange(100)
        lines.append(f"{smoker},{smoker},{arm},{50 * (arm == 'drug')},{left},{right},"
                     f"{left + right},{'icu' if i < 30 and site == 'north' else 'A'},"
                     f"{int(i == 0 and site == 'south')},{draw.gauss(140, 5):.7f}")
    if site == "west":
        lines[0] = f"never,daily,drug,120,50,50,100.0001,icu,1,{SECRET}"
    return ["smoker,smoked,arm,dose,left,right,total,ward,gene,sbp", *lines]


class PlantedCommandsTest(SiteCase):
    def tls(self, name: str) -> tuple[str, ...]:
        files = self.folder / "certs"
        return (f"--tls-ca={files}/ca.pem", f"--tls-cert={files}/{name}.pem",
                f"--tls-key={files}/{name}.key")

    def pin(self, site: str) -> None:
        keys = {name: re.findall(r"sha256:\w+", self.parley(
            "certs", "fingerprint", f"certs/{name}.pem"))[0] for name in SITES if name != site}
        (self.folder / site).mkdir()
        self.write(f"{site}/pins.textproto", "secure_sum {%s}" % "".join(
            f'sites {{ name: "{name}" key: "{key}" }}' for name, key in keys.items()))

    def connect(self, *flags: str, table: Table = usual_table, pins: bool = False) -> None:
        self.parley("certs", "init")
        self.parley("certs", "add", "localhost", "--role", "coordinator")
        self.parley("certs", "add", "ann", "--role", "analyst")
        self.parley("certs", "add", *SITES)
        self.serve(*self.tls("localhost"))
        self.address = self.address.replace("127.0.0.1", "localhost")
        self.credentials = self.tls("ann")
        draw = random.Random(1)
        for site in SITES:
            self.write(f"{site}.csv", "\n".join([*table(site, draw), ""]))
            if pins:
                self.pin(site)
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

    def training(self, *columns: str, method: str = RIDGE) -> tuple[str, ...]:
        """Returns a command for whose columns west needs the other sites' rows."""
        self.write("r", """
            model { linear_regression {} } %s cohort { min: 3 }
            data { outcome: "sbp" columns: %s prepare { auto {} } }"""
                   % (method, ["left", "right", "total", *columns]))
        return ("submit", "--watch", "r")

    def is_held(self, command: tuple[str, ...]) -> bool:
        before = len(self.objects("approve", "west"))
        asker = self.start(self.bin / "parley", *command, self.address, *self.credentials)
        wait_until(lambda: asker.poll() is not None
                   or len(self.objects("approve", "west")) > before, logs=self.folder)
        return asker.poll() is None

    def test_pinned_sites_train_no_model_that_fits_the_patient(self) -> None:
        self.connect(table=table_with_twins, pins=True)
        self.assertTrue(self.ask(self.training("smoked", "smoker", "arm", "dose", "ward")))
        # A model with a feature for the patient would predict the secret.
        patient = next(csv.DictReader(
            self.parley("predict", "runs/r-1", "west.csv").splitlines()[:2]))
        self.assertLess(float(patient["prediction"]), 145)
        self.assertIn("lacks features of dose, smoker, total",
                      (self.folder / "runs/r-1/provenance.json").read_text())

    def test_pinned_sites_train_no_model_that_fits_two_patients_of_two_sites(self) -> None:
        self.connect(table=table_with_twins, pins=True)
        said = self.parley(*self.training("gene"), self.address, *self.credentials, code=1)
        self.assertRegex(said, r"gene,\s+total\s+would\s+reveal")

    def test_pinned_sites_give_no_second_weighting_of_the_sites(self) -> None:
        """Two weightings of the ward's sums at north and west would give west's patient."""
        self.connect(table=table_with_twins, pins=True)
        step = "local { %s step_size { initial: 0.1 } } stop { rounds: 1 } aggregation { %s {} }"
        for method in (step % ("gd {}", "uniform"), step % ("gd { steps: 50 }", "fed_avg")):
            self.assertFalse(self.ask(self.training("ward", method=method)))
        for site in SITES:  # The refused runs would otherwise cause a hold.
            (self.folder / site / "row-history").unlink()
        self.assertTrue(self.ask(self.training("ward", method=step % ("gd {}", "fed_avg"))))
        self.assertTrue(self.is_held(self.training("ward", method=step % ("sgd {}", "pooled"))))

    def test_pinned_sites_hold_what_could_be_subtracted_from_their_model(self) -> None:
        self.connect(table=table_with_twins, pins=True)
        self.assertTrue(self.ask(self.training("smoker")))
        self.assertTrue(self.is_held(self.training("smoked")))
        self.assertTrue(self.is_held(("describe", "--column", "sbp", "--table-by", "smoked")))
        self.assertTrue(self.is_held(("fit", "sbp ~ smoked")))


if __name__ == "__main__":
    SiteCase.bin = pathlib.Path(sys.argv.pop(1)).resolve()
    unittest.main()
