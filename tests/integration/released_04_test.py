#!/usr/bin/python3
"""Formats that Parley 0.4 introduced still open, and its interrupted runs end with its results.

usage: released_04_test.py BIN_DIR
"""

from __future__ import annotations

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from released import PATIENCE, RELEASES, ReleasedCase, rows_of  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RELEASED = RELEASES / "0.4.0"


class Released04Test(ReleasedCase):
    bin = BIN
    released = RELEASED

    def test_finished_trees_predict(self) -> None:
        self.check_table("trees.predictions.csv", "predict", "trees", "new.csv", "--latest")
        self.check_table("trees.best.predictions.csv", "predict", "trees", "new.csv")
        self.parley("report", "trees")
        self.assertIn("discharged", (self.folder / "trees/report.html").read_text())

    def test_secure_trees_resume(self) -> None:
        self.finish("secure_trees")

    def test_trees_keep_their_held_out_rows_best_round_and_patience(self) -> None:
        self.finish("patient_trees")

    def test_training_keeps_its_held_out_rows_and_finds_the_same_best_round(self) -> None:
        self.finish("held_out")

    def test_private_run_keeps_its_held_out_rows_and_its_noise(self) -> None:
        self.finish("private")

    def test_fit_with_a_formula_is_read_and_predicts(self) -> None:
        self.check_table("fit.summary.csv", "summary", "fit", "--csv")
        self.check_table("fit.predictions.csv", "predict", "fit", "complete.csv")

    def test_interrupted_fit_converges_to_the_same_coefficients(self) -> None:
        self.finish("interrupted_fit")
        self.check_table("fit.summary.csv", "summary", "interrupted_fit", "--csv")

    def test_description_is_read(self) -> None:
        self.check_table("description.table.csv", "describe", "description", "--csv")
        self.check_table("description.curves.csv", "describe", "description", "--csv", "--curves")
        self.parley("report", "description")
        self.assertIn("log_rank", (self.folder / "description/report.html").read_text())

    def test_fleet_resumes_with_the_states_of_its_devices(self) -> None:
        self.finish("fleet", clients={
            f"client-000{i + 1}": ["--data", f"part:{i}", "--state", f"state/fleet/{i}"]
            for i in (0, 1)})

    def test_standby_takes_over_in_the_next_term(self) -> None:
        self.finish("standby", "--standby")
        self.assertIn("term 3", (self.folder / "standby/lock").read_text())

    def test_site_reads_its_record_and_its_final_model(self) -> None:
        self.check_table("record.csv", "record", "--dir", "north", "--csv")
        self.check_table("result.predictions.csv",
                         "predict", "north/results/linear-1.safetensors", "new.csv")

    def test_consortium_keeps_its_members_invitations_and_queue(self) -> None:
        self.serve("hub")
        for site in ("north", "south"):
            self.start(site, "parley", "join", site)
        self.assertRegex(self.parley("ls", "--kit", "alice/member.kit"), r"linear-1 +finished")
        self.parley("ls", "--kit", "gone/member.kit", code=1)
        self.assertIn("already been used",
                      self.parley("join", self.invitation("alice"), "--dir", "again", code=1))
        self.parley("join", self.invitation("bob"), "--dir", "bob")
        self.assertIn("only viewer",
                      self.parley("submit", "fit.textproto", "--kit", "bob/member.kit", code=1))

        # The queued fit has been waiting for a third site.
        self.start("west", "parley", "join", self.invitation("west"), "--data",
                   "csv:west.csv,target=sick")
        wait_until((self.folder / "north/results/fit-1.safetensors").exists, "the final model",
                   seconds=PATIENCE, logs=self.folder)
        self.check_table("fit.summary.csv",
                         "summary", "--kit", "bob/member.kit", "--run", "fit-1", "--csv")
        record = rows_of(self.parley("record", "--dir", "north", "--csv"))
        self.assertEqual({entry["run"] for entry in record}, {"linear-1", "fit-1"})
        then, now = ((top / "hub/audit.jsonl").read_text() for top in (RELEASED, self.folder))
        self.assertEqual(now[:len(then)], then)


if __name__ == "__main__":
    unittest.main()
