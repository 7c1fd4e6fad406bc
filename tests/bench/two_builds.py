#!/usr/bin/python3
"""Compares the round overhead of two builds, for example with different versions of gRPC.

usage: two_builds.py FIRST_BIN_DIR SECOND_BIN_DIR

Both need the targets parley-server and idle-clients. They run by turns.
"""

import statistics
import sys

from rounds import WARM_UP, parley_round
from tables import head, ratio, row

SIZES = [(100_000, 10), (1_000_000, 10), (100_000, 200)]
TURNS = 5


def main(first: str, second: str) -> None:
    head("A round without work", "parameters × clients", "first", "second, as a multiple")
    for parameters, clients in SIZES:
        rounds = WARM_UP + max(10, 100_000_000 // (parameters * clients))
        firsts, seconds = [], []
        for _ in range(TURNS):
            firsts.append(parley_round(first, parameters, clients, rounds))
            seconds.append(parley_round(second, parameters, clients, rounds))
        row(f"{parameters:,} × {clients:,}", f"{1000 * statistics.median(firsts):.1f} ms",
            f"{ratio(seconds, firsts):.2f}")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
