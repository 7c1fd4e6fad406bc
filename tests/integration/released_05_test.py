#!/usr/bin/python3
"""Formats that Parley 0.5 introduced still open, and its interrupted runs end with its results.

usage: released_05_test.py BIN_DIR

The test of task.state needs the Python package on PYTHONPATH.
"""

import json
import os
import pathlib
import sys
import unittest

SUPPORT = pathlib.Path(__file__).resolve().parents[1] / "support"
sys.path.insert(0, str(SUPPORT))
from processes import Server, rounds_of  # noqa: E402
from released import PATIENCE, RELEASES, ReleasedCase, read_model, rows_of  # noqa: E402
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RELEASED = RELEASES / "0.5.0"
ALICE = ("--kit", "alice/member.kit")
STUDY = ("--family", "binomial", "--study", "plan.textproto", "--min-sites", "2", *ALICE)


class Released05Test(ReleasedCase):
    bin = BIN
    released = RELEASED

    def objects(self, *words):
        return [json.loads(line) for line in self.parley(*words, "--json").splitlines()]

    def start_sites(self):
        for site in ("north", "south"):
            self.start(site, "parley", "join", site)

    def is_held(self, run):
        """Waits until north holds the hub's run, or else until it has the run's result."""
        ended = self.folder / f"north/results/{run}.safetensors"
        wait_until(lambda: ended.exists() or self.objects("approve", "--dir", "north"),
                   f"a request, or the end of {run}", seconds=PATIENCE, logs=self.folder)
        return not ended.exists()

    def test_validation_is_read_and_its_model_validates_alike(self):
        self.check_table("validation.table.csv", "describe", "validation", "--csv")
        self.parley("report", "validation")
        self.assertIn("calibration", (self.folder / "validation/report.html").read_text())
        self.check_table("validation.table.csv", "validate", "fit", "north.csv", "south.csv",
                         "west.csv", "--threshold", "0.3,0.5", "--csv",
                         emptied=("prediction_low", "prediction_high"))  # These need four sites.

    def test_fit_with_a_prediction_is_read_and_predicts_without_the_earlier_run(self):
        (self.folder / "fit").rename(self.folder / "elsewhere")
        self.check_table("prediction.summary.csv", "summary", "prediction", "--csv")
        self.check_table("prediction.predictions.csv", "predict", "prediction", "new.csv")

    def test_interrupted_secure_fit_with_a_prediction_converges_alike(self):
        self.finish("interrupted_prediction")
        self.check_table("prediction.summary.csv", "summary", "interrupted_prediction", "--csv")

    def test_python_loop_continues_from_its_task_state(self):
        # North has to undo its last round, which the coordinator repeats.
        os.environ["PARLEY_BIN"] = str(BIN)
        self.finish("task_state", program=(sys.executable, str(SUPPORT / "stateful_client.py")),
                    clients={site: ["--state", f"state/task_state/{site}"]
                             for site in ("north", "south")})

    def test_approved_plan_covers_a_new_run_but_no_other_column(self):
        self.check_table("record.csv", "record", "--dir", "north", "--csv")
        self.serve("hub")
        self.start_sites()
        self.start("within", "parley", "fit", "sick ~ age + smoker", *STUDY)
        self.assertFalse(self.is_held("fit-3"), self.logs())
        self.check_table("plan.summary.csv", "summary", "hub/runs/fit-3", "--csv")
        self.start("outside", "parley", "fit", "sick ~ months", *STUDY)
        self.assertTrue(self.is_held("fit-4"), self.logs())
        self.assertIn("months", self.parley("approve", "--dir", "north", "fit-4"))

    def test_row_history_holds_a_run_with_one_more_row(self):
        with (self.folder / "north.csv").open("a") as rows:
            rows.write("61,1.00,A,01,yes,no,2021-03-01,2021-03-05,7,1\n")
        self.serve("hub")
        self.start_sites()
        self.start("fit", "parley", "fit", "sick ~ age + smoker", *STUDY)
        self.assertTrue(self.is_held("fit-3"), self.logs())
        self.assertIn("fit-1", self.parley("approve", "--dir", "north", "fit-3"))

    def test_backup_is_restored_with_its_members_and_its_queue(self):
        (self.folder / "hub").rename(self.folder / "lost")
        self.parley("restore", "backup", "hub", "--resume", "--revocations", "lost/certs/crl.pem")
        self.relocate(self.folder / "hub")
        self.serve("hub")
        self.start_sites()
        self.assertFalse(self.is_held("fit-2"), self.logs())
        for run in ("fit-1", "fit-2"):
            self.check_table("plan.summary.csv", "summary", f"hub/runs/{run}", "--csv")
        self.assertIn("revoked", self.parley("ls", "--kit", "gone/member.kit", code=1))
        then, now = ((top / "audit.jsonl").read_text()
                     for top in (RELEASED / "backup", self.folder / "hub"))
        self.assertEqual(now[:len(then)], then)

    def test_fleets_invitation_keeps_its_devices_and_its_count(self):
        self.assertRegex(self.parley("members", "hub"), "meter +fleet +invited, 2 of 3 used")
        self.serve("hub")
        self.parley("submit", "fleet.textproto", *ALICE)
        join = ("join", self.invitation("meter"), "--data", "csv:west.csv,target=sick", "--dir")
        devices = [self.start(name, "parley", *join, name, "--", "--once")
                   for name in ("device-1", "device-3")]
        self.assertEqual([device.wait(PATIENCE) for device in devices], [0, 0], self.logs())
        (before,) = rounds_of(RELEASED / "hub/runs/fleet-1")
        (after,) = wait_until(lambda: rounds_of(self.folder / "hub/runs/fleet-2"), "the round",
                              logs=self.folder)
        self.assertEqual(len(set(after["counted"]) & set(before["counted"])), 1)
        self.assertEqual(after["model_hash"], before["model_hash"])
        self.assertIn("used", self.parley(*join, "device-4", "--no-start", code=1))

    def test_finished_gossip_is_read_and_stays_finished(self):
        runs = {run["run"]: run for run in self.objects("ls", ".")}
        self.assertEqual((runs["gossip"]["state"], runs["gossip"]["rounds"]), ("finished", 8))
        self.assertEqual(runs["interrupted_gossip"]["state"], "interrupted")
        self.parley("report", "gossip")
        self.assertIn("client-0002", (self.folder / "gossip/report.html").read_text())
        with Server(BIN, None, self.folder / "gossip", "--resume",
                    "--log", self.folder / "server.log") as server:
            self.assertEqual(server.wait(), 0, self.logs())
        self.assertEqual(server.rounds(), rounds_of(RELEASED / "gossip"))

    def test_gossip_peers_keep_their_records_and_results(self):
        for run in ("gossip", "interrupted_gossip"):
            self.check_table(f"{run}.record.csv", "record", "--dir", f"state/{run}/0", "--csv")
        # The peers that were interrupted take part in another run.
        with Server(BIN, self.folder / "gossip.textproto", self.folder / "again",
                    "--set", "gossip.d_sgd.order=ADAPT_WHILE_COMMUNICATING",
                    "--log", self.folder / "server.log") as server:
            peers = [self.start(f"peer-{i}", "parley-client", "--server", server.address, "--name",
                                f"client-000{i + 1}", "--data", f"part:{i}",
                                "--state", f"state/interrupted_gossip/{i}") for i in (0, 1)]
            self.assertEqual([peer.wait(PATIENCE) for peer in peers], [0, 0], self.logs())
            self.assertEqual(server.wait(), 0, self.logs())
        then, now = (read_model(self.folder / f"state/{run}/0/results/gossip.safetensors")[1]
                     for run in ("gossip", "interrupted_gossip"))
        self.assertEqual(now, then)
        record = rows_of(self.parley("record", "--dir", "state/interrupted_gossip/0", "--csv"))
        self.assertCountEqual([entry["run"] for entry in record], ("interrupted_gossip", "gossip"))


if __name__ == "__main__":
    unittest.main()
