"""Federated learning with Parley: train locally, join remote runs, and read results.

    parley.run(train, start=parameters, clients=4, rounds=20)  train on this machine
    parley.Client(train, evaluate).run("host:port")            join a run as a client
    parley.serve(start=parameters, clients=3, rounds=20)       coordinate remote clients
    parley.connect("host:port").watch()                        monitor a run
    parley.load_run("runs/mine-1").metrics.plot()              plot a run's metrics
    parley.fit("y ~ age + sex", ["a.csv", "b.csv"])            fit a regression across sites
    parley.train("y", ["a.csv", "b.csv"])                      choose and train a model of a table
    parley.trees("y ~ age + sex", ["a.csv", "b.csv"])          grow boosted trees across sites
    parley.describe(["a.csv", "b.csv"], by="sex")              get Table 1 and survival curves
    parley.validate(model, ["c.csv"]).plot()                   validate a model at other sites
    parley.load_run("runs/mine-1").summary().to_pandas()       tabulate an exact fit
    parley.load("runs/mine-1").predict(frame)                  predict with a built-in model
    parley.config.RunConfig(...)                               build a run file in Python
    parley.sklearn.client(model, x, y)                         wrap a scikit-learn estimator
    parley.torch.client(model, loss, loader)                   wrap a PyTorch model
    parley.torch.Site(model, optimizer)                        synchronize your own training loop
    parley.flower.client(app)                                  wrap a Flower client
    parley.export_model(model, loss, batch, "mine.onnx")       export a PyTorch model to ONNX

The package logs to logging.getLogger("parley"). Warnings are shown by default; call
logging.basicConfig(level=logging.INFO) to see every task.
"""

import os as _os
from typing import TYPE_CHECKING, Any

from . import config
from ._client import Client
from ._command import RunWarning
from ._describe import Description, Validation, describe, validate
from ._dial import Refused, Tls, Unreachable
from ._fit import fit, train, trees
from ._fitted import Chosen, Fit, Forest
from ._job import Cancelled, Evaluation, Task, Update
from ._local import run
from ._metrics import Metrics
from ._model import Model, load
from ._run_state import RunState
from ._runs import Run, load_parameters, load_run
from ._serve import serve
from ._strategy import ClientUpdate, Round
from ._summary import Summary
from ._version import VERSION as __version__
from ._wire import Parameters

if TYPE_CHECKING:
    from . import flower as flower  # noqa: F401
    from . import lightning as lightning  # noqa: F401
    from . import sklearn as sklearn  # noqa: F401
    from . import torch as torch  # noqa: F401
    from . import transformers as transformers  # noqa: F401
    from ._coordinator import ClientStatus, Coordinator, RunStatus, connect
    from .export import export_model as export_model  # noqa: F401

__all__ = ["Cancelled", "Chosen", "Client", "ClientStatus", "ClientUpdate", "Coordinator",
           "Description", "Evaluation", "Fit", "Forest", "Metrics", "Model", "Parameters",
           "Refused", "Round", "Run", "RunState", "RunStatus", "RunWarning", "Summary", "Task",
           "Tls", "Unreachable", "Update", "Validation", "__version__", "config", "connect",
           "describe", "fit", "load",
           "load_parameters", "load_run", "run", "serve", "train", "trees", "validate"]

# ONNX Runtime reads this when it is imported. Without it, it stores a device id and
# sends usage data to its vendor. None of the modules above imports it.
_os.environ["ORT_DISABLE_TELEMETRY"] = "1"



def __getattr__(name: str) -> Any:
    import importlib  # only now are the packages of these names needed
    if name == "export_model":
        return importlib.import_module(f"{__name__}.export").export_model
    if name in ("ClientStatus", "Coordinator", "RunStatus", "connect"):
        return getattr(importlib.import_module(f"{__name__}._coordinator"), name)
    if name in ("flower", "lightning", "sklearn", "torch", "transformers"):
        return importlib.import_module(f"{__name__}.{name}")
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def __dir__() -> list[str]:
    return [*__all__, "export_model", "flower", "lightning", "sklearn", "torch", "transformers"]
