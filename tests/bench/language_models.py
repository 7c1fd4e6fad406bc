#!/usr/bin/env python3
"""Prints the figures of docs/language-models.md and python/LOOP.md. Needs root.

Build the target `benches` first, and use a Python with parley-fl, torch, transformers, and
torchft 0.2 with opentelemetry-sdk 1.39. Everything runs in network namespaces, because torchft
listens on all interfaces. TEXT is data/tinyshakespeare/input.txt of karpathy/char-rnn.

  agreement  Parley against plain PyTorch loops and torchft
  quality    validation loss, bytes and idle time of the methods, with a small transformer
  link       the share of time that distilgpt2 trains behind a slow link
  loopback   the time and memory of a synchronization of distilgpt2, beside torchft
  memory     memory with fragments, a secure sum, compression, more sites and gossip
  large      one round of 500 million parameters, without training
"""

from __future__ import annotations

import argparse
import contextlib
import dataclasses
import json
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
from dataclasses import replace
from typing import Any

import torch
from language_model_site import Job, Worker
from tables import ROOT, head, row

import parley
import plain_loops
from network import Network
from processes import rounds_of

BIN = os.environ.setdefault("PARLEY_BIN", str(ROOT / "build" / "release" / "bin"))
DILOCO = "aggregation { momentum { step_size: 0.7 momentum: 0.9 nesterov: true } } "
NOLOCO = "gossip { topology { random_matching {} } outer { step_size: 0.7 momentum: 0.5 } } "
BFLOAT16 = "wire { up: ENCODING_BFLOAT16 down: ENCODING_BFLOAT16 }"
LIGHTHOUSE = """import signal, sys, torchft.coordination as c
server = c.LighthouseServer("127.0.0.1:0", int(sys.argv[1]))
print("127.0.0.1:" + server.address().rpartition(":")[2], flush=True)
signal.pause()"""


@dataclasses.dataclass
class Outcome:
    job: Job
    sites: list[dict[str, Any]]
    rounds: list[dict[str, Any]]
    parameters: int
    coordinator_bytes: int
    site_bytes: int

    def per_round(self) -> tuple[float, float]:
        """Returns the mean seconds of a round, and those in which a site does not train. The first
        and the last round are left out, because the whole model travels in them."""
        first, last = self.job.steps, (self.job.rounds - 1) * self.job.steps
        count = len(self.sites) * (self.job.rounds - 2)
        return (sum(s["after"][last - 1] - s["after"][first - 1] for s in self.sites) / count,
                sum(sum(s["after"][first:last]) - sum(s["before"][first:last])
                    for s in self.sites) / count)


def memory_of(pid: int) -> int:
    """Returns the anonymous memory of a process and its children, and what they share."""
    private, shared = 0, 0
    with contextlib.suppress(OSError, KeyError):
        children = [child for path in pathlib.Path(f"/proc/{pid}/task").glob("*/children")
                    for child in path.read_text().split()]
        for process in (pid, *children):
            status = {key: value.split() for key, _, value in (
                line.partition(":")
                for line in pathlib.Path(f"/proc/{process}/status").read_text().splitlines())}
            if process == pid or status["Name"] == ["parley-client"]:  # not a fresh fork
                private += int(status["RssAnon"][0])
                shared = max(shared, int(status["RssShmem"][0]))
    return 1024 * (private + shared)


