#!/usr/bin/python3
"""What Parley 0.6 has stored still opens, and its interrupted runs end with its results.

usage: released_06_test.py BIN_DIR
"""

import json
import pathlib
import re
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from ports import reserve_port  # noqa: E402
from processes import Server, rounds_of  # noqa: E402
from released import (DEFAULT_RUNS, PATIENCE, RELEASES, SITES, ReleasedCase,  # noqa: E402
                      listed_peer, read_model, site_client)
from waiting import wait_until  # noqa: E402

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
ALICE = ("--kit", "alice/member.kit")
FIT = ("fit", "sick ~ age + smoker", "--family", "binomial", "--study", "plan.textproto",
       "--min-sites", "2", *ALICE)


class Released06Test(ReleasedCase):
    bin = BIN
    released = RELEASES / "0.6.0"

    def check_result(self, run, clients):
        self.assertEqual([client.wait(PATIENCE) for client in clients], [0] * 3, self.logs())
        result = self.folder / DEFAULT_RUNS[run]
        wait_until(result.exists, "the model", logs=self.folder)
        self.assertEqual(read_model(result)[1].hex(), self.expected["tensors"][run])

    def start_sites(self, *sites):
        for site in sites:
            self.start(site, "parley", "join", site)

    def test_default_runs_end_with_the_same_bits(self):
        for run in ("default_federated", "default_secure", "default_gossip"):
            log = self.folder / f"{run}.log"
            with self.subTest(run), Server(BIN, self.folder / f"{run}.textproto",
                                           self.folder / run, "--resume", "--log", log) as server:
                self.check_result(run, [
                    self.start(site, "parley-client", *site_client(run, site),
                               "--server", server.address) for site in SITES])
                self.assertEqual(server.rounds()[:5], rounds_of(self.released / run)[:5])

    def test_listed_peers_end_with_the_same_bits(self):
        peers = self.folder / "peers.textproto"
        peers.write_text(re.sub(r":\d+", lambda _: f":{reserve_port()}", peers.read_text()))
        self.check_result("default_listed", [
            self.start(site, "parley-client", *listed_peer("default_listed", site))
            for site in SITES])
        self.assertEqual(rounds_of(self.folder / "default_listed/north")[:5],
                         rounds_of(self.released / "default_listed/north")[:5])

    def test_listed_peers_resume_if_their_columns_come_from_their_files(self):
        peers = self.folder / "peers.textproto"
        peers.write_text(re.sub(r":\d+", lambda _: f":{reserve_port()}", peers.read_text()))
        for site in SITES:
            (self.folder / f"{site}.csv").write_text("a,b,sick\n" + "1,2,0\n2,1,1\n" * 20)
        for rounds in (3, 5):
            (self.folder / "named.textproto").write_text(
                "model { logistic {} features: 2 } local { sgd {} step_size { initial: 0.1 } } "
                f"gossip {{}} stop {{ rounds: {rounds} }}")
            started = [self.start(site, "parley-client", *listed_peer("named", site))
                       for site in SITES]
            self.assertEqual([peer.wait(PATIENCE) for peer in started], [0] * 3, self.logs())
        self.assertIn("resuming after round 3", self.logs())

    def test_records_and_results_are_read(self):
        for site in SITES:
            self.check_table(f"{site}.record.csv", "record", "--dir", site, "--csv")
        self.check_table("plan.summary.csv", "summary", "hub/runs/fit-1", "--csv")
        self.check_table("query.summary.csv", "summary", "hub/runs/fit-2", "--csv")
        shown = subprocess.run([BIN / "parley", "model", "show", "finished"], cwd=self.folder,
                               capture_output=True, text=True, check=True)
        self.assertEqual(shown.stderr, "")
        self.parley("report", "hub/runs/fit-2")
        self.assertIn("WHERE months", (self.folder / "hub/runs/fit-2/report.html").read_text())

    def test_backup_is_restored_and_the_approved_plan_still_covers_its_fit(self):
        (self.folder / "hub").rename(self.folder / "lost")
        self.parley("restore", "backup", "hub", "--resume", "--revocations", "lost/certs/crl.pem")
        self.relocate(self.folder / "hub")
        self.serve("hub")
        self.start_sites("north", "south")
        self.parley("watch", "--run", "fit-3", *ALICE)
        self.check_table("plan.summary.csv", "summary", "hub/runs/fit-3", "--csv")

    def test_site_that_has_set_nothing_takes_part(self):
        self.serve("hub")
        self.start_sites("east")
        fit = self.parley("fit", "sick ~ age", "--family", "binomial", "--min-sites", "1", "--json",
                          *ALICE)
        self.assertEqual(json.loads(fit)["rows"], 70)

    def test_plans_sql_says_how_to_move_to_duckdb(self):
        self.serve("hub")
        self.start_sites("north", "south")
        said = " ".join(self.parley(*FIT, "--dataset", "early", code=2).split())
        self.assertIn("rename sql to duckdb", said)

    def test_installed_app_runs_again(self):
        self.serve("hub")
        self.start_sites("west", "southwest")
        self.parley("submit", "@example/quickstart", "--watch", *ALICE)
        then, now = (rounds_of(self.folder / f"hub/runs/quickstart-{i}") for i in (1, 2))
        self.assertEqual([sorted(line["counted"]) for line in now],
                         [sorted(line["counted"]) for line in then])


if __name__ == "__main__":
    unittest.main()
