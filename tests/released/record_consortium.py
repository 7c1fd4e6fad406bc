"""Records the folders of `parley serve` and `parley join`, for record_runs.py."""

from __future__ import annotations

import contextlib
import pathlib
import shutil
import subprocess
import sys

from ports import reserve_port
from waiting import wait_until

CENTURY = "36500d"
APP = pathlib.Path(__file__).resolve().parents[2] / "examples/python/flower_app"
COHORT = """dataset { name: "cohort" data: "csv:%s.csv"
  columns: ["age", "smoker", "ward", "months", "sick"] }
"""
NODE = 'app { folder: "app" node_config: "partition-id=%d num-partitions=2" }\n'
SITE_FILES = {
    "north": COHORT % "north" + "min_rows: 10 disclosure {} approval {}\n",
    "south": COHORT % "south" + "approval {}\n",
    "west": NODE % 0,
    "southwest": NODE % 1,
}
PLAN = """name: "smoking" purpose: "Are smokers sick more often?"
analysts: "alice" sites: ["north", "south"] end_date: "2125-12-31" datasets: "cohort"
outcomes: "sick" covariates: ["age", "smoker", "ward"] analyses: [DESCRIPTION, FIT, EVALUATION]
query { name: "early" sql: "SELECT age, smoker, sick FROM cohort WHERE months <= 24" }
"""
ALICE = ("--kit", "alice/member.kit")
FIT = ("fit", "sick ~ age + smoker", "--family", "binomial", "--study", "plan.textproto",
       "--min-sites", "2", *ALICE)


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
    for folder in ("app", "hub/apps/quickstart"):
        shutil.copytree(APP, folder, ignore=shutil.ignore_patterns("client.py"))
    with contextlib.ExitStack() as stack:
        def start(*words: str) -> subprocess.Popen[bytes]:
            process = subprocess.Popen([bin_dir / "parley", *words])
            stack.callback(process.wait)
            stack.callback(process.terminate)
            return process

        start("serve", "hub", "--address", address, "--http", "127.0.0.1:0")
        wait_until(pathlib.Path("hub/runs/http-address").exists, "the coordinator")
        parley("join", invite("alice", "--role", "analyst"), "--dir", "alice")
        sites = {}
        for site, text in SITE_FILES.items():
            pathlib.Path(f"{site}.textproto").write_text(text)
            parley("join", invite(site), "--site-file", f"{site}.textproto", "--no-start")
            sites[site] = start("join", site)
        # This site has set nothing.
        parley("join", invite("east"), "--data", "csv:west.csv", "--no-start")
        wait_until(lambda: parley("sites", *ALICE).count(" idle ") == len(sites), "the sites")

        fit = start(*FIT, "--dataset", "cohort")
        for site in ("north", "south"):
            wait_until(lambda: "smoking" in parley("approve", "--dir", site), "the plan")
            parley("approve", "--dir", site, "smoking", "--yes")
        if fit.wait() != 0:
            sys.exit("the study's fit has failed")
        parley(*FIT, "--dataset", "early")
        parley("submit", "@example/quickstart", "--watch", *ALICE)
        for site in ("north", "south"):
            wait_until(pathlib.Path(site, "results/fit-2.safetensors").exists, "a final model")
        for process in sites.values():
            process.terminate()
            process.wait()

        # Only the backup has a run that waits for the sites.
        parley("submit", "hub/runs/fit-1/written.textproto", "--set", "name=fit", *ALICE)
        for report in pathlib.Path("hub/runs").glob("*/report.html"):  # They are large.
            report.unlink()
        parley("backup", "hub", "backup")
        parley("stop", "--run", "fit-3", *ALICE)
    return address
