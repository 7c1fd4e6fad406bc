"""Python models in runs with privacy.secure_sum."""

import itertools
import math

import numpy as np
import parley
import pytest
from conftest import wait_until

RUN = """
model { custom { name: "probe" spec { dtype: %s
  tensors { name: "w" shape: 100 }
  tensors { name: "seen" merge: COPY }
  tensors { name: "mine" shape: 2 merge: LOCAL }
  tensors { name: "variance" shape: 5 merge: BUFFER }
} } }
cohort { min: 3 } start { zeros {} } stop { rounds: 4 } privacy { secure_sum {} }
"""
ROWS = {"east": 7, "north": 190, "south": 33}
SIZES = {"w": 1e-3, "variance": 1e6}


def trained(site, name, number, old):
    rng = np.random.default_rng([ROWS[site], number])
    return (old + SIZES[name] * rng.normal(size=old.shape) ** 3).astype(old.dtype)


def client(site):
    def train(parameters, task):
        new = {name: trained(site, name, task.round, parameters[name]) for name in SIZES}
        new |= {name: parameters[name] + 1 for name in ("seen", "mine")}
        return parley.Update(new, examples=ROWS[site],
                             metrics={"own": ROWS[site] * new["mine"][0], site: 1})

    return parley.Client(train, name=site)


def expected(name, old):
    """Returns a group's numbers after four rounds, by common/privacy/FORMAT.md without masks."""
    limit = None
    for number in range(1, 5):
        weighted = np.array([rows * (trained(site, name, number, old) - old).astype("f8")
                             for site, rows in ROWS.items()])
        following = math.ceil(math.log2(np.abs(weighted).max())) + 4
        step = (following if limit is None else limit) + 2 - (8 * old.itemsize - 1)
        total = np.rint(weighted / 2.0**step).astype("i8").sum(axis=0)
        if name == "variance" and old.itemsize == 4:  # It also sends what the rounding has lost.
            total = (weighted / 2.0**step).sum(axis=0)
        old, limit = (old + 2.0**step / sum(ROWS.values()) * total).astype(old.dtype), following
    return old


@pytest.mark.parametrize("dtype", ["float32", "float64"])
def test_model_equals_the_unmasked_integer_sum(serve, clients, dtype):
    server = serve(RUN % dtype.upper() + f"precision: {dtype.upper()}")
    for site in ROWS:
        clients.start(client(site), server.address, native=True)
    assert clients.join() == dict.fromkeys(ROWS) and server.wait() == 0
    run = parley.load_run(server.folder)
    for name in SIZES:
        values = run.parameters[name]
        assert values.tobytes() == expected(name, np.zeros(values.shape, dtype)).tobytes()
    assert run.parameters["seen"] == 0
    # A metric that only one site reports stays masked. Each round trains once.
    mean = sum(rows**2 for rows in ROWS.values()) / sum(ROWS.values())
    assert [r["metrics"] for r in server.rounds()] == [
        {"own": pytest.approx(mean * number)} for number in range(1, 5)]


def test_restart_during_a_round_does_not_need_reproducible_training(serve, native, clients,
                                                                    tmp_path):
    server = serve("""
        model { linear_regression { bias: false } features: 1 }
        local { gd {} step_size { initial: 0.5 } }
        cohort { min: 3 } stop { rounds: 2 } privacy { secure_sum {} }""")
    (tmp_path / "row").write_text("1 1:1\n")
    south = [native(server.address, "south", "--data", f"libsvm:{tmp_path}/row")]
    calls = itertools.count()

    def train(parameters, task):
        if (task.client, task.round, len(south)) == ("east", 2, 1):
            wait_until(lambda: "done: training of round 2" in (tmp_path / "south.log").read_text(),
                       "the update of south")
            south[0].terminate()
            south[0].wait()
            south.append(native(server.address, "south", "--data", f"libsvm:{tmp_path}/row"))
        return parley.Update({"weight": parameters["weight"] + 1 / (1 + next(calls))}, examples=1)

    for site in ("east", "north"):
        clients.start(parley.Client(train, name=site), server.address, native=True)
    assert clients.join() == {"east": None, "north": None} and server.wait() == 0
    assert [len(r["counted"]) for r in server.rounds()] == [3, 3]


def test_pure_python_client_is_refused_with_the_reason(serve):
    server = serve(RUN % "FLOAT32")
    with pytest.raises(parley.Refused, match="privacy.secure_sum.*parley-client"):
        client("east").run(server.address, native=False)
