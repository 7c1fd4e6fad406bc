"""With default settings, a PyTorch model ends where the pooled rows would take it."""

import copy
import dataclasses

import numpy as np
import pytest

import parley
from parley import _job
from tasks import call, task_of

torch = pytest.importorskip("torch", reason="PyTorch is not installed")
nn, data = torch.nn, torch.utils.data


@pytest.fixture(autouse=True)
def in_a_new_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    torch.manual_seed(0)


def client_of(model, x, y, step=0.02, loss=None, **options):
    loader = data.DataLoader(data.TensorDataset(x, y), 16, shuffle=True)
    return parley.torch.client(model, loss or nn.MSELoss(), loader,
                               optimizer=lambda p: torch.optim.SGD(p, lr=step), **options)


def unequal_sites():
    """The smaller a site is, the higher is its intercept."""
    sites = []
    for rows, intercept in ((320, 0), (64, 2), (32, 3)):
        x = torch.randn(rows, 1)
        sites.append((x, x + intercept + 0.1 * torch.randn(rows, 1)))
    return sites


@pytest.mark.parametrize("run", ["", "privacy { secure_sum {} }", "gossip {}"])
def test_every_row_counts_once(run):
    sites = unequal_sites()
    clients = [client_of(nn.Linear(1, 1), x, y, step=0.005) for x, y in sites]
    result = parley.run(clients, rounds=130, run=run or None)
    x, y = (torch.cat(part).numpy() for part in zip(*sites))
    slope, intercept = np.polyfit(x[:, 0], y[:, 0], 1)
    assert result.parameters["weight"].item() == pytest.approx(slope, abs=0.08)
    assert result.parameters["bias"].item() == pytest.approx(intercept, abs=0.08)


@pytest.mark.parametrize("run", ["", "privacy { secure_sum {} }", "gossip {}",
                                 "local { sgd { steps: 6 } step_size { initial: 0.02 } }"])
def test_class_weights_count_although_each_site_has_one_class(run):
    """Without features, the best risk is the classes' share of the weights: 6·64 / 672."""
    model, loss = nn.Linear(1, 2), nn.CrossEntropyLoss(weight=torch.tensor([0.1, 0.6]))
    sites = [(torch.zeros(rows, 1), torch.full([rows], label))
             for rows, label in ((192, 0), (96, 0), (64, 1))]
    result = parley.run([client_of(model, x, y, loss=loss) for x, y in sites], rounds=40,
                        run=run or None)
    parley.torch.write(model, result.parameters)
    assert model.bias.softmax(0)[1].item() == pytest.approx(384 / 672, abs=0.02)
    x, y = (torch.cat(part) for part in zip(*sites))
    assert result.loss == pytest.approx(loss(model(x), y).item(), rel=1e-4)


@pytest.mark.parametrize("run", ["", "privacy { secure_sum {} }", "gossip {}"])
def test_the_held_out_loss_has_the_class_weights_of_the_pooled_rows(run):
    model, loss = nn.Linear(1, 2), nn.CrossEntropyLoss(weight=torch.tensor([0.1, 0.6]))
    sites = [(torch.zeros(rows, 1), torch.full([rows], label))
             for rows, label in ((192, 0), (96, 0), (64, 1))]
    clients = [client_of(model, x, y, loss=loss, test=[(x, y)]) for x, y in sites]
    result = parley.run(clients, rounds=40, run=run or None)
    assert {warning.code for warning in result.warnings} <= {"identical_updates"}
    parley.torch.write(model, result.parameters)
    x, y = (torch.cat(part) for part in zip(*sites))
    assert result.loss == pytest.approx(loss(model(x), y).item(), rel=1e-4)


@pytest.mark.parametrize("optimizer", [lambda p: torch.optim.SGD(p, 0.1),
                                       lambda p: torch.optim.SGD(p, 0.01, momentum=0.9),
                                       lambda p: torch.optim.Adam(p, 0.03)])
