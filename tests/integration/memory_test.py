#!/usr/bin/python3
"""The coordinator's memory does not grow with the number of clients.

Sixteen clients upload 100 MB each at the same time. The anonymous resident
memory must stay within 3 x the float32 model + the staging budget + 128 KiB a
client + 4 MiB a permit + 64 MiB.

usage: memory_test.py BIN_DIR [secure]
A secure sum is tested at a smaller size, and has a running sum of 32 bits instead of 64.
"""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
from folders import TestFolder  # noqa: E402
from processes import PeakAnonymous, Server, idle_clients, idle_run_file  # noqa: E402

MIB = 1 << 20
SECURE = sys.argv[2:] == ["secure"]
PARAMETERS = 6_000_000 if SECURE else 25_000_000
CLIENTS = PERMITS = 8 if SECURE else 16
STAGING = (8 if SECURE else 64) * MIB
MODEL_AND_SUM = (2 if SECURE else 3) * 4 * PARAMETERS
LIMIT = MODEL_AND_SUM + STAGING + CLIENTS * (128 << 10) + PERMITS * 4 * MIB + 64 * MIB


def main(bin_dir):
    with TestFolder(dir=".") as folder:
        run = idle_run_file(f"{folder}/idle.textproto", PARAMETERS, CLIENTS, 2,
                            f"limits {{ transfers: {PERMITS} staging_bytes: {STAGING} }}"
                            + (" privacy { secure_sum {} }" if SECURE else ""))
        with Server(bin_dir, run, f"{folder}/run", "--log", f"{folder}/server.log") as server:
            watch = PeakAnonymous(server.process.pid)
            clients = idle_clients(bin_dir, server.address, CLIENTS, 2)
            code = server.wait()
            peak = watch.stop()
            for client in clients:
                client.wait()
            counted = [len(r["counted"]) for r in server.rounds()]
    print(f"peak of anonymous memory {peak / MIB:.0f} MiB, allowed {LIMIT / MIB:.0f} MiB; counted {counted}")
    # Above the model and the sum, or it was not measured.
    measured = peak > MODEL_AND_SUM
    return 0 if code == 0 and counted == [CLIENTS] * 2 and measured and peak <= LIMIT else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
