"""Records the folders of `parley serve` and `parley join`, for record_runs.py."""

from __future__ import annotations

import contextlib
import pathlib
import subprocess
import sys

from ports import reserve_port
from waiting import wait_until

CENTURY = "36500d"
SITE = """dataset { name: "cohort" data: "csv:%s"
  columns: ["age", "smoker", "ward", "months", "sick"] }
min_rows: 10 disclosure {} approval {}
"""
PLAN = """name: "smoking" purpose: "Are smokers sick more often?"
analysts: "alice" sites: ["north", "south"] end_date: "2125-12-31" datasets: "cohort"
outcomes: "sick" covariates: ["age", "smoker", "ward"] population: "age >= 45"
analyses: [DESCRIPTION, FIT, EVALUATION]
"""
FIT = ("fit", "sick ~ age + smoker", "--family", "binomial", "--study", "plan.textproto",
       "--min-sites", "2", "--kit", "alice/member.kit")
FLEET = """model { logistic {} features: 1 } data { columns: "months" }
local { gd {} step_size { initial: 0.001 } }
cohort { check_in_seconds: 0.2 min: 2 max: 2 } stop { rounds: 1 }
"""


def record_consortium(bin_dir: pathlib.Path) -> str:
    """Works in the current folder, which has the sites' CSV files.

    Returns the coordinator's address, which some of the files hold.
    """
    address = f"127.0.0.1:{reserve_port()}"

    def parley(*words: str) -> str:
        return subprocess.check_output([bin_dir / "parley", *words], text=True)

    def invite(name: str, *flags: str) -> str:
        line = parley("invite", name, "--dir", "hub", "--expires", CENTURY, "--valid", "36000d",
                      *flags)
        pathlib.Path(f"{name}.invitation.txt").write_text(line)
        return line.strip()

    # `parley serve` adopts this authority. Its own certificates would expire.
    pathlib.Path("hub").mkdir(0o700)
    for words in (["init"], ["add", "127.0.0.1", "--role", "coordinator"]):
        parley("certs", *words, "--dir", "hub/certs", "--valid", CENTURY)
    pathlib.Path("plan.textproto").write_text(PLAN)
    pathlib.Path("fleet.textproto").write_text(FLEET)
    with contextlib.ExitStack() as stack:
        def start(*words: str) -> subprocess.Popen[bytes]:
            process = subprocess.Popen([bin_dir / "parley", *words])
            stack.callback(process.wait)
            stack.callback(process.terminate)
            return process

        start("serve", "hub", "--address", address, "--http", "127.0.0.1:0")
        wait_until(pathlib.Path("hub/runs/http-address").exists, "the coordinator")
        for name in ("alice", "gone"):
            parley("join", invite(name, "--role", "analyst"), "--dir", name)

        # Two of the three devices that the invitation admits take part in a run.
        line = invite("meter", "--devices", "3")
        parley("submit", "fleet.textproto", "--kit", "alice/member.kit")
        for device in [start("join", line, "--dir", f"device-{i}", "--data",
                             "csv:west.csv,target=sick", "--", "--once") for i in (1, 2)]:
            device.wait()
        wait_until(pathlib.Path("hub/runs/fleet-1/status.json").exists, "the fleet's run")

        sites = {}
        for site in ("north", "south"):
            pathlib.Path(f"{site}.textproto").write_text(SITE % f"{site}.csv")
            parley("join", invite(site), "--site-file", f"{site}.textproto", "--no-start")
            sites[site] = start("join", site)
        fit = start(*FIT)
        for site in sites:
            wait_until(lambda: "smoking" in parley("approve", "--dir", site), "the plan")
            parley("approve", "--dir", site, "smoking", "--yes")
        if fit.wait() != 0:
            sys.exit("the study's fit has failed")
        for site, process in sites.items():
            wait_until(pathlib.Path(site, "results/fit-1.safetensors").exists, "a final model")
            process.terminate()
            process.wait()

        # Only the backup has a run that waits for the sites, and lacks the revocation.
        parley("submit", "hub/runs/fit-1/written.textproto", "--set", "name=fit",
               "--kit", "alice/member.kit")
        for report in pathlib.Path("hub/runs").glob("*/report.html"):  # They are large.
            report.unlink()
        parley("backup", "hub", "backup")
        parley("stop", "--kit", "alice/member.kit", "--run", "fit-2")
        parley("certs", "revoke", "gone", "--dir", "hub/certs")
    return address
