"""The built-in strategies in whole runs, against NumPy versions written from their papers."""

import numpy as np
import pytest

import parley

CLIENTS, ROUNDS = 11, 3
START = {"a": np.linspace(-1, 1, 5), "b": np.zeros(3)}


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def flat(parameters):
    return np.concatenate([parameters["a"], parameters["b"]])


def local_result(w, part, round):
    """Returns a client's model, examples, steps and loss. Clients 0 and 1 are far off."""
    target = np.random.default_rng([part, round]).normal(size=8) * (30 if part < 2 else 1)
    steps = 1 + part % 4
    return target + 0.9 ** steps * (w - target), 5 + part, steps, np.sum((w - target) ** 2) / 2


def train(parameters, task):
    w, examples, steps, loss = local_result(flat(parameters), task.part, task.round)
    return parley.Update({"a": w[:5], "b": w[5:]}, examples, {"start_loss": loss},
                         local_steps=steps)


def krum_order(changes, faulty):
    distances = np.sort(((changes[:, None] - changes[None]) ** 2).sum(axis=2), axis=1)
    return np.argsort(distances[:, 1:len(changes) - faulty - 1].sum(axis=1), kind="stable")


def bulyan(changes, *_):
    selected = []
    while len(selected) < CLIENTS - 2:
        # Two mutual nearest neighbours tie, so the order of the cohort matters.
        best = krum_order(changes, min(1, len(changes) - 3))[0]
        selected.append(changes[best])
        changes = np.delete(changes, best, axis=0)
    values = np.array(selected)
    closest = np.argsort(np.abs(values - np.median(values, axis=0)), axis=0)[:CLIENTS - 4]
    return np.take_along_axis(values, closest, axis=0).mean(axis=0)


def geometric_median(changes, *_):
    point = changes.mean(axis=0)
    for _ in range(1000):
        point = np.average(changes, 0, 1 / np.linalg.norm(changes - point, axis=1))
    return point


def fed_nova(changes, examples, steps, _):
    p = examples / examples.sum()
    return (p @ steps) * ((p / steps) @ changes)


def q_fed_avg(changes, _, __, loss, q=1.5, lipschitz=4):
    gradients = -lipschitz * changes
    h = q * loss ** (q - 1) * (gradients ** 2).sum(axis=1) + lipschitz * loss ** q
    return -(loss ** q @ gradients) / h.sum()


def bounded(changes):
    return changes / np.maximum(1, np.linalg.norm(changes, axis=1, keepdims=True) / 0.8)


RULES = {
    "krum { faulty: 2 }": lambda d, *_: d[krum_order(d, 2)[0]],
    "krum { faulty: 2 keep: 6 }": lambda d, *_: d[krum_order(d, 2)[:6]].mean(axis=0),
    "bulyan { faulty: 1 }": bulyan,
    "geometric_median {}": geometric_median,
    "fed_nova {}": fed_nova,
    "q_fed_avg { q: 1.5 lipschitz: 4 }": q_fed_avg,
    "": lambda d, examples, steps, _: np.average(d, 0, examples / steps),
    "fed_avg {} max_update_norm: 0.8": lambda d, examples, *_: np.average(bounded(d), 0, examples),
    "median {} max_update_norm: 0.8": lambda d, *_: np.median(bounded(d), axis=0),
    "fed_nova {} max_update_norm: 0.8 plain { step_size: 0.5 }":
        lambda d, *rest: fed_nova(bounded(d), *rest) / 2,
}


def run_with(aggregation, client=None, **options):
    return parley.run(client or parley.Client(train, features=["aggregation.q_fed_avg"]),
                      start=START, clients=CLIENTS, rounds=ROUNDS, simulate=True,
                      run=f"precision: FLOAT64 aggregation {{ {aggregation} }}\n", **options)


@pytest.mark.parametrize("rule", RULES)
def test_a_run_follows_the_paper(rule):
    run = run_with(rule)
    w = flat(START)
    for round, record in enumerate(run.metrics, 1):
        parts = [int(name.rsplit("-", 1)[1]) - 1 for name in record["counted"]]
        models, *rest = map(np.array, zip(*(local_result(w, part, round) for part in parts)))
        w = w + RULES[rule](models - w, *rest)
    assert run.rounds == ROUNDS
    np.testing.assert_allclose(flat(run.parameters), w, rtol=0,
                               atol=1e-5 if "geometric" in rule else 1e-12)


def test_a_python_strategy_gets_bounded_updates():
    def mean(parameters, updates, round):
        return {name: np.mean([update.parameters[name] for update in updates], axis=0)
                for name in parameters}

    np.testing.assert_allclose(flat(run_with("max_update_norm: 0.8", aggregate=mean).parameters),
                               flat(run_with("uniform {} max_update_norm: 0.8").parameters))


def test_q_fed_avg_refuses_a_client_that_does_not_list_it():
    with pytest.raises(parley.Refused, match="aggregation.q_fed_avg.*start_loss"):
        run_with("q_fed_avg { lipschitz: 4 }", parley.Client(train))
