#!/usr/bin/python3
"""Doubts about the labels of data.train and data.test reach the terminal.

usage: data_doubts_test.py BIN_DIR
"""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "tests/support"))
from peers import PeersTest  # noqa: E402

PeersTest.BIN = pathlib.Path(sys.argv.pop(1)).resolve()
RUN = """model { softmax {} }
data {
  train { csv { path: "train.csv" target: "y" } }
  test { csv { path: "test.csv" target: "y" } }
  partition { parts: 1 }
}
local { gd {} step_size { initial: 0.1 } }
stop { rounds: 1 }
"""


class DataDoubtsTest(PeersTest):
    def train(self, command, train, test):
        for name, labels in (("train.csv", train), ("test.csv", test)):
            rows = "".join(f"{x},{label}\n" for x, label in enumerate(labels))
            (self.folder / name).write_text("x,y\n" + rows * 5)
        (self.folder / "run.textproto").write_text(RUN)
        return self.parley(command, "run.textproto")

    def test_a_test_label_in_another_spelling(self):
        for command, train, test in (("simulate", "420", "0420"), ("run", "0420", "420")):
            self.assertIn(f"data.test: the label '{test}' is taken for the class '{train}'",
                          self.train(command, [train, "7"], [test, "7"]))
        self.assertNotIn("taken for", self.train("simulate", ["0420", "7"], ["0420", "7"]))

    def test_parley_run_shows_the_doubts_of_its_coordinator(self):
        said = self.train("run", ["Yes", "yes", "no"], ["yes", "no"])
        self.assertEqual(said.count("'Yes' and 'yes' differ only in spelling"), 1)


if __name__ == "__main__":
    unittest.main()
