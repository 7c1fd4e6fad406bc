#!/usr/bin/python3
"""Times a join of persons with their diagnoses, including the import, in DuckDB and in SQLite.

    tests/bench/long_tables.py [--persons 1000000] [--repeats 3] [--bin build/release/bin]

There are ten diagnoses for each person, in random order. Both engines work in memory, the query
reads every column, and their results must be equal.
"""

import argparse
import pathlib
import statistics
import subprocess
import tempfile
import time

import numpy
import pandas

QUERY = """SELECT id, age, sex, count(icd) AS diagnoses,
  min(CASE WHEN icd LIKE 'I4%' THEN day END) AS first
FROM person LEFT JOIN diagnosis USING (id) GROUP BY id, age, sex"""


def write_tables(folder: pathlib.Path, persons: int) -> None:
    rng = numpy.random.default_rng(1)
    pandas.DataFrame({"id": range(persons), "age": rng.integers(18, 95, persons),
                      "sex": rng.choice(["f", "m"], persons)}
                     ).to_csv(folder / "person.csv", index=False)
    codes = [f"{letter}{n / 10:04.1f}" for letter in "CEIJ" for n in range(1000)]
    days = numpy.arange("2010", "2026", dtype="datetime64[D]").astype(str)
    rows = 10 * persons
    pandas.DataFrame({"id": rng.integers(0, persons, rows), "icd": rng.choice(codes, rows),
                      "day": rng.choice(days, rows)}).to_csv(folder / "diagnosis.csv", index=False)
    (folder / "query.sql").write_text(QUERY)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--persons", type=int, default=1_000_000)
    parser.add_argument("--repeats", type=int, default=3)
    parser.add_argument("--bin", type=pathlib.Path, default="build/release/bin")
    flags = parser.parse_args()
    commands = [[flags.bin.resolve() / "parley", "data", engine, "query.sql", "person.csv",
                 "diagnosis.csv"] for engine in ("--duckdb", "--sql")]
    ratios = []
    with tempfile.TemporaryDirectory() as folder:
        write_tables(pathlib.Path(folder), flags.persons)
        for _ in range(flags.repeats):
            seconds, results = [], []
            for command in commands:
                start = time.perf_counter()
                done = subprocess.run(command, cwd=folder, check=True, capture_output=True)
                seconds.append(time.perf_counter() - start)
                results.append(sorted(x for x in done.stdout.splitlines() if x[:1] != b"#"))
            assert results[0] == results[1] and len(results[0]) == flags.persons + 1
            ratios.append(seconds[0] / seconds[1])
            print(f"DuckDB {seconds[0]:.1f} s, SQLite {seconds[1]:.1f} s", flush=True)
    print(f"median ratio {statistics.median(ratios):.2f}")


if __name__ == "__main__":
    main()
