"""An app with a NumPyClient, whose server uses a strategy or Flower's SecAgg+ workflow."""

from typing import Any

import numpy as np
from flwr.client import ClientApp, NumPyClient
from flwr.client.mod import secaggplus_mod
from flwr.server import LegacyContext, ServerApp, ServerAppComponents, ServerConfig
from flwr.server.strategy import FedAvg
from flwr.server.workflow import DefaultWorkflow, SecAggPlusWorkflow


class Site(NumPyClient):
    def __init__(self, part: int) -> None:
        self.part = part

    def get_parameters(self, config: Any) -> Any:
        return [np.zeros(2)]

    def fit(self, parameters: Any, config: Any) -> Any:
        return [parameters[0] + self.part], 100 * (1 + self.part), {}

    def evaluate(self, parameters: Any, config: Any) -> Any:
        return float(parameters[0][0]), 1, {"accuracy": 50.0}


def client_fn(context: Any) -> Any:
    return Site(context.node_config["partition-id"]).to_client()


client = ClientApp(client_fn)
server = ServerApp(server_fn=lambda _: ServerAppComponents(strategy=FedAvg(),
                                                           config=ServerConfig(2)))
masking_client = ClientApp(client_fn, mods=[secaggplus_mod])
masking_server = ServerApp()


@masking_server.main()
def main(grid: Any, context: Any) -> None:
    DefaultWorkflow(SecAggPlusWorkflow(3, 2))(
        grid, LegacyContext(context, ServerConfig(2), FedAvg()))