@pytest.mark.parametrize("run", ["", "gossip {}"])
def test_sites_with_one_class_each_reach_the_pooled_risk(run, optimizer):
    """Their own losses are near 0 at first and then rise, which is no divergence."""
    model = nn.Linear(1, 2)
    clients = [parley.torch.client(model, nn.CrossEntropyLoss(), data.DataLoader(
        data.TensorDataset(torch.randn(rows, 1), torch.full([rows], label)), 8, shuffle=True),
        optimizer=optimizer) for rows, label in ((480, 0), (320, 0), (200, 1))]
    parley.torch.write(model, parley.run(clients, rounds=50, run=run or None).parameters)
    assert model.bias.softmax(0)[1].item() == pytest.approx(0.2, abs=0.02)


def sites_by_outcome():
    """The sites are the thirds of a noisy ranking by the outcome, and a few extreme rows."""
    x = torch.randn(1000, 4)
    y = x[:, :1] + 0.5 * x[:, 1:2].abs() + 0.3 * torch.randn(1000, 1)
    order = (y[:, 0] + 0.3 * torch.randn(1000)).argsort()
    return x, y, order.split([304, 400, 272, 24])


def excess_loss(model, x, y, sites, step, **options):
    """The noise alone gives 0.09."""
    clients = [client_of(model, x[rows], y[rows], step) for rows in sites]
    trained = copy.deepcopy(model)
    parley.torch.write(trained, parley.run(clients, rounds=40, **options).parameters)
    return nn.functional.mse_loss(trained.eval()(x), y).item() - 0.09


@pytest.mark.parametrize("norm", [nn.Identity, nn.BatchNorm1d])
def test_a_networks_regression_learns_how_the_sites_outcomes_differ(norm):
    model = nn.Sequential(nn.Linear(4, 16), norm(16), nn.ReLU(), nn.Linear(16, 1))
    assert excess_loss(model, *sites_by_outcome(), 0.02) < 0.03


@pytest.mark.parametrize("rows", [65, 66])
def test_a_short_last_batch_does_not_ruin_batch_norm(rows):
    model = nn.Sequential(nn.Linear(4, 16), nn.BatchNorm1d(16), nn.ReLU(), nn.Linear(16, 1))
    batches = []
    model.register_forward_pre_hook(
        lambda layer, given: batches.append(len(given[0])) if layer.training else None)
    client = client_of(model, torch.randn(rows, 4), torch.randn(rows, 1))
    task = task_of("equal_steps: true cohort { min: 2 } aggregation { pooled {} }",
                   values={"local_steps": 10})
    task._rounds.shift = _job.Shift({"3.bias": np.zeros(1, np.float32)}, 0.02)
    update = client._bench.train(client.parameters, task)
    assert batches == [16] * 8 and update.examples == rows
    # The correction of the drift is spread over the steps that are taken.
    assert update.step_size == pytest.approx(0.02)


@pytest.mark.parametrize("run", ["", "gossip {}"])
def test_a_regression_is_compared_with_its_mean_without_an_evaluation(run):
    model, sites = nn.Linear(1, 1), [(x, y + 20) for x, y in unequal_sites()]
    with pytest.warns(parley.RunWarning, match="worse than a constant"):
        result = parley.run([client_of(model, x, y, step=0.002) for x, y in sites], rounds=3,
                            run=run or None)
    variance = torch.cat([y for _, y in sites]).var(correction=0).item()
    assert result.metrics[-1]["metrics.final_r2"] == pytest.approx(1 - result.loss / variance, 1e-3)


def test_a_weight_hides_a_class_count_that_the_site_must_not_tell():
    def weights(ill):
        y = (torch.arange(64) < ill).long()
        client = client_of(nn.Linear(1, 2), torch.zeros(64, 1), y,
                           loss=nn.CrossEntropyLoss(weight=torch.tensor([1.0, 3.0])))
        task = dataclasses.replace(task_of("aggregation { pooled {} }"), _min_rows=10)
        return client._bench.train(client.parameters, task).examples

    assert [weights(ill) for ill in (0, 2, 9, 12)] == pytest.approx([74, 74, 74, 88])