def run(job: Job, settings: str = DILOCO, megabits: float = 0) -> Outcome:
    """Runs the job on loopback, or with each site behind a link with a round trip of 20 ms."""
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        network = stack.enter_context(Network(BIN, 1 + job.sites, 0.01, megabits * 1e6 or 1e9,
                                              seconds=7200, hub=True))

        def start(host: int, *words: str, **how: Any) -> subprocess.Popen[str]:
            process = stack.enter_context(subprocess.Popen(
                [*network.inside(host if megabits else 0), "env", "OMP_NUM_THREADS=1",
                 "HF_HUB_OFFLINE=1", "GLOO_SOCKET_IFNAME=lo", *words], text=True, **how))
            stack.callback(process.kill)
            return process

        model = Worker(job).model  # This also downloads what the sites need.
        parameters = sum(p.numel() for p in model.parameters())
        parley.torch.save(model, f"{folder}/start.safetensors")
        del model
        pathlib.Path(folder, "run.textproto").write_text(
            ('model { custom { name: "client" } } ' if job.system == "client" else
             f"loop {{ steps: {job.steps} fragments: {job.fragments} delay: {job.delay} "
             f"keep: {job.keep} }} ") + 'start { file: "start.safetensors" } '
            f"stop {{ rounds: {job.rounds} }} {settings} "
            + (f"data {{ partition {{ parts: {job.sites} }} }}" if "gossip" in settings
               else f"cohort {{ min: {job.sites} }}"))
        server = start(0, *([sys.executable, "-c", LIGHTHOUSE, str(job.sites)]
                            if job.system == "torchft" else
                            [f"{BIN}/parley-server", "--run-file", f"{folder}/run.textproto",
                             "--dir",
                             f"{folder}/run", "--insecure", "--ready-fd", "1", "--log",
                             f"{folder}/log", "--listen", f"{network.address(0)}:0"]),
                       stdout=subprocess.PIPE)
        assert server.stdout is not None
        job = replace(job, server=server.stdout.readline().strip(), folder=folder)
        sites = [start(1 + index, sys.executable, f"{ROOT}/tests/bench/language_model_site.py",
                       json.dumps(dataclasses.asdict(replace(job, index=index))))
                 for index in range(job.sites)]
        peaks = [0, 0]
        while (codes := {site.poll() for site in sites}) != {0}:
            if any(codes):
                sys.exit("a site has failed")
            peaks = [max(peak, memory_of(process.pid))
                     for peak, process in zip(peaks, (server, sites[0]))]
            time.sleep(0.5 if megabits else 0.03)
        return Outcome(job, [torch.load(f"{folder}/{index}.pt") for index in range(job.sites)],
                       rounds_of(f"{folder}/run"), parameters, *peaks)


def agreement(job: Job) -> None:
    head("The largest difference from Parley in a parameter, with four sites",
         "method", "steps", "plain loop", "torchft")
    job = replace(job, sites=4, rounds=10, steps=20)
    for name, job in (("DiLoCo", job),
                      ("streaming", replace(job, fragments=2, delay=3, keep=0.5)),
                      ("NoLoCo", replace(job, rounds=4, steps=50))):
        workers = [(one.model, one.step)
                   for one in (Worker(replace(job, index=i)) for i in range(4))]
        ours = run(job, NOLOCO if name == "NoLoCo" else DILOCO).sites[0]
        if name == "NoLoCo":
            theirs = ""
            plain = plain_loops.noloco(workers, plain_loops.partners_of(BIN, 4), job.steps)
        else:
            own = run(replace(job, system="torchft")).sites[0]["own"]
            theirs = f"{(own - ours['own']).abs().max():.1e}"
            plain = plain_loops.diloco(workers, job.rounds, job.steps, job.fragments, job.delay,
                                       job.keep)
        row(name, job.rounds * job.steps, f"{(plain - ours['final']).abs().max():.1e}", theirs)


def quality(job: Job) -> None:
    head("Four sites, 1,200 steps each; idle time with steps of 40 ms behind 5 Mb/s",
         "method", "validation loss, three seeds", "MB sent per site", "idle")
    whole = replace(job, sites=4, rounds=30, steps=40)
    streaming = replace(whole, rounds=120, steps=10, fragments=4, delay=2, keep=0.5)
    for name, job, settings in (
            ("synchronous", replace(whole, rounds=1200, steps=1), ""),
            ("plain averaging", whole, ""), ("DiLoCo", whole, DILOCO),
            ("streaming, delay 2", streaming, DILOCO),
            ("streaming, delay 9", replace(streaming, delay=9), DILOCO),
            ("streaming, delay 2, compressed", streaming, DILOCO + "wire { compress {} }"),
            ("NoLoCo", whole, NOLOCO)):
        losses = []
        for seed in range(3):
            worker = Worker(replace(job, seed=seed))
            if name == "synchronous":  # Averaging gradients equals joining the batches.
                for t in range(job.rounds):
                    worker.step(t, torch.cat([worker.batch(index, t) for index in range(4)]))
            else:
                plain_loops.assign(worker.model, run(worker.job, settings).sites[0]["final"])
            with torch.no_grad():
                losses.append(float(worker.model(worker.validation)))
        timed = run(replace(job, rounds=2 + 3 * job.fragments, step_seconds=0.04), settings, 5)
        seconds, idle = timed.per_round()
        sent = statistics.mean(one["bytes_up"] for one in timed.rounds[1:-1]) * job.rounds / 4
        row(name, f"{statistics.mean(losses):.3f} ± {statistics.stdev(losses):.3f}",
            f"{sent / 1e6:.3g}", f"{100 * idle / seconds:.0f} %")


