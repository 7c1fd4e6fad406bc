"""Asking a model that a run has trained."""

import subprocess

import numpy as np
import pandas
import pytest
from conftest import BIN

import parley

RUN = """
model { logistic {} }
data { train { csv { path: "people.csv" target: "state" } } partition { parts: 2 }
       prepare { auto {} min_rows: 1 } }
local { gd { steps: 20 } step_size { initial: 1 } }
stop { rounds: 10 }
"""


@pytest.fixture(name="folder", scope="module")
def trained(tmp_path_factory):
    folder = tmp_path_factory.mktemp("model")
    ages = np.linspace(20, 80, 200)
    pandas.DataFrame({"age": ages, "sex": ["f", "m"] * 100,
                      "state": np.where(ages > 50, "ill", "well")}).to_csv(
                          folder / "people.csv", index=False)
    (folder / "run.textproto").write_text(RUN)
    subprocess.run([f"{BIN}/parley", "simulate", "run.textproto", "--dir", "ours"], cwd=folder,
                   check=True, capture_output=True)
    return folder / "ours"


def test_predicts_rows_of_a_frame(folder):
    model = parley.load(folder)
    frame = pandas.DataFrame({"sex": ["f", "m", None], "more": "=1", "age": [25, 75, None]})
    assert list(model.predict(frame)[:2]) == ["well", "ill"]
    of_class = model.probabilities(frame)
    assert sorted(of_class) == ["ill", "well"]
    assert np.allclose(of_class["ill"] + of_class["well"], 1)
    assert of_class["ill"][0] < 0.2 and of_class["ill"][1] > 0.8
    same = parley.load(folder / "model.safetensors").probabilities(
        {"sex": ["f", "m", ""], "age": [25, 75, ""]})
    assert np.array_equal(same["ill"], of_class["ill"])


def test_says_what_is_wrong_with_rows(folder, tmp_path):
    model = parley.load(folder)
    with pytest.raises(ValueError, match="column.*age"):
        model.predict({"sex": ["f"]})
    with pytest.raises(ValueError, match="different lengths"):
        model.predict({"sex": ["f"], "age": []})
    with pytest.raises(TypeError, match="not list"):
        model.predict([[1, 2]])
    with pytest.raises(ValueError, match="model.trees"):
        model.features({"sex": ["f"], "age": [25]})
    with pytest.raises(FileNotFoundError, match="none: no such run folder"):
        parley.load(tmp_path / "none")


SITES = """
model { logistic { bias: false } }
data { prepare { auto {} min_rows: 1 } held_out: 0.1 }
cohort { min: 2 }
stop { rounds: 5 }
local { gd {} step_size { initial: 1 } }
"""


def descend(parameters, task):
    x, y = task.rows.x, task.rows.y
    slope = -y / (1 + np.exp(y * (x @ parameters["weight"])))
    parameters["weight"] -= x.T @ slope / len(y)
    return parley.Update(parameters, examples=len(y))


def test_a_function_of_ones_own_trains_beside_native_clients(serve, clients, native, tmp_path):
    ages = np.linspace(20, 80, 200)
    sites = [pandas.DataFrame({"age": ages, "ill": ages > middle}) for middle in (45, 55)]
    sites[0].to_csv(tmp_path / "a.csv", index=False)
    server = serve(SITES)
    other = native(server.address, "a", "--data", f"csv:{tmp_path}/a.csv,target=ill")
    clients.start(parley.Client(descend, name="b", data=sites[1], target="ill"), server.address)
    clients.join()
    assert (other.wait(60), server.wait()) == (0, 0)
    assert clients.errors == {"b": None}
    run = parley.load_run(server.folder)
    assert run.parameters["weight"].shape == (1,)
    assert run.parameters["weight"][0] > 0.5


def test_says_why_ones_data_does_not_do(serve, clients, tmp_path):
    server = serve(SITES)
    client = parley.Client(descend, name="b", data=f"csv:{tmp_path}/none.csv,target=ill")
    clients.start(client, server.address)
    clients.join()
    assert "none.csv" in str(clients.errors["b"])
    with pytest.raises(TypeError, match="target=COLUMN"):
        parley.Client(descend, data=np.zeros(3))


@pytest.mark.parametrize("names, expected", [
    (["1_0", "2_0"], ["1_0", "2_0"]), (["+ve", "-ve"], ["+ve", "-ve"]),
    (["3", "10115"], [3, 10115]), (["0.5", "2"], [0.5, 2.0]), (["False", "True"], [False, True]),
    (["01", "02"], ["01", "02"])])
def test_classes_keep_their_names(tmp_path, names, expected):
    rows = "".join(f"{x},{names[x > 0]}\n" for x in (-2, -1, 1, 2))
    (tmp_path / "rows.csv").write_text(f"x,y\n{rows}")
    run = parley.run(run=f"""
        model {{ softmax {{}} class_names: {names} }} stop {{ rounds: 1 }}
        data {{ train {{ csv {{ path: "{tmp_path}/rows.csv" target: "y" }} }} }}
        local {{ gd {{}} step_size {{ initial: 1 }} }}""", clients=1, simulate=True,
                     folder=tmp_path / "run")
    model = parley.load(run.folder)
    rows = {"x": [-1.125, 1.125]}
    said = model.predict(rows).tolist()
    assert repr(said) == repr(expected)
    probabilities = model.probabilities(rows)
    assert list(probabilities) == names
    assert probabilities[expected[1]] is probabilities[names[1]]
