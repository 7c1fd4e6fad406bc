"""Records the folders of `parley serve` and `parley join`, for record_runs.py."""

from __future__ import annotations

import contextlib
import pathlib
import subprocess

from ports import reserve_port
from waiting import wait_until

CENTURY = "36500d"
LINEAR = """model { logistic {} } data { prepare { auto {} } } cohort { min: 2 }
local { gd { steps: 5 } step_size { initial: 0.5 } } stop { rounds: 3 }
"""


def record_consortium(bin_dir: pathlib.Path) -> str:
    """Works in the current folder, which has the sites' CSV files and fit.textproto.

    Returns the coordinator's address, which some of the files hold.
    """
    address = f"127.0.0.1:{reserve_port()}"

    def parley(*words: str) -> str:
        return subprocess.check_output([bin_dir / "parley", *words], text=True)

    def invite(name: str, role: str) -> str:
        line = parley("invite", name, "--dir", "hub", "--role", role, "--expires", CENTURY,
                      "--valid", "36000d")
        pathlib.Path(f"{name}.invitation.txt").write_text(line)
        return line.strip()

    # `parley serve` adopts this authority. Its own certificates would expire.
    pathlib.Path("hub").mkdir(0o700)
    for words in (["init"], ["add", "127.0.0.1", "--role", "coordinator"]):
        parley("certs", *words, "--dir", "hub/certs", "--valid", CENTURY)
    with contextlib.ExitStack() as stack:
        def start(*words: str) -> None:
            process = subprocess.Popen([bin_dir / "parley", *words])
            stack.callback(process.wait)
            stack.callback(process.terminate)

        start("serve", "hub", "--address", address, "--http", "127.0.0.1:0")
        wait_until(pathlib.Path("hub/runs/http-address").exists, "the coordinator")
        for site in ("north", "south"):
            parley("join", invite(site, "site"), "--data", f"csv:{site}.csv,target=sick",
                   "--no-start")
            start("join", site)
        parley("join", invite("alice", "analyst"), "--dir", "alice")
        parley("join", invite("gone", "analyst"), "--dir", "gone")
        parley("certs", "revoke", "gone", "--dir", "hub/certs")
        invite("west", "site")
        invite("bob", "viewer")

        pathlib.Path("linear.textproto").write_text(LINEAR)
        parley("submit", "linear.textproto", "--kit", "alice/member.kit", "--watch")
        for site in ("north", "south"):
            wait_until(pathlib.Path(site, "results/linear-1.safetensors").exists, "a final model")
    # The fit stays in the queue, because it needs the site that has not joined yet.
    with contextlib.ExitStack() as stack:
        start("serve", "hub")
        wait_until(pathlib.Path("hub/runs/http-address").exists, "the coordinator")
        parley("submit", "fit.textproto", "--kit", "alice/member.kit")
    return address
