#!/usr/bin/python3
"""A client that was written from the secure sum's FORMAT.md adds up with parley-client.

usage: secure_test.py BIN_DIR PROTO_DIR
Two clients of each kind train for three rounds. One is lost in round 2 after it has dealt its
shares, so that opening this sum needs the shares of all three survivors.
"""
import contextlib
import os
import pathlib
import subprocess
import sys

import numpy as np
from conformance_test import (FEATURES, HERE, RUN, STEP_SIZE, STEPS, Server, TestFolder,
                              expected_model, make_data, make_stubs, read_safetensors, write_libsvm)

ROWS = {"native-1": 60, "native-2": 35, "python": 25, "lost": 45}
STEPS_OF_PYTHON = ["1 setup", "1 setup", "1 range", "1 unmask", "1 train", "1 unmask",
                   "2 train", "2 confirm", "2 unmask", "3 train", "3 unmask"]


def first_loss(x, t):
    """Returns the mean loss over the steps of round 1."""
    x, errors = np.hstack([x, np.ones((len(t), 1))]), [-t]
    for _ in range(STEPS - 1):
        errors.append(errors[-1] - STEP_SIZE * x @ x.T @ errors[-1] / len(t))
    return np.mean(np.square(errors)) / 2


def main(bin_dir, proto_dir):
    rng = np.random.default_rng(1)
    parts = {name: make_data(rng, rows) for name, rows in ROWS.items()}
    with TestFolder() as folder, contextlib.ExitStack() as stack:
        def certs(*words):
            subprocess.run([f"{bin_dir}/parley", "certs", *words], cwd=folder, check=True,
                           capture_output=True)

        def tls(name):
            return [f"--tls-ca={folder}/certs/ca.pem", f"--tls-cert={folder}/certs/{name}.pem",
                    f"--tls-key={folder}/certs/{name}.key"]

        make_stubs(proto_dir, folder)
        certs("init")
        certs("add", "localhost", "--role", "coordinator")
        run_file = pathlib.Path(folder, "run.textproto")
        run_file.write_text("privacy { secure_sum {} }" + RUN.format(
            features=FEATURES, steps=STEPS, step_size=STEP_SIZE, rounds=3))
        for name in ROWS:
            certs("add", name)
        server = stack.enter_context(Server(
            bin_dir, run_file, f"{folder}/run", *tls("localhost"), "--set",
            "cohort={min: 4 min_to_continue: 3 quorum: 0.75}", listen="localhost:0"))
        clients = {}
        for name, (x, t) in parts.items():
            if name.startswith("native"):
                write_libsvm(f"{folder}/{name}.svm", x, t)
                words = [f"{bin_dir}/parley-client", "--server", server.address, "--name", name,
                         "--data", f"libsvm:{folder}/{name}.svm", *tls(name)]
            else:
                np.savez(f"{folder}/{name}.npz", x=x, t=t)
                words = [sys.executable, HERE / "secure_client.py", server.address, name,
                         f"{folder}/{name}.npz", f"{folder}/certs", str(2 * (name == "lost"))]
            clients[name] = subprocess.Popen(words, env=os.environ | {"PYTHONPATH": folder},
                                             stdout=subprocess.PIPE, text=True)
            stack.callback(clients[name].kill)
        steps = clients["python"].communicate()[0].splitlines()
        assert steps == STEPS_OF_PYTHON, steps
        assert [p.wait() for p in (server, clients["native-1"], clients["native-2"])] == [0] * 3
        rounds = server.rounds()
        model = read_safetensors(pathlib.Path(folder, "run", "model.safetensors"))
    counted = [sorted(ROWS)] + 2 * [sorted(set(ROWS) - {"lost"})]
    assert [sorted(r["counted"]) for r in rounds] == counted, rounds
    np.testing.assert_allclose(
        model, expected_model([[parts[name] for name in names] for names in counted]), atol=1e-5)
    loss = np.average([first_loss(*part) for part in parts.values()], weights=[*ROWS.values()])
    np.testing.assert_allclose(rounds[0]["train_loss"], loss, rtol=1e-5)


if __name__ == "__main__":
    main(*sys.argv[1:])
