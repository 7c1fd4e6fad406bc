"""A DataLoader's settings hold if clients divide its rows."""

from collections import Counter

import pytest

import parley
from tasks import call, task_of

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
    first, later = (list(map(sorted, rows(data.DataLoader(ROWS, 3, sampler=sampler), round=round)))
                    for round in (1, 2))
    assert first == later and len(first[0]) == 4 and sorted(sum(first, [])) == [*range(0, 16, 2)]


@pytest.mark.parametrize("options", [
    {"batch_size": 4}, {"batch_size": 4, "shuffle": True}, {"batch_size": 4, "sampler": range(24)},
    {"batch_size": 4, "sampler": data.DistributedSampler(ROWS, 1, 0)},
    {"batch_sampler": [[row] for row in range(24)]}])
def test_rows_are_dealt_out_at_random(options):
    loader = data.DataLoader(ROWS, **options)
    own = list(map(sorted, rows(loader)))
    assert sorted(sum(own, [])) == list(range(24)) and len(own[0]) == 12
    assert {row % 2 for row in own[0]} == {row // 12 for row in own[0]} == {0, 1}
    assert sorted(rows(loader, text="seed: 2")[0]) != own[0]
    part = parley.torch.part_of(loader, task_of(part=1, parts=2))
    assert sorted(row for _, targets in part for row in targets.tolist()) == own[1]


@pytest.mark.parametrize("size, parts, drop_last, expected", [
    (11, 2, False, [6, 6]), (7, 3, False, [4, 4]), (2, 8, False, [3]), (5, 2, False, [5, 5, 2]),
    (1, 8, False, [1, 1, 1]), (11, 2, True, [11]), (20, 2, True, [12]), (30, 1, True, [24])])
def test_dividing_leaves_neither_a_lone_row_nor_no_batch(size, parts, drop_last, expected):
    for own in batches(data.DataLoader(ROWS, size, drop_last=drop_last), parts):
        assert list(map(len, own)) == expected


def test_a_weighted_sampler_keeps_its_weights_and_its_number_of_draws():
    sampler = data.WeightedRandomSampler([9, 9] + [1] * 22, 2000)
    first, second = rows(data.DataLoader(ROWS, 500, sampler=sampler))
    assert len(first + second) == 2000 and not set(first) & set(second)
    assert Counter(first + second)[0] / 2000 == pytest.approx(9 / 40, abs=0.04)


def test_batch_settings_hold():
    dropping = [[own[:8]] for own in rows(data.DataLoader(ROWS, 8))]
    assert batches(data.DataLoader(ROWS, 8, drop_last=True)) == dropping
    batcher = data.BatchSampler(data.SequentialSampler(ROWS), 8, drop_last=True)
    assert batches(data.DataLoader(ROWS, batch_sampler=batcher)) == dropping
    listed = [[0, 5], [7], [9]]
    assert sorted(sum(batches(data.DataLoader(ROWS, batch_sampler=listed)), [])) == listed
    ready = data.DataLoader([ROWS[0:2], ROWS[2:5], ROWS[5:6]], batch_size=None)
    assert sorted(sum(batches(ready), [])) == [[0, 1], [2, 3, 4], [5]]


def test_collate_fn_workers_and_subclasses_hold():
    def collate(items):
        x, y = data.default_collate(items)
        return x, y + 100 * data.get_worker_info().num_workers

    class Negating(data.DataLoader):
        def __iter__(self):
            return ((x, -y) for x, y in super().__iter__())

    loader = Negating(ROWS, 2, sampler=range(4), collate_fn=collate, num_workers=1,
                      persistent_workers=True)
    assert sorted(sum(rows(loader), [])) == [-103, -102, -101, -100]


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
    (data.DataLoader(ROWS, None, sampler=Pairs()), [[0, 1], [2, 3]], "sampler does not yield")])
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
