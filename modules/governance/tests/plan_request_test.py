#!/usr/bin/python3
"""What a site's administrator reads and decides about a study's plan.

usage: plan_request_test.py BIN_DIR
"""

from __future__ import annotations

import hashlib
import os
import pathlib
import pty
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from site_case import SiteCase  # noqa: E402
from waiting import wait_until  # noqa: E402

SiteCase.bin = pathlib.Path(sys.argv.pop(1)).resolve()
FIT = 'model { logistic {} } local { newton { %s } } data { formula: "sick ~ ward" }'
CURVES = 'describe { weights: "%s" survival { time: "t" } } data { columns: "ward" }'
STUDY = """study { name: "wards" purpose: "Who gets sick?" analysts: "" sites: "north"
  end_date: "2999-12-31" outcomes: "sick" covariates: ["age", "ward"] times: "t"
  derive { name: "t" expression: "age * 2" } analyses: [FIT, DESCRIPTION, SURVIVAL_CURVES] %s }"""
WEIGHTS = 'weights: "w" derive { name: "w" expression: "age / 60" }'


class PlanRequestTest(SiteCase):
    def start_site(self, rules: str = "") -> None:
        self.write("site", "approval {} " + rules)
        self.north = self.client("north", "--site-file", "site")

    def propose(self, terms: str = "", rules: str = "") -> str:
        self.serve()
        self.start_site(rules)
        run = self.submit("first", FIT % "" + STUDY % terms)
        self.await_request("north", "wards")
        return run

    def approve(self, *words: str, code: int = 0) -> str:
        return self.parley("approve", "--dir", "north", *words, code=code)

    def test_weights_are_a_role_and_holds_are_recorded(self) -> None:
        def check_held(text: str) -> None:
            run = self.submit("held", text)
            self.await_request("north", run)
            self.approve(run, "--differences", "accept", code=1)
            self.parley("stop", self.address, "--run", run)
            wait_until(lambda: not self.objects("approve", "north"))
            self.assertRegex(self.parley("record", "--dir", "north"),
                             f"{run} .* held: .*weights do not include age")

        by_age = FIT % 'weights: "age"'
        self.propose()
        self.assertRegex(self.approve("wards", "--yes"), "Weights +not listed")
        self.finish(self.submit("fit", by_age + STUDY % ""))
        self.assertIn('weights: "age"', self.parley("study", "plan", "fit"))
        check_held(CURVES % "age" + STUDY % "")
        run = self.submit("fit", FIT % 'weights: "w"' + STUDY % WEIGHTS)
        self.await_request("north", "wards")
        self.assertIn("Weights, added: w", self.approve("wards", "--yes"))
        self.finish(run)
        check_held(by_age + STUDY % WEIGHTS)

    def test_the_summary_and_the_obstacles(self) -> None:
        self.propose(WEIGHTS + 'covariates: "chol" analyses: [TREES, TRAINING, EVALUATION]',
                     'min_rows: 12 max_leverage: 0.25 models: ["logistic", "trees"]')
        shown = self.approve("wards")
        summary = shown.split("\n\n")[0]
        self.assertRegex(summary + "\n", r"\A(.{1,80}\n){4,8}\Z")
        for fact in ("12 rows", "25 %", "4 persons", "12 events", "predictions", "three or more"):
            self.assertIn(fact, summary)
        self.assertEqual(shown.count("Cannot work"), 3, shown)
        for fact in ("not offer chol", "TREES", "Weighted curves"):
            self.assertIn(fact, shown)
            wait_until(lambda: fact in self.parley("ls", self.address, "--json"))
        # An obstacle disappears with its cause.
        (before,) = self.objects("approve", "north")
        self.north.terminate()
        self.north.wait()
        self.start_site("min_rows: 1")
        wait_until(lambda: [request["id"] != before["id"]
                            for request in self.objects("approve", "north")] == [True])
        self.assertEqual(self.approve("wards").count("Cannot work"), 1)

    def test_the_choice_for_differences(self) -> None:
        self.propose()
        self.north.kill()
        self.north.wait()
        (filed,) = (self.folder / "north/approvals").glob("*.pending")
        # RunRequest.differences, with a text and a person.
        request = filed.read_bytes() + 2 * b"\xaa\x01\x16\x1a\x0b3 lack chol\x21A-PERSON"
        filed.unlink()
        digest = hashlib.sha256(request).hexdigest()[:32]
        filed.with_name(f"{filed.name[:16]}.{digest}.pending").write_bytes(request)
        shown = self.approve("wards")
        self.assertEqual(shown.count("3 lack chol"), 1)
        self.assertRegex(shown.split("\n\n")[1], "^Difference +3 lack chol")
        self.assertIn("leave-out", self.approve("wards", "--differences", "drop", code=2))

        terminal, typed = pty.openpty()
        os.write(terminal, b"drop\nleave-out\ny\n")
        subprocess.run([self.bin / "parley", "approve", "--dir", "north", "wards"], stdin=typed,
                       cwd=self.folder, capture_output=True, timeout=100, check=True)
        self.assertIn("in force is leave-out", self.approve("wards"))
        for flag, choice in (*2 * [("--differences=accept", "accept")], ("--yes", "ask")):
            self.approve("wards", flag)
            self.assertIn(f"in force is {choice}", self.approve("wards"))
        self.assertCountEqual([entry["differences"] for entry in self.entries("north", "wards")],
                              ["leave-out", "accept", "ask"])
        for path in (self.folder / "north/record").iterdir():
            self.assertNotIn(b"A-PERSON", path.read_bytes())


if __name__ == "__main__":
    unittest.main()
