"""With local.sgd.steps, a round of a PyTorch client continues where the last one stopped."""

import itertools
import logging
import multiprocessing
import random
import threading

import numpy as np
import pytest

import parley
from parley._job import Request
from parley._wire import Spec, Tensor
from tasks import task_of

torch = pytest.importorskip("torch", reason="PyTorch is not installed")
from parley import _torch_batches  # noqa: E402
nn, data = torch.nn, torch.utils.data

ROWS = data.TensorDataset(torch.zeros(14, 1), torch.arange(14))  # a target is its row's number
STEPS = "local { sgd { batch_size: 2 steps: 3 } step_size { initial: 0.1 } }"
EPOCHS = "local { sgd { batch_size: 2 epochs: %s } step_size { initial: 0.1 %s } }"


class Site:
    """A client's process. Another with the same folder is that client after a restart."""

    def __init__(self, loader, folder="", text=STEPS, **options):
        self.fails_at = None
        client = parley.torch.client(nn.Linear(1, 1, bias=False), self._loss, loader, **options)
        spec = Spec("float32", (Tensor("weight", (1, 1), "mean"),))
        self._bench = client._bench.adopt(spec, task_of(text).config, str(folder))

    def _loss(self, output, target):
        if torch.is_grad_enabled():
            self.rows += target.tolist()
            self.noise = torch.rand(()).item()
        if self.fails_at in self.rows:
            raise OSError("failed")
        return output.sum() + target.float().mean()

    def train(self, *rounds):
        """Returns the rows that these rounds train on."""
        self.rows, self.weights = [], []
        for round in rounds:
            request = Request(round, "a", {}, threading.Event(), lambda _: None)
            self.result, _ = self._bench.run_train({"weight": np.ones((1, 1), "f4")}, request)
            self.weights.append(self.result["examples"])
        return self.rows


class Stream(data.IterableDataset):
    def __init__(self, rows=14, shuffle=False):
        self.rows, self.shuffle, self.read = rows, shuffle, 0

    def __iter__(self):
        left = list(range(self.rows))
        while left:
            self.read += 1
            yield torch.zeros(1), left.pop(random.randrange(len(left)) if self.shuffle else 0)


class SizedStream(Stream):
    def __len__(self):
        return self.rows


class Endless(Stream):
    def __iter__(self):
        for row in itertools.count():
            self.read += 1
            assert row < 1000
            yield torch.zeros(1), row


class Pairs:
    batch_size = 2

    def __iter__(self):
        return iter(np.random.permutation(14).reshape(7, 2).tolist())


class SizedPairs(Pairs):
    def __len__(self):
        return 7


class Plain:
    batch_size = 2

    def __iter__(self):
        return (ROWS[i:i + 2] for i in range(0, 14, 2))


class Cycling:
    def __iter__(self):
        for _ in range(100):
            yield from torch.randperm(14).tolist()
        raise AssertionError("an endless sampler was read through")


LOADERS = {
    "ordered": lambda: data.DataLoader(ROWS, 2),
    "shuffled": lambda: data.DataLoader(ROWS, 2, shuffle=True),
    "generator": lambda: data.DataLoader(ROWS, 2, True, generator=torch.Generator()),
    "distributed": lambda: data.DataLoader(ROWS, 2, sampler=data.DistributedSampler(ROWS, 1, 0)),
    "endless sampler": lambda: data.DataLoader(ROWS, 2, sampler=Cycling()),
    "batch sampler": lambda: data.DataLoader(ROWS, batch_sampler=Pairs()),
    "sized batch sampler": lambda: data.DataLoader(ROWS, batch_sampler=SizedPairs()),
    "workers": lambda: data.DataLoader(ROWS, 2, True, num_workers=1, persistent_workers=True),
    "stream": lambda: data.DataLoader(Stream(), 2),
    "shuffled stream": lambda: data.DataLoader(Stream(shuffle=True), 2),
    "stream with workers": lambda: data.DataLoader(Stream(shuffle=True), 2, num_workers=1),
    "plain": Plain,
}


@pytest.mark.parametrize("kind", LOADERS)
def test_each_epoch_has_every_row_once_despite_restarts_and_repeats(kind, tmp_path):
    site, rows = Site(LOADERS[kind](), tmp_path), []
    for round in (2, 3, 7, 8, 9, 15, 16):  # The client is not selected in the others.
        own = site.train(round)
        if round in (3, 9):
            site = Site(LOADERS[kind](), tmp_path)
        if round in (7, 9):
            assert site.train(round) == own
        rows += own
    epochs = [rows[:14], rows[14:28], rows[28:]]
    assert [sorted(epoch) for epoch in epochs] == [list(range(14))] * 3
    assert (epochs[0] == epochs[1]) == (kind in ("ordered", "stream", "plain"))
    assert site.weights == [14]