def test_a_site_that_has_exchanged_its_classes_stops_the_run():
    model, x = nn.Linear(1, 2), torch.randn(3, 160, 1)
    clients = [client_of(model, own, ((own[:, 0] > 0) != (site == 2)).long(), 0.3,
                         nn.CrossEntropyLoss()) for site, own in enumerate(x)]
    with pytest.raises(RuntimeError, match="the opposite of the classes at client-3"):
        parley.run(clients, rounds=20, gossip=True)


def test_a_model_that_cannot_predict_its_training_batches_trains():
    class Detector(nn.Linear):
        def forward(self, x):
            assert self.training or len(x) == 3
            return super().forward(x)

    model, test = Detector(1, 2), [(torch.randn(3, 1), torch.tensor([0, 1, 0]))]
    clients = [client_of(model, x, (x[:, 0] > 0).long(), loss=nn.CrossEntropyLoss(), test=test)
               for x in torch.randn(2, 32, 1)]
    assert len(parley.run(clients, rounds=4).metrics) == 4


def test_a_start_that_ranks_the_rows_in_reverse_blames_no_site():
    model, x = nn.Linear(1, 2), torch.randn(2, 160, 1)
    model.weight.data = torch.tensor([[0.1], [-0.1]])
    clients = [client_of(model, own, (own[:, 0] > 0).long(), 0.001, nn.CrossEntropyLoss())
               for own in x]
    assert len(parley.run(clients, rounds=5).metrics) == 5


@pytest.mark.parametrize("part, place", [(0, "its inputs"), (1, "its targets")])
def test_a_code_for_missing_values_is_refused(part, place):
    sites = unequal_sites()
    sites[0][part][:2] = -999
    clients = [client_of(nn.Linear(1, 1), x, y) for x, y in sites]
    with pytest.raises(ValueError, match=f"{place} have the value -999"):
        parley.run(clients, rounds=2)


def test_the_correction_of_drift_shrinks_with_a_scheduler():
    """The sites' own losses would explode if it went on while their steps have stopped."""
    model, clients = nn.Linear(1, 2), []
    for rows, label in ((160, 0), (120, 0), (80, 1)):
        optimizer = torch.optim.SGD(model.parameters(), 0.2)
        own = data.TensorDataset(torch.randn(rows, 1), torch.full([rows], label))
        clients.append(parley.torch.client(
            model, nn.CrossEntropyLoss(), data.DataLoader(own, 4, shuffle=True),
            scheduler=torch.optim.lr_scheduler.StepLR(optimizer, 25, 1e-4),
            scheduler_interval="epoch"))
    result = parley.run(clients, rounds=28)
    assert result.metrics[-1]["train_loss"] == pytest.approx(result.loss, rel=0.1)


@pytest.mark.parametrize("run", ["", "gossip {}"])
def test_a_network_whose_units_have_died_is_no_result(run):
    model = nn.Sequential(nn.Linear(1, 2), nn.ReLU(), nn.Linear(2, 1))
    nn.init.constant_(model[0].bias, -20)
    with pytest.raises(Exception, match="units have died"):
        parley.run([client_of(model, x, y) for x, y in unequal_sites()], rounds=5, run=run or None)


@pytest.mark.parametrize("offset, shift", [(6, 0), (0, 120)])
def test_targets_in_another_unit_are_refused(offset, shift):
    sites = [(x, y + offset) for x, y in unequal_sites()]
    sites[2] = sites[2][0], 18 * sites[2][1] + shift
    with pytest.raises(RuntimeError, match="different units: the targets .* at client-3"):
        parley.run([client_of(nn.Linear(1, 1), x, y) for x, y in sites], rounds=3)


def test_targets_with_an_offset_are_refused():
    sites = unequal_sites()
    sites[2] = sites[2][0], sites[2][1] + 20
    with pytest.raises(RuntimeError, match="the targets at client-3 lie far from"):
        parley.run([client_of(nn.Linear(1, 1), x, y) for x, y in sites], rounds=3)


