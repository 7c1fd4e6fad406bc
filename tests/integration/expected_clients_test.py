#!/usr/bin/python3
"""A cohort.min below the number of local clients does not make the model depend on timing.

usage: expected_clients_test.py BIN_DIR
"""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from peers import PeersTest  # noqa: E402
from processes import rounds_of  # noqa: E402

PeersTest.BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RUN = """model { linear_regression {} }
data { train { regression { rows: 300 features: 4 } } partition { parts: 4 } }
local { gd {} step_size { initial: 0.1 } }
cohort { min: 2 }
stop { rounds: 4 }
"""
# The first client starts only after the others have joined.
LATE_CLIENT = """#!/bin/sh
case "$*" in *client-0001*)
  until [ "$(grep -c 'client-000[234] joined' run/server.log)" -ge 3 ]; do sleep 0.02; done
esac
exec {bin}/parley-client "$@"
"""


class ExpectedClientsTest(PeersTest):
    def check(self, *sets):
        (self.folder / "run.textproto").write_text(RUN)
        late = self.folder / "late-client"
        late.write_text(LATE_CLIENT.format(bin=self.BIN))
        late.chmod(0o755)
        self.parley("simulate", "run.textproto", "--dir", "all", "--set", "cohort.min=4", *sets)
        self.parley("simulate", "run.textproto", "--dir", "simulated", *sets)
        self.parley("run", "run.textproto", "--dir", "run", *sets, "--", late)
        expected, *others = ([record["model_hash"] for record in rounds_of(self.folder / run)]
                             for run in ("all", "simulated", "run"))
        self.assertEqual(others, [expected, expected])

    def test_training_begins_with_all_clients(self):
        self.check()

    def test_a_fit_covers_all_partitions(self):
        self.check("--set", "local={newton {}}")


if __name__ == "__main__":
    unittest.main()
