"""What a coordinator spends on clients that are connected and wait."""

from __future__ import annotations

import os
import pathlib
import sys
import tempfile
import time

from tables import Setup, head, row

from processes import Server, idle_clients, idle_run_file

CLIENTS = 10_000


def usage(pid: int) -> tuple[float, float]:
    """CPU seconds so far, and resident MB."""
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return ((int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK"),
            int(fields[21]) * os.sysconf("SC_PAGE_SIZE") / 1e6)


def minute(bin_dir: str, lease: int) -> str:
    with tempfile.TemporaryDirectory() as folder:
        # It waits for one client more.
        run = idle_run_file(f"{folder}/idle.textproto", 1, CLIENTS + 1, 1,
                            f"limits {{ clients: {CLIENTS + 1} lease_seconds: {lease} }}")
        log = pathlib.Path(folder, "log")
        with Server(bin_dir, run, f"{folder}/run", "--log", str(log)) as server:
            processes = idle_clients(bin_dir, server.address, CLIENTS, 4)
            try:
                deadline = time.monotonic() + 300
                while f"({CLIENTS} of " not in log.read_text():
                    if time.monotonic() > deadline:
                        sys.exit(f"not all clients have joined:\n{log.read_text()[-1000:]}")
                    time.sleep(1)
                before, _ = usage(server.process.pid)
                time.sleep(60)
                after, memory = usage(server.process.pid)
            finally:
                for process in processes:
                    process.kill()
                    process.wait()
    return f"{memory:.0f} MB, {after - before:.1f} s"


def table(setup: Setup) -> None:
    head(f"A coordinator with {CLIENTS:,} idle clients: memory, and CPU time per minute",
         "lease", *setup.builds)
    for lease in (15, 90):
        row(f"{lease} s", *(minute(bin_dir, lease) for bin_dir in setup.builds.values()))
