"""A Python client's CPU time and memory, beside those of parley-client with a built-in model.

Each takes one gradient step of a linear model on one sparse row, so that training costs next to
nothing. A Python client's figures are the sums over Python and its parley-client process.
"""

from __future__ import annotations

import collections
import contextlib
import os
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile
import time

from tables import ROOT, Setup, head, ratio, row

from processes import Server

SIZES = [1_000_000, 10_000_000]
FEW, MANY = 3, 43  # rounds; the difference leaves out the start
SCRIPT = """
import sys, parley
def train(parameters, task):
    weight = parameters["weight"].reshape(-1)
    weight[0] -= 0.1 * (weight[0] - 1)
    return parley.Update(parameters, examples=1)
parley.Client(train).run(sys.argv[2], native=sys.argv[1] == "native")
"""


def memory_of(pid: int) -> int:
    """Returns the bytes of a process and its children, with shared pages counted once."""
    task = pathlib.Path(f"/proc/{pid}")
    with contextlib.suppress(OSError):  # It has ended.
        kib = sum(map(int, re.findall(r"^Pss: +(\d+)", (task / "smaps_rollup").read_text(), re.M)))
        children = (task / f"task/{pid}/children").read_text().split()
        return 1024 * kib + sum(memory_of(int(child)) for child in children)
    return 0


def measure(bin_dir: str, site: str, kind: str, parameters: int, rounds: int) -> tuple[float, int]:
    """Returns the client's CPU seconds and its peak memory."""
    with tempfile.TemporaryDirectory() as folder:
        pathlib.Path(folder, "row.svm").write_text("1 1:1\n")
        pathlib.Path(folder, "run.textproto").write_text(f"""
            model {{ linear_regression {{ bias: false }} features: {parameters} }}
            local {{ gd {{}} step_size {{ initial: 0.1 }} }}
            cohort {{ min: 1 }} checkpoints {{ every: 0 }} stop {{ rounds: {rounds} }}""")
        with Server(bin_dir, f"{folder}/run.textproto", f"{folder}/run", "--log",
                    f"{folder}/log") as server:
            words = ([f"{bin_dir}/parley-client", "--log", f"{folder}/client.log", "--data",
                      f"libsvm:{folder}/row.svm", "--server"] if kind == "built-in"
                     else [sys.executable, "-c", SCRIPT, kind])
            client = subprocess.Popen([*words, server.address],
                                      env=os.environ | {"PARLEY_BIN": bin_dir, "PYTHONPATH": site})
            peak = 0
            while not (ended := os.wait4(client.pid, os.WNOHANG))[0]:
                peak = max(peak, memory_of(client.pid))
                time.sleep(0.05)
            client.returncode = ended[1]
            if client.returncode or server.wait():
                sys.exit(f"the run of the {kind} client failed")
    return ended[2].ru_utime + ended[2].ru_stime, peak


def table(setup: Setup) -> None:
    head("A client's CPU time per round and peak memory, and their multiples of parley-client's",
         "parameters", "parley-client", "Python behind parley-client", "pure Python")
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(["sh", ROOT / "tests/python/install.sh", ROOT, folder], check=True,
                       stdout=sys.stderr)
        for parameters in SIZES:
            cpu, memory = collections.defaultdict(list), collections.defaultdict(list)
            for _ in range(setup.turns):
                for kind in ("built-in", "native", "pure"):
                    few, many = (measure(setup.bin, f"{folder}/site", kind, parameters, rounds)
                                 for rounds in (FEW, MANY))
                    cpu[kind].append((many[0] - few[0]) / (MANY - FEW))
                    memory[kind].append(many[1])
            row(f"{parameters:,}", *(
                f"{1000 * statistics.median(cpu[kind]):.0f} ms "
                f"({ratio(cpu[kind], cpu['built-in']):.2f}), "
                f"{statistics.median(memory[kind]) / 1e6:.0f} MB "
                f"({ratio(memory[kind], memory['built-in']):.2f})" for kind in cpu))
