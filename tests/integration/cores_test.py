#!/usr/bin/python3
"""Training scripts and Flower apps get the usable cores, and not those of the machine.

An affinity mask stands in for a quota, which needs a writable cgroup. machine_test.cc reads quotas.

usage: cores_test.py BIN_DIR
"""

import os
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from guards import GuardTest  # noqa: E402


class CoresTest(GuardTest):
    bin = pathlib.Path(sys.argv.pop(1)).resolve()

    def test_scripts_and_apps_get_the_usable_cores(self):
        os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])
        os.environ.pop("OMP_NUM_THREADS", None)
        os.environ.update(PARLEY_APP_PYTHON="./show", PARLEY_CORES="64")
        self.write("show", '#!/bin/sh\necho "threads=$OMP_NUM_THREADS, cores=$PARLEY_CORES."\n')
        (self.cwd / "show").chmod(0o755)
        self.write("loop", 'loop { steps: 1 } start { file: "a.safetensors" } stop { rounds: 1 }')
        self.assertIn("threads=1,", self.call("parley run loop --clients 1 -- ./show").stdout)
        self.write("pyproject.toml", 'serverapp = "app:app"')
        self.assertIn("cores=1.", self.call("parley run .").stdout)


if __name__ == "__main__":
    unittest.main()
