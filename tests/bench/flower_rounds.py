"""The rounds of rounds.py on Flower's legacy gRPC path, with a process for each client.

    flower_rounds.py ADDRESS PARAMETERS CLIENTS ROUNDS

Prints the seconds of each round, as JSON.
"""

from __future__ import annotations

import json
import multiprocessing
import sys
import time

import numpy as np
from flwr.client import NumPyClient, start_client
from flwr.common import NDArrays, ndarrays_to_parameters
from flwr.server import ServerConfig, start_server
from flwr.server.strategy import FedAvg


class Idle(NumPyClient):
    def fit(self, parameters: NDArrays, config: object) -> tuple[NDArrays, int, dict[str, float]]:
        return parameters, 1, {}


def main(address: str, parameters: int, clients: int, rounds: int) -> None:
    forking = multiprocessing.get_context("fork")  # before gRPC has threads
    listening = forking.Event()
    ends: list[float] = []
    updates: list[int] = []

    def take_part() -> None:
        listening.wait()
        start_client(server_address=address, client=Idle().to_client(), insecure=True)

    def has_model(*_: object) -> None:  # the initial one too
        ends.append(time.perf_counter())
        listening.set()

    def count(results: list[object]) -> dict[str, float]:
        updates.append(len(results))
        return {}

    for _ in range(clients):
        forking.Process(target=take_part, daemon=True).start()
    start_server(server_address=address, config=ServerConfig(num_rounds=rounds), strategy=FedAvg(
        min_fit_clients=clients, min_available_clients=clients, fraction_evaluate=0,
        initial_parameters=ndarrays_to_parameters([np.ones(parameters, np.float32)]),
        evaluate_fn=has_model, fit_metrics_aggregation_fn=count))
    if updates != [clients] * rounds:
        sys.exit(f"Flower lost updates; its rounds had {updates}")
    print(json.dumps(np.diff(ends).tolist()))


if __name__ == "__main__":
    main(sys.argv[1], *map(int, sys.argv[2:]))