def link(job: Job) -> None:
    # Without padding, the transfers would slow the steps on shared cores, and so hide more easily.
    job = replace(job, model="distilgpt2", rounds=3, steps=80, step_seconds=1,
                  skips_last_round=True)
    alone = run(replace(job, system="alone", rounds=5, steps=5))
    seconds = alone.per_round()[0] * job.steps / 5
    # Both transfers together take as long as the steps. Headers take 4 % of the link.
    megabits = 1.04 * 2 * 32 * alone.parameters / seconds / 1e6
    head(f"distilgpt2 at two sites behind {megabits:.0f} Mb/s; alone, {job.steps} steps take "
         f"{seconds:.0f} s", "method", f"seconds for {job.steps} steps", "training")
    streaming = replace(job, rounds=6, steps=40, fragments=2, delay=39, keep=0.5)
    for name, job, settings in (
            ("blocking", job, ""), ("2 fragments, delay 39 of 40", streaming, ""),
            ("8 fragments, delay 7 of 10, bfloat16",
             replace(streaming, rounds=10, steps=10, fragments=8, delay=7), BFLOAT16)):
        seconds, idle = run(job, DILOCO + settings, megabits).per_round()
        row(name, f"{seconds * job.fragments:.0f}", f"{100 * (1 - idle / seconds):.1f} %")


def costs(job: Job, variants: dict[str, tuple[dict[str, Any], str]]) -> None:
    alone = run(replace(job, system="alone", sites=1))
    head(f"{alone.parameters:,} parameters; bytes per parameter beyond the "
         f"{alone.site_bytes / alone.parameters:.1f} of a process that is alone", "method",
         "site", "coordinator", "seconds to synchronize")
    for name, (changes, settings) in variants.items():
        done = run(replace(job, aligned=True, **changes), settings)
        first = done.sites[0]
        row(name, f"{(done.site_bytes - alone.site_bytes) / done.parameters:.1f}",
            f"{done.coordinator_bytes / done.parameters:.1f}" * (done.job.system == "parley"),
            f"{done.per_round()[1]:.2f}" if job.rounds > 2
            else f"{first['after'][0] - first['before'][0]:.1f}")


def loopback(job: Job) -> None:
    costs(replace(job, model="distilgpt2", rounds=8, steps=4),
          {"Parley": ({}, DILOCO), "torchft": ({"system": "torchft"}, "")})


def memory(job: Job) -> None:
    eight = {"fragments": 8, "rounds": 10}
    costs(replace(job, model="distilgpt2", rounds=4, steps=1), {
        "6 sites": ({"sites": 6}, DILOCO), "8 fragments": (eight, DILOCO),
        "secure sum": ({"sites": 3}, DILOCO + "privacy { secure_sum {} }"),
        "8 fragments, secure sum": ({**eight, "sites": 3}, DILOCO + "privacy { secure_sum {} }"),
        "8 fragments, compressed": (eight, DILOCO + "wire { compress {} }"),
        "NoLoCo": ({"state": True}, NOLOCO), "NoLoCo without a state folder": ({}, NOLOCO),
        "parley.torch.client": ({"system": "client"}, DILOCO)})


def large(job: Job) -> None:
    costs(replace(job, model="large", rounds=2, steps=1), {"Parley": ({}, DILOCO)})


if __name__ == "__main__":
    TABLES = {one.__name__: one for one in (agreement, quality, link, loopback, memory, large)}
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("text", metavar="TEXT")
    parser.add_argument("tables", nargs="+", choices=TABLES)
    arguments = parser.parse_args()
    torch.set_num_threads(1)
    for table in arguments.tables:
        TABLES[table](Job(arguments.text))
