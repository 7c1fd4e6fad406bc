#!/usr/bin/python3
"""A connection keeps no buffer as long as the updates that came over it.

300 clients are asked ten at a time, so that in the end nearly all have sent an
update of 500 kB within a message. The coordinator may keep 128 KiB for each,
beside the 64 MiB of the program.
"""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402
from processes import PeakAnonymous, Server, idle_clients, idle_run_file  # noqa: E402

CLIENTS = 300
LIMIT = CLIENTS * (128 << 10) + (64 << 20)


def main(bin_dir: str) -> int:
    with TestFolder() as folder:
        run = idle_run_file(f"{folder}/idle.textproto", 125_000, CLIENTS, 120)
        with Server(bin_dir, run, f"{folder}/run", "--log", f"{folder}/server.log",
                    "--set", "cohort.max=10") as server:
            watch = PeakAnonymous(server.process.pid)
            clients = idle_clients(bin_dir, server.address, CLIENTS, 1)
            codes = [server.wait(), clients[0].wait()]
            peak = watch.stop()
    print(f"peak of anonymous memory {peak >> 20} MiB, allowed {LIMIT >> 20} MiB")
    return 0 if codes == [0, 0] and 0 < peak <= LIMIT else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
