"""The types of a start file, with which clients get the model."""

import numpy as np
import parley
from conftest import wait_until
from test_client import Flaky


def test_a_start_file_gives_clients_its_types(serve, clients, tmp_path):
    start = {"w": np.ones((2, 2)), "b": np.zeros(2, "f4"), "n": np.int64(2 ** 40),
             "m": [True, False]}
    np.savez(tmp_path / "start.npz", **start)
    server = serve(f"""model {{ custom {{ name: "w" }} }} start {{ file: "{tmp_path}/start.npz" }}
                       cohort {{ min: 1 }} stop {{ rounds: 2 }}""")

    def train(parameters, task):
        assert parameters["m"].tolist() == [True, False]
        parameters["n"] += 1
        parameters["w"] += 1
        return parley.Update(parameters, 1)

    clients.start(parley.Client(train, name="p1", parameters=start), server.address)
    assert clients.join() == {"p1": None} and server.wait() == 0
    run = parley.load_run(server.folder)
    assert {name: str(x.dtype) for name, x in run.parameters.items()} == {
        "w": "float64", "b": "float32", "n": "int64", "m": "bool"}
    assert run.parameters["n"] == 2 ** 40 + 2 and run.config.precision == 2


def test_a_run_of_0_1_goes_on_in_float32_though_it_starts_from_float64(serve, clients, tmp_path):
    np.savez(tmp_path / "start.npz", w=np.zeros(2))
    text = f"""model {{ custom {{ name: "w" }} }} start {{ file: "{tmp_path}/start.npz" }}
               cohort {{ min: 1 }} stop {{ rounds: 1000000 }} checkpoints {{ every: 1 }}
               aggregation {{ fed_avg {{}} leave_out_outliers: false }} equal_steps: false"""
    types = []

    def train(parameters, task):
        types.append(parameters["w"].dtype)
        return parley.Update(parameters, 1)

    server = serve(text, "--set", "precision=FLOAT32")
    door = Flaky(server.address)
    clients.start(parley.Client(train, name="p1"), door.address)
    wait_until(lambda: len(server.rounds()) > 2, "the first rounds")
    server.process.kill()
    server.wait()
    (server.folder / "written.textproto").unlink()  # 0.1 wrote none, and filled float32 in
    again = serve(text, "--resume")
    door.to = again.address
    with parley.connect(again.address) as coordinator:
        wait_until(lambda: coordinator.status().connected, "the client")
        coordinator.stop()
    assert again.wait() == 3
    clients.join()
    door.close()
    assert set(types) == {np.dtype("float32")}
