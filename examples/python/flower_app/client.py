"""The same training as a script with a NumPyClient, the older way to use Flower.

usage: client.py PARTITION_ID NUM_PARTITIONS
"""

import sys

import flwr
from flwr.common import Config, Metrics, NDArrays

from quickstart import task


class FlowerClient(flwr.client.NumPyClient):
    def __init__(self, partition_id: int, num_partitions: int) -> None:
        self.train_rows, self.test_rows = task.load_data(partition_id, num_partitions)

    def get_parameters(self, config: Config) -> NDArrays:
        return task.initial_model()

    def fit(self, parameters: NDArrays, config: Config) -> tuple[NDArrays, int, Metrics]:
        loss = task.train(parameters, self.train_rows, 2, config.get("lr", 0.1))
        return parameters, len(self.train_rows[1]), {"train_loss": loss}

    def evaluate(self, parameters: NDArrays, config: Config) -> tuple[float, int, Metrics]:
        loss, accuracy = task.test(parameters, self.test_rows)
        return loss, len(self.test_rows[1]), {"accuracy": accuracy}


if __name__ == "__main__":
    client = FlowerClient(int(sys.argv[1]), int(sys.argv[2]))
    flwr.client.start_client(server_address="localhost:8080", client=client.to_client())
