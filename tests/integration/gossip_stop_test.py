#!/usr/bin/python3
"""A site that is down when a gossip run is stopped gets the result later.

usage: gossip_stop_test.py BIN_DIR
"""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from consortium import ConsortiumCase  # noqa: E402
from waiting import wait_until  # noqa: E402

ConsortiumCase.bin = pathlib.Path(sys.argv.pop(1)).resolve()
SITES = ("north", "south", "west")
RUN = """model { logistic {} } data { outcome: "infection" columns: ["age", "weight"]
         prepare { auto {} } } local { sgd { steps: 1 } step_size { initial: 0.05 } }
         cohort { min: 3 } stop { rounds: 100000000 } gossip {}"""


def tensors_of(path):
    data = path.read_bytes()
    return data[8 + int.from_bytes(data[:8], "little"):]


class GossipStopTest(ConsortiumCase):
    def test_a_site_that_missed_the_stop_fetches_the_result(self):
        self.serve()
        sites = {site: self.site(f"parley join {self.invite(site)} --data csv:{site}.csv "
                                 "-- --peer-listen 127.0.0.1:0") for site in SITES}
        (self.folder / "run.textproto").write_text(RUN)
        self.call("parley submit run.textproto hub --name s")
        run = self.folder / "hub/runs/s-1"
        metrics = run / "metrics.jsonl"
        wait_until(lambda: metrics.exists() and metrics.read_text().count("\n") >= 5,
                   "five rounds", logs=self.folder)
        sites["west"].kill()
        sites["west"].wait()
        self.call("parley stop hub --run s-1")
        wait_until((run / "status.json").exists, "the stop", logs=self.folder)
        self.site("parley join west")
        copy = self.folder / "west/results/s-1.safetensors"
        wait_until(copy.exists, "west's copy", logs=self.folder)
        self.assertEqual(tensors_of(copy), tensors_of(run / "model.safetensors"))


if __name__ == "__main__":
    unittest.main()
