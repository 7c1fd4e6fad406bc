#!/usr/bin/python3
"""Measures a site's CPU time with and without its gate, and how often it reads its table.

    tests/bench/gate.py [--rows 300000] [--repeats 5] [--bin build/release/bin]

The table has 20 columns. One site has `disclosure {}`, and the other has no site file. They take
turns, and each starts with an empty history.
"""

import argparse
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile

import numpy
import pandas

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))

from processes import Server  # noqa: E402

# The first two runs choose no rows or columns, so a site without a file skips the gate altogether.
RUNS = {
    "Table 1": "describe {}",
    "logistic fit": "model { logistic {} } local { newton {} }",
    "validation": 'data { derive { name: "p" expression: "plogis((x0 - 100) / 15)" } } '
                  'describe { validation { prediction: "p" } }'}


def measure(bin_dir: pathlib.Path, table: pathlib.Path, run: str,
            gated: bool) -> tuple[float, float]:
    """Returns the site's CPU seconds, and the bytes that it has read over the table's size."""
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        (folder / "run").write_text(run + " cohort { min: 1 }")
        (folder / "site").write_text("min_rows: 10 disclosure {}")
        with Server(bin_dir, folder / "run", folder / "out", "--log", folder / "hub") as server:
            site = subprocess.Popen(
                [bin_dir / "parley-client", "--server", server.address, "--name", "north",
                 "--state", folder / "state", "--data", f"csv:{table},target=y", "--log",
                 folder / "log", *(["--site-file", folder / "site"] if gated else [])])
            os.waitid(os.P_PID, site.pid, os.WEXITED | os.WNOWAIT)
            read = int(pathlib.Path(f"/proc/{site.pid}/io").read_text().split()[1])
            _, site.returncode, usage = os.wait4(site.pid, 0)
            assert site.returncode == 0, (folder / "log").read_text()
    return usage.ru_utime + usage.ru_stime, read / table.stat().st_size


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", type=int, default=300_000)
    parser.add_argument("--repeats", type=int, default=5)
    parser.add_argument("--bin", type=pathlib.Path, default="build/release/bin")
    flags = parser.parse_args()
    rng = numpy.random.default_rng(1)
    frame = pandas.DataFrame(rng.normal(100, 15, (flags.rows, 19)).round(2)).add_prefix("x")
    frame["y"] = (rng.logistic(100, 15, flags.rows) < frame.x0).astype(int)
    with tempfile.TemporaryDirectory() as folder:
        table = pathlib.Path(folder) / "rows.csv"
        frame.to_csv(table, index=False)
        for name, run in RUNS.items():
            ratios = []
            for _ in range(flags.repeats):
                plain, _ = measure(flags.bin.resolve(), table, run, gated=False)
                gated, reads = measure(flags.bin.resolve(), table, run, gated=True)
                ratios.append(gated / plain)
            print(f"{name}: {plain:.2f} s without the gate, {statistics.median(ratios):.2f} times "
                  f"that with it, {reads:.1f} readings", flush=True)


if __name__ == "__main__":
    main()
