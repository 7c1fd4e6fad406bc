"""The secure sums of PyTorch models whose tensors differ greatly in size."""

import json

import pytest

import parley

torch = pytest.importorskip("torch", reason="PyTorch is not installed")


def train(input_scale, settings):
    def client(site):
        torch.manual_seed(0)
        model = torch.nn.Sequential(torch.nn.BatchNorm1d(3), torch.nn.Linear(3, 2),
                                    torch.nn.BatchNorm1d(2))
        for i, value in enumerate([-1e9, torch.finfo(torch.float32).min, -torch.inf, 0.0]):
            model.register_buffer(f"mask{i}", torch.full((2,), value))
        x = torch.randn(8, 3, generator=torch.Generator().manual_seed(site))
        rows = torch.utils.data.TensorDataset(x * input_scale, x[:, :2])
        return parley.torch.client(model, torch.nn.functional.mse_loss,
                                   torch.utils.data.DataLoader(rows, 8), name=f"site-{site}")

    run = parley.run([client(site) for site in range(3)], run=settings, rounds=2)
    return run.parameters, json.loads((run.folder / "status.json").read_text()).get("warnings", [])


def test_masks_and_small_statistics_survive_beside_large_ones(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    plain = "local { gd {} step_size { initial: 0.1 } } "
    secure = plain + "privacy { secure_sum {} } "
    for scale, settings in ((1, secure), (1e5, secure),
                            (torch.tensor([1e5, 1, 1]), secure + "precision: FLOAT64")):
        model, warnings = train(scale, settings)
        assert not {one["code"] for one in warnings} & {"lost_precision", "identical_updates"}
        for name, array in train(scale, plain)[0].items():
            if array.dtype.kind == "f":  # A secure sum leaves counters as they are.
                assert model[name] == pytest.approx(array, rel=1e-4, abs=1e-5), name
