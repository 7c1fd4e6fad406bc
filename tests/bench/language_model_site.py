"""One site of language_models.py. Its argument is a Job as JSON."""

from __future__ import annotations

import dataclasses
import json
import pathlib
import sys
import time
from typing import Any

import torch
from tables import ROOT

import parley
from plain_loops import vector

sys.path.insert(0, str(ROOT / "examples" / "python"))
from language_model import Transformer, batch_of, read  # noqa: E402


@dataclasses.dataclass(frozen=True)
class Job:
    text: str
    model: str = "small"  # or "distilgpt2", or "large", which is not trained
    system: str = "parley"  # or "client" for parley.torch.client, "torchft", or "alone"
    sites: int = 2
    rounds: int = 4
    steps: int = 10
    fragments: int = 1
    delay: int = 0
    keep: float = 0
    seed: int = 0
    step_seconds: float = 0  # Faster steps are padded to this.
    aligned: bool = False  # The sites wait for each other before they synchronize.
    skips_last_round: bool = False
    state: bool = False  # The sites have state folders.
    index: int = 0
    server: str = ""
    folder: str = ""


def model_of(job: Job) -> torch.nn.Module:
    torch.manual_seed(job.seed)
    if job.model == "distilgpt2":
        import transformers
        return transformers.AutoModelForCausalLM.from_pretrained("distilbert/distilgpt2")
    if job.model == "large":
        return torch.nn.ParameterList(torch.ones(5000, 5000) for _ in range(20))
    return Transformer()


class Worker:
    def __init__(self, job: Job) -> None:
        self.job, self.model = job, model_of(job)
        self.text, self.validation = read(job.text)
        if job.model == "distilgpt2":
            import transformers
            tokenizer = transformers.AutoTokenizer.from_pretrained("distilbert/distilgpt2")
            self.text = torch.tensor(tokenizer(pathlib.Path(job.text).read_text()[:100_000],
                                               verbose=False).input_ids)
        self.optimizer = torch.optim.AdamW(self.model.parameters(), betas=(0.9, 0.95), fused=True,
                                           lr=3e-3 if job.model == "small" else 1e-5)
        total = job.rounds * job.steps
        self.scheduler = torch.optim.lr_scheduler.LambdaLR(
            self.optimizer, lambda t: min((t + 1) / 40, 1 - t / total))

    def batch(self, index: int, t: int) -> torch.Tensor:
        return batch_of(self.text.chunk(self.job.sites)[index], 10**6 * self.job.seed + t)

    def step(self, t: int, batch: torch.Tensor | None = None) -> None:
        end = time.monotonic() + self.job.step_seconds
        batch = self.batch(self.job.index, t) if batch is None else batch
        if self.job.model == "small":
            self.model(batch).backward()
        elif self.job.model == "distilgpt2":
            self.model(batch[:1], labels=batch[:1]).loss.backward()
        time.sleep(max(0, end - time.monotonic()))
        self.optimizer.step()
        self.scheduler.step()
        self.optimizer.zero_grad()


def join_torchft(job: Job, worker: Worker) -> Any:
    import torchft
    from torchft.local_sgd import DiLoCo
    store = torch.distributed.TCPStore("127.0.0.1", 0, is_master=True, wait_for_workers=False)
    manager = torchft.Manager(
        torchft.ProcessGroupGloo(), None, None, job.sites, use_async_quorum=False, rank=0,
        world_size=1, store_addr="127.0.0.1", store_port=store.port, hostname="127.0.0.1",
        lighthouse_addr=f"http://{job.server}", replica_id=str(job.index), init_sync=False)
    model = worker.model
    parts = [model] if job.fragments == 1 else [
        torch.nn.ModuleList([model.embedding, model.blocks[0]]),
        torch.nn.ModuleList([model.blocks[1], model.head])]
    outer = [torch.optim.SGD(part.parameters(), 0.7, 0.9, nesterov=True) for part in parts]
    return store, DiLoCo(manager, parts, worker.optimizer, outer, job.steps * job.fragments,
                         pin_memory=False, fragment_sync_delay=job.delay,
                         fragment_update_alpha=job.keep).__enter__()


def main(job: Job) -> None:
    worker = Worker(job)
    store = torch.distributed.FileStore(f"{job.folder}/barrier", -1)
    before: list[float] = []
    after: list[float] = []

    def barrier(name: str) -> None:
        store.set(f"{name} {job.index}", "")
        store.wait([f"{name} {index}" for index in range(job.sites)])

    def stepped(*_: object) -> None:
        if job.aligned:
            barrier(str(len(before)))
        before.append(time.monotonic())

    worker.optimizer.register_step_post_hook(stepped)
    if job.system == "parley":
        parley.torch.Site(worker.model, worker.optimizer, server=job.server, insecure=True,
                          name=f"site{job.index}",
                          state=f"{job.folder}/site{job.index}" * job.state or None)
    elif job.system == "torchft":
        _ = join_torchft(job, worker)  # The store must stay alive.
    worker.optimizer.register_step_post_hook(lambda *_: after.append(time.monotonic()))
    result: dict[str, Any] = {"before": before, "after": after}
    if job.system == "client":
        rows = worker.batch(job.index, 0)[:1]
        parley.torch.client(worker.model, loader=[{"input_ids": rows, "labels": rows}] * job.steps,
                            optimizer=worker.optimizer).run(job.server, insecure=True)
    for t in range(len(before), (job.rounds - job.skips_last_round) * job.steps):
        worker.step(t)
        if job.model == "small" and t + 1 == (job.rounds - 1) * job.steps:
            result["own"] = vector(worker.model)
    if job.model == "small":
        result["final"] = vector(worker.model)
    torch.save(result, f"{job.folder}/{job.index}.pt")
    barrier("end")


if __name__ == "__main__":
    main(Job(**json.loads(sys.argv[1])))
