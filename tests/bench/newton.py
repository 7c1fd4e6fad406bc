#!/usr/bin/python3
"""Times an exact logistic fit over four sites beside statsmodels on the pooled rows.

Both start from the same CSV files. Parley's time runs from starting its five processes to the
coordinator's exit; that of statsmodels includes pandas.read_csv, but not the imports. The second
table is of `parley fit` with a formula and a filter, beside statsmodels' faster array interface.
Run it with a Python that has statsmodels.
"""

from __future__ import annotations

import argparse
import json
import pathlib
import resource
import subprocess
import tempfile
import time

import numpy as np
import pandas as pd
import statsmodels.api as sm

from tables import ROOT, head, row
from processes import Server

SITES = 4


def write_sites(folder: pathlib.Path, rows: int, columns: int) -> list[pathlib.Path]:
    rng = np.random.default_rng(1)
    truth = rng.normal(0, 0.3, columns)
    files = [folder / f"site-{site}.csv" for site in range(SITES)]
    for site, file in enumerate(files):
        x = rng.normal(0.1 * site, 1, (rows // SITES, columns))
        y = rng.random(len(x)) < 1 / (1 + np.exp(-x @ truth))
        np.savetxt(file, np.column_stack([x, y]), ["%.4f"] * columns + ["%d"], ",", comments="",
                   header=",".join([*(f"x{j:02}" for j in range(columns)), "y"]))
    return files


def cpu_seconds(who: int) -> float:
    return sum(resource.getrusage(who)[:2])


def run_parley(programs: str, folder: pathlib.Path, files: list[pathlib.Path],
               settings: str) -> None:
    run_file = folder.with_suffix(".textproto")
    run_file.write_text(f"model {{ logistic {{}} }} local {{ newton {{}} }} "
                        f"cohort {{ min: {SITES} }} {settings}")
    with Server(programs, run_file, folder, "--log", f"{folder}.log") as server:
        clients = [subprocess.Popen([f"{programs}/parley-client", "--server", server.address,
                                     "--name", file.stem, "--data", f"csv:{file},target=y"],
                                    cwd=folder.parent, stderr=subprocess.DEVNULL) for file in files]
        if server.wait() != 0:
            raise RuntimeError(pathlib.Path(f"{folder}.log").read_text())
        for client in clients:
            client.wait()


def compare_filtered_fit(programs: str, files: list[pathlib.Path], columns: int) -> None:
    names = [f"x{j:02}" for j in range(columns)]
    where = "x00 > -1.5 & x01 < 2"  # pandas and Parley read it alike.
    start, used = time.monotonic(), cpu_seconds(resource.RUSAGE_SELF)
    table = pd.concat(map(pd.read_csv, files), ignore_index=True).query(where)
    pooled = sm.Logit(table.y, sm.add_constant(table[names])).fit(disp=0)
    errors = pooled.bse.to_numpy()
    baseline = time.monotonic() - start
    head(f"The same with a formula, on the {len(table)} rows with {where}", "Program", "Seconds",
         "CPU seconds", "Ratio", "Largest difference in SE")
    row("statsmodels", f"{baseline:.2f}", f"{cpu_seconds(resource.RUSAGE_SELF) - used:.2f}", 1, "")

    start, used = time.monotonic(), cpu_seconds(resource.RUSAGE_CHILDREN)
    fit = json.loads(subprocess.check_output(
        [f"{programs}/parley", "fit", f"y ~ {' + '.join(names)}", "--family", "binomial",
         "--where", where, "--json", *files]))
    seconds = time.monotonic() - start
    if fit["rows"] != len(table):
        raise RuntimeError(f"Parley used {fit['rows']} rows, and statsmodels {len(table)}")
    gap = abs([term["coefficient"] for term in fit["terms"]] - pooled.params) / errors
    row("parley fit", f"{seconds:.2f}", f"{cpu_seconds(resource.RUSAGE_CHILDREN) - used:.2f}",
        f"{seconds / baseline:.2f}", f"{gap.max():.0e}")


def main() -> None:
    flags = argparse.ArgumentParser(description=__doc__)
    flags.add_argument("--bin", default=str(ROOT / "build/release/bin"))
    flags.add_argument("--rows", type=int, default=1_000_000)
    flags.add_argument("--columns", type=int, default=30)
    args = flags.parse_args()
    with tempfile.TemporaryDirectory() as temp:
        files = write_sites(pathlib.Path(temp), args.rows, args.columns)
        start, used = time.monotonic(), cpu_seconds(resource.RUSAGE_SELF)
        table = pd.concat(map(pd.read_csv, files), ignore_index=True)
        read = time.monotonic() - start
        pooled = sm.Logit(table.y, sm.add_constant(table.drop(columns="y"))).fit(disp=0)
        errors = pooled.bse.to_numpy()
        baseline = time.monotonic() - start
        head(f"Logistic regression on {args.rows} rows of {args.columns} columns", "Program",
             "Seconds", "Of which fitting", "CPU seconds", "Ratio", "Largest difference in SE")
        row("statsmodels", f"{baseline:.2f}", f"{baseline - read:.2f}",
            f"{cpu_seconds(resource.RUSAGE_SELF) - used:.2f}", 1, "")
        for number, settings in enumerate(("", "data { prepare { auto {} } }")):
            folder = pathlib.Path(temp, f"run-{number}")
            start, used = time.monotonic(), cpu_seconds(resource.RUSAGE_CHILDREN)
            run_parley(args.bin, folder, files, settings)
            seconds = time.monotonic() - start
            terms = json.loads((folder / "fit.json").read_text())["terms"]
            gap = abs([term["coefficient"] for term in terms] - pooled.params) / errors
            rounds = [sum(json.loads(line)["seconds"].values())
                      for line in (folder / "metrics.jsonl").read_text().splitlines()]
            # Round 1 waits for the clients to read their files, so it counts as a later one.
            fitting = sum(rounds[1:]) / (len(rounds) - 1) * len(rounds)
            row(f"Parley {settings}", f"{seconds:.2f}", f"{fitting:.2f}",
                f"{cpu_seconds(resource.RUSAGE_CHILDREN) - used:.2f}",
                f"{seconds / baseline:.2f}", f"{gap.max():.0e}")
        del table, pooled
        compare_filtered_fit(args.bin, files, args.columns)


if __name__ == "__main__":
    main()
