"""The ClientApp, written with Flower's Message API."""

from flwr.app import ArrayRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from quickstart import task

app = ClientApp()


def load_data(context: Context) -> tuple[task.Rows, task.Rows]:
    return task.load_data(context.node_config["partition-id"],
                          context.node_config["num-partitions"])


@app.train()
def train(message: Message, context: Context) -> Message:
    model = message.content["arrays"].to_numpy_ndarrays()
    rows, _ = load_data(context)
    loss = task.train(model, rows, context.run_config["local-epochs"],
                      message.content["config"]["lr"])
    metrics = MetricRecord({"train_loss": loss, "num-examples": len(rows[1])})
    return Message(RecordDict({"arrays": ArrayRecord(model), "metrics": metrics}), reply_to=message)


@app.evaluate()
def evaluate(message: Message, context: Context) -> Message:
    _, rows = load_data(context)
    loss, accuracy = task.test(message.content["arrays"].to_numpy_ndarrays(), rows)
    metrics = MetricRecord({"eval_loss": loss, "eval_acc": accuracy, "num-examples": len(rows[1])})
    return Message(RecordDict({"metrics": metrics}), reply_to=message)