@pytest.mark.parametrize("kind", ["ordered", "shuffled", "shuffled stream"])
def test_without_a_folder_or_after_going_back_the_round_gives_the_position(kind):
    site = Site(LOADERS[kind](), reproducible=True)
    rows = site.train(*range(1, 11))
    assert Site(LOADERS[kind](), reproducible=True).train(9, 10) == rows[48:]
    assert site.train(4, 5) == rows[18:30]


@pytest.mark.parametrize("kind, following", [("ordered", 6), ("stream", 10)])
def test_after_a_failure_only_a_stream_goes_on(kind, following):
    site = Site(LOADERS[kind]())
    site.train(1)
    site.fails_at = 8
    for _ in range(2):
        with pytest.raises(OSError):
            site.train(2)
        assert site.rows == [6, 7, 8, 9]
    site.fails_at = None
    assert site.train(3)[0] == following


def test_warns_of_a_sampler_that_cannot_repeat_its_order(tmp_path, caplog):
    def loader(order):
        return data.DataLoader(ROWS, batch_size=2, sampler=order)

    Site(loader(range(14)), tmp_path).train(1)
    Site(loader(range(14)), tmp_path).train(2)
    assert "interrupted epoch" not in caplog.text
    Site(loader(range(13, -1, -1)), tmp_path).train(3)
    assert "interrupted epoch" in caplog.text


def test_clients_that_divide_a_loader_each_continue():
    for kind in ("shuffled", "endless sampler"):
        first, second = (Site(LOADERS[kind](), part=(part, 2)).train(1, 2) for part in (0, 1))
        assert sorted(first[:7] + second[:7]) == list(range(14))


def test_a_stream_is_read_once_and_weighted_by_its_known_rows():
    for stream, weights in ((Endless(), [6, 12, 18, 24]), (Stream(), [6, 12, 14, 14]),
                            (SizedStream(), [14] * 4)):
        site = Site(data.DataLoader(stream, 2))
        site.train(1, 2, 3, 4)
        assert (stream.read, site.weights) == (24, weights)


def test_an_iterator_cannot_go_back():
    class Once(itertools.cycle):
        batch_size = 2

    assert Site(Once(Plain())).train(1, 1, 2) == [*range(14), *range(4)]


def test_q_fed_avg_measures_a_stream_on_the_rounds_batches():
    site = Site(data.DataLoader(Endless(), 2), text=STEPS + "aggregation { q_fed_avg {} }")
    assert site.train(1, 2) == list(range(12))
    assert site.result["metrics"]["start_loss"] == 8.5


def test_epochs_of_a_stream(caplog, monkeypatch):
    monkeypatch.setattr(_torch_batches, "_LONG_EPOCH", 5)
    stream = Stream()
    with caplog.at_level(logging.WARNING, "parley"):
        assert Site(data.DataLoader(stream, 2), text=EPOCHS % (2, "")).train(1) == [*range(14)] * 2
    assert stream.read == 28 and "endless loader needs local.sgd.steps" in caplog.text
    half = EPOCHS % (0.5, "")
    assert Site(data.DataLoader(SizedStream(16), 2), text=half).train(1, 2) == list(range(16))
    with pytest.raises(ValueError, match="local.sgd.steps.*__len__"):
        Site(data.DataLoader(Endless(), 2), text=half).train(1)


def test_a_repeated_secret_gives_other_batches_other_noise():
    site = Site(LOADERS["ordered"](), text=STEPS + "privacy { secure_sum {} }")
    first = (site.train(3), site.noise)
    assert (site.train(3), site.noise) == first
    site.train(9)
    assert site.train(3) != first[0] and site.noise != first[1]


class Counts(nn.Module):
    """Has a weight for each row, which grows by 1 whenever that row is trained on."""

    def __init__(self):
        super().__init__()
        self.count = nn.Parameter(torch.zeros(14))

    def forward(self, _):
        return self.count


@pytest.mark.parametrize("kind, clients, options", [
    ("shuffled", 1, {"resume": True}), ("stream with workers", 1, {"simulate": True}),
    ("ordered", 2, {"gossip": "complete"})])
def test_a_run_trains_on_every_row_equally(kind, clients, options, tmp_path):
    before = set(multiprocessing.active_children())
    last = 7 if clients == 1 else 3  # three epochs of 7 or 3 batches
    for rounds in [2, last] if "resume" in options else [last]:
        client = parley.torch.client(Counts(), lambda count, rows: -10 * count[rows].sum(),
                                     LOADERS[kind]())
        run = parley.run(client, clients=clients, rounds=rounds, run=STEPS,
                         folder=tmp_path / "run", **options)
    np.testing.assert_allclose(run.parameters["count"], [3 / clients] * 14, rtol=1e-5)
    assert set(multiprocessing.active_children()) <= before
