#!/usr/bin/python3
"""Runs on the sites' own tables that must fail at once, because their model would be bad.

usage: short_runs_test.py BIN_DIR
"""

import pathlib
import random
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from site_case import SiteCase  # noqa: E402

SiteCase.bin = pathlib.Path(sys.argv.pop(1)).resolve()
TABLES = ["north.csv", "south.csv", "west.csv"]


class ShortRunsTest(SiteCase):
    def write_tables(self, columns=6, scale=1, outcome_scale=1):
        """Only the last site has the scales. The columns share a factor."""
        for table in TABLES:
            draw, lines = random.Random(table), [",".join("abcdef"[:columns]) + ",y"]
            x_scale, y_scale = (scale, outcome_scale) if table == TABLES[-1] else (1, 1)
            for _ in range(200):
                common = draw.gauss(0, 1)
                row = [x_scale * (common + draw.gauss(0, 0.3)) for _ in range(columns)]
                lines.append(",".join(f"{x:.3f}" for x in [*row, y_scale * common]))
            self.write(table, "\n".join(lines) + "\n")

    def run_with(self, step_size, rounds, more="", code=1):
        self.write("run.textproto", "model { linear_regression {} } "
                   f"local {{ gd {{ steps: 3 }} step_size {{ initial: {step_size} }} }} "
                   f"stop {{ rounds: {rounds} }} {more}")
        said = self.parley("run", "run.textproto", *TABLES, "--target", "y", code=code)
        return " ".join(said.split())

    def test_a_run_of_one_or_two_rounds_can_diverge(self):
        self.write_tables()
        for rounds in (1, 2):
            for more in ("", "gossip {}"):
                with self.subTest(rounds=rounds, more=more):
                    self.assertIn("diverged", self.run_with(0.4, rounds, more))
                    self.run_with(0.1, rounds, more, code=0)

    def test_a_classifier_that_stays_far_worse_than_a_guess_has_diverged(self):
        for table in TABLES:
            draw = random.Random(table)
            self.write(table, "a,b,y\n" + "".join(
                f"{draw.gauss(0, 1):.3f},{draw.gauss(0, 1):.3f},{draw.choice('AB')}\n"
                for _ in range(200)))
        self.write("run.textproto", "model { logistic {} } stop { rounds: 30 } "
                                    "local { sgd {} step_size { initial: 20 } }")
        self.assertIn("but equal class probabilities give 0.6931",
                      self.parley("run", "run.textproto", *TABLES, "--target", "y", code=1))

    def test_a_site_that_is_left_out_of_a_short_run_fails_it(self):
        self.write_tables(columns=2, scale=100)  # The survey compares no two columns.
        self.assertIn("the model lacks the rows of west", self.run_with(0.1, 2))
        self.assertIn("the model lacks the rows of west",
                      self.run_with(0.1, 2, "data { held_out: 0.2 } checkpoints { best: true }"))

    def test_a_site_that_has_standardized_its_columns_is_refused(self):
        for table in TABLES:
            draw = random.Random(table)
            means = [0] * 6 if table == TABLES[-1] else [20, 60, 200, 900, 3000, 9000]
            self.write(table, "a,b,c,d,e,f,y\n" + "".join(",".join(
                f"{draw.gauss(mean, 1 + mean / 9):.3f}" for mean in [*means, 5]) + "\n"
                for _ in range(200)))
        self.assertIn("different units", self.run_with(0.1, 5, "data { prepare { auto {} } }"))

    def test_tables_that_do_not_match_are_not_waited_for(self):
        self.write_tables()
        self.write(TABLES[-1], "a,b,y\n" + "1,2,3\n2,1,4\n" * 20)
        self.assertIn("west has no column c", self.run_with(0.1, 5))

    def test_a_needed_site_that_diverges_is_not_waited_for(self):
        self.write_tables(columns=2, scale=1e15)
        self.run_with(0.1, 5)
        log = next(self.folder.glob("runs/*/log")).read_text()
        self.assertLessEqual(log.count("west: the client failed"), 4)
        self.assertIn("a site that the run needs has failed repeatedly", log)


if __name__ == "__main__":
    unittest.main()
