"""A DataLoader's settings hold if clients divide its rows."""

from collections import Counter

import pytest

import parley
from tasks import call

torch = pytest.importorskip("torch", reason="PyTorch is not installed")
nn, data = torch.nn, torch.utils.data

ROWS = data.TensorDataset(torch.zeros(24, 1), torch.arange(24))  # a target is its row's number


def batches(loader, parts=2, text="", round=1):
    """The targets that each client trains on, batch by batch."""
    seen = []

    def loss(output, target):
        seen[-1].append(target.tolist())
        return output.sum()

    client = parley.torch.client(nn.Linear(1, 1), loss, loader)
    for part in range(parts):
        seen.append([])
        update = call(client, "train", text, part=part, parts=parts, round=round)
        assert update.examples == sum(map(len, seen[-1]))
    return seen


def rows(loader, **how):
    return [sum(own, []) for own in batches(loader, **how)]


@pytest.mark.parametrize("sampler", [
    data.SubsetRandomSampler(range(0, 16, 2)), data.SubsetRandomSampler(torch.arange(0, 16, 2)),
    list(range(0, 16, 2)), data.WeightedRandomSampler([1, 0] * 8 + [0] * 8, 8, replacement=False)])
def test_the_rows_of_a_sampler_are_divided(sampler):
    for round in (1, 2):
        own = rows(data.DataLoader(ROWS, 3, sampler=sampler), round=round)
        assert list(map(sorted, own)) == [[0, 4, 8, 12], [2, 6, 10, 14]]


def test_a_weighted_sampler_keeps_its_weights_and_its_number_of_draws():
    sampler = data.WeightedRandomSampler([9, 9] + [1] * 22, 2000)
    first, second = rows(data.DataLoader(ROWS, 500, sampler=sampler))
    assert len(first + second) == 2000 and not set(first) & set(second)
    assert Counter(first)[0] / 2000 == pytest.approx(9 / 40, abs=0.04)


def test_batch_settings_hold():
    dropping = [[list(range(0, 16, 2))], [list(range(1, 16, 2))]]
    assert batches(data.DataLoader(ROWS, 8, drop_last=True)) == dropping
    batcher = data.BatchSampler(data.SequentialSampler(ROWS), 8, drop_last=True)
    assert batches(data.DataLoader(ROWS, batch_sampler=batcher)) == dropping
    assert batches(data.DataLoader(ROWS, batch_sampler=[[0, 5], [7], [9]])) == [
        [[0, 5], [9]], [[7]]]
    ready = [ROWS[0:2], ROWS[2:5], ROWS[5:6]]
    assert batches(data.DataLoader(ready, batch_size=None)) == [[[0, 1], [5]], [[2, 3, 4]]]


def test_collate_fn_workers_and_subclasses_hold():
    def collate(items):
        x, y = data.default_collate(items)
        return x, y + 100 * data.get_worker_info().num_workers

    class Negating(data.DataLoader):
        def __iter__(self):
            return ((x, -y) for x, y in super().__iter__())

    loader = Negating(ROWS, 2, sampler=range(4), collate_fn=collate, num_workers=1,
                      persistent_workers=True)
    assert rows(loader) == [[-100, -102], [-101, -103]]


@pytest.mark.parametrize("parts", [1, 2])
def test_the_seed_the_round_and_the_generator_decide_the_order(parts):
    def loader(seed):
        return data.DataLoader(ROWS, 4, shuffle=True, generator=torch.Generator().manual_seed(seed))

    same = loader(1)
    first = rows(same, parts=parts)
    assert sorted(sum(first, [])) == list(range(24)) and rows(same, parts=parts) == first
    assert rows(loader(2), parts=parts) != first
    assert rows(same, parts=parts, text="seed: 2") != first
    assert rows(same, parts=parts, round=2) != first


def test_a_sampler_is_told_the_epoch():
    loader = data.DataLoader(ROWS, 4, sampler=data.DistributedSampler(ROWS, 1, 0))
    assert rows(loader, round=1) != rows(loader, round=2)


class Stream(data.IterableDataset):
    def __iter__(self):
        return (ROWS[i] for i in range(5))


class Pairs:
    def __iter__(self):
        return iter([[0, 1], [2, 3]])


@pytest.mark.parametrize("loader, whole, why", [
    (data.DataLoader(Stream(), 3), [[0, 1, 2], [3, 4]], "IterableDataset"),
    (data.DataLoader(ROWS, batch_sampler=Pairs()), [[0, 1], [2, 3]], "batch_sampler, a Pairs"),
    (data.DataLoader(ROWS, None, sampler=Pairs()), [[0, 1], [2, 3]], "sampler does not yield"),
    (data.DataLoader(ROWS, 20, drop_last=True), [list(range(20))], "drop_last")])
def test_a_loader_that_cannot_be_divided_works_whole(loader, whole, why):
    assert batches(loader, parts=1) == [whole]
    with pytest.raises(ValueError, match=why):
        batches(loader)


def test_an_iterable_data_set_follows_local_and_evaluates():
    loader = data.DataLoader(Stream(), 3)
    client = parley.torch.client(nn.Linear(1, 5), nn.CrossEntropyLoss(), loader, test=loader)
    update = call(client, "train",
                  "local { sgd { batch_size: 3 epochs: 2 } step_size { initial: 1 } }")
    assert (update.examples, update.local_steps) == (5, 4)
    assert call(client, "evaluate").examples == 5