@pytest.mark.parametrize("run", ["", "gossip {}"])
def test_the_run_states_that_clients_with_epochs_take_unequal_steps(run):
    def train(run, **options):
        clients = [client_of(nn.Linear(1, 1), x, y, **options) for x, y in unequal_sites()]
        return parley.run(clients, rounds=2, run=run + "\n", simulate=True)

    assert train(run).config.equal_steps and not train(run, epochs=2).config.equal_steps
    with pytest.raises(ValueError, match="sets equal_steps, but .* the argument epochs"):
        train(run + " equal_steps: true", epochs=2)


def test_the_loss_without_an_evaluation_is_that_of_the_shared_model():
    sites = unequal_sites()
    clients = [client_of(nn.Linear(1, 1), x, y, step=0.2) for x, y in sites]
    result = parley.run(clients, rounds=6)
    model = nn.Linear(1, 1)
    parley.torch.write(model, result.parameters)
    x, y = (torch.cat(part) for part in zip(*sites))
    assert result.loss == pytest.approx(nn.functional.mse_loss(model(x), y).item(), rel=0.05)
    assert result.metrics[-1]["train_loss"] < result.loss / 2


@pytest.mark.parametrize("algorithm", ["d_sgd { order: ADAPT_WHILE_COMMUNICATING }", "d_sgd {}"])
def test_gossip_only_averages_running_statistics(algorithm):
    clients, variances = [], []
    for scale in (0.1, 0.3, 1, 3):
        x = scale * torch.randn(64, 1)
        variances.append(x.var().item())
        model = nn.Sequential(nn.BatchNorm1d(1, momentum=0.9), nn.Linear(1, 1))
        model[0].running_var.fill_(1000)
        clients.append(client_of(model, x, x / scale, step=0.001))
    run = f"gossip {{ topology {{ ring {{}} }} {algorithm} }}"
    result = parley.run(clients, rounds=25, run=run)
    assert min(variances) < result.parameters["0.running_var"].item() < max(variances)
    assert result.metrics[-1]["metrics.consensus"] < 0.01


def test_small_steps_add_up_in_a_bfloat16_model():
    changes = []
    x = torch.randn(64, 4).bfloat16()
    for dtype in (torch.float32, torch.bfloat16):
        model = nn.Linear(4, 1, bias=False)
        nn.init.ones_(model.weight)
        client = client_of(model.to(dtype), x.to(dtype), torch.zeros(64, 1, dtype=dtype), step=1e-4)
        changes.append(call(client, "train").parameters["weight"] - 1)
        assert model.weight.dtype == dtype
    np.testing.assert_allclose(changes[1], changes[0], rtol=0.02)


class Lookup(nn.Module):
    def __init__(self, first):
        super().__init__()
        self.linear = nn.Linear(1, 1)
        self.register_buffer("indices", torch.arange(first, first + 600))
        self.first = first

    def forward(self, x):
        assert self.indices.equal(torch.arange(self.first, self.first + 600))
        return self.linear(x)


def test_bfloat16_transfers_keep_a_table_of_indices():
    x = torch.randn(32, 1)
    wire = "wire { down: ENCODING_BFLOAT16 up: ENCODING_BFLOAT16 }"
    result = parley.run(client_of(Lookup(0), x, x), clients=2, rounds=3, run=wire)
    np.testing.assert_array_equal(result.parameters["indices"], np.arange(600))
    with pytest.raises(ValueError, match="rounds the integers in indices"):
        parley.run([client_of(Lookup(first), x, x) for first in (0, 7)], rounds=1, run=wire)


def test_a_loss_that_is_not_finite_is_not_left_out_of_the_mean():
    x = torch.randn(32, 1)
    clients = [client_of(nn.Linear(1, 1), x, x, test=data.DataLoader(data.TensorDataset(x, y), 16))
               for y in (x, x * np.nan)]
    result = parley.run(clients, rounds=2)
    assert not np.isfinite(result.metrics[-1].get("held_out.loss") or np.nan)
