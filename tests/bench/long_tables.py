#!/usr/bin/python3
"""Times a join of persons with their diagnoses, including the import.

    tests/bench/long_tables.py [--persons 1000000] [--repeats 3] [--bin build/release/bin]

There are ten diagnoses for each person, in random order. The query reads every column.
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
    command = [flags.bin.resolve() / "parley", "data", "--duckdb", "query.sql", "person.csv",
               "diagnosis.csv"]
    seconds = []
    with tempfile.TemporaryDirectory() as folder:
        write_tables(pathlib.Path(folder), flags.persons)
        for _ in range(flags.repeats):
            start = time.perf_counter()
            done = subprocess.run(command, cwd=folder, check=True, capture_output=True)
            seconds.append(time.perf_counter() - start)
            assert sum(line[:1] != b"#" for line in done.stdout.splitlines()) == flags.persons + 1
    print(f"median {statistics.median(seconds):.1f} s")


if __name__ == "__main__":
    main()
