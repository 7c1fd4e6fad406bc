"""The run file as Python."""

import subprocess

import numpy as np
import pytest
from google.protobuf import text_format

from conftest import BIN
from parley import _proto, config

# Its parts with the most defaults.
RUN = config.RunConfig(
    model=config.Mlp(hidden=[3]), seed=np.int64(3), precision="FLOAT64",
    data=config.Data(train=config.SyntheticMixture(rows=90, features=4),
                     partition=config.Shards()),
    local=config.LocalAlgorithm(sgd={}, step_size=config.StepSize(
        initial=0.1, step_decay=config.StepSize.StepDecay(at_rounds=[3]))),
    aggregation={"trimmed_mean": {}, "adam": config.Adam(step_size=np.float32(0.5))},
    cohort={}, evaluation={}, stop={"rounds": 3}, wire={}, checkpoints={}, limits={})


def test_it_is_the_run_file_with_the_programs_defaults(tmp_path):
    (tmp_path / "ours.textproto").write_text(str(RUN))
    done = subprocess.run([f"{BIN}/parley", "explain", tmp_path / "ours.textproto"],
                          capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    full = text_format.Parse(done.stdout, _proto.RunConfig(), allow_unknown_field=True)
    compared = []

    def compare(part, proto):
        for field, theirs in proto.ListFields():
            ours = getattr(part, field.name)
            if isinstance(ours, config.Message):
                compare(ours, theirs)
            elif isinstance(ours, (int, float)):
                compared.append(field.name)
                assert theirs == ours, f"{part._name}.{field.name}"

    compare(RUN, full)
    assert len(compared) > 20


def test_parts_can_be_read_changed_and_compared():
    part = config.RunConfig(aggregation=config.Adam(beta1=0.5))
    assert repr(part) == "RunConfig(aggregation=Aggregation(adam=Adam(beta1=0.5)))"
    assert part.aggregation.adam.beta2 == 0.99 and part.cohort.min is None
    part.stop.rounds = 7
    assert part == config.RunConfig(aggregation={"adam": {"beta1": 0.5}}, stop={"rounds": 7})
    assert "batch_size: 1..1e9, default 32" in config.Sgd.__doc__
    assert "batch_size" in dir(config.Sgd())
    part.stop = None
    assert str(part) == "aggregation {\n  adam {\n    beta1: 0.5\n  }\n}\n"


@pytest.mark.parametrize("make, why", [
    (lambda: config.Sgd(batchsize=3), "Sgd has no field batchsize; did you mean batch_size?"),
    (lambda: config.Sgd(batch_size="3"), "Sgd.batch_size is '3', of type str; it must be int"),
    (lambda: config.Sgd(batch_size=2.5), "Sgd.batch_size is 2.5, of type float"),
    (lambda: config.Adam(beta1=None, beta2="x"), "Adam.beta2 is 'x'"),
    (lambda: config.RunConfig(precision="FLOAT"), "precision is 'FLOAT'; it must be FLOAT32 or"),
    (lambda: config.RunConfig(local=config.Adam()), "RunConfig.local is Adam.*LocalAlgorithm"),
    (lambda: config.RunConfig(stop={"round": 3}), "Stop has no field round; did you mean rounds?"),
])
def test_errors_name_the_argument(make, why):
    with pytest.raises((TypeError, ValueError), match=why):
        make()


def test_fields_to_set_are_numbers_lists_and_parts():
    assert config.as_sets({
        "a": 1, "b": np.float32(0.5), "c": True, "d": np.bool_(False), "e": "x y",
        "f": ["x", 2], "g": config.Adam(beta1=0.5), "h": np.float64(0.1)}) == [
        "a=1", "b=0.5", "c=true", "d=false", "e=x y", 'f=["x", 2]', "g={ beta1: 0.5 }", "h=0.1"]
