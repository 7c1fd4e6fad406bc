"""A client refuses what a newer coordinator asks for and it does not know."""

import pytest

import parley
from parley import _proto as p
from parley._job import Workbench
from parley._session import Session
from parley._wire import Spec

FIELD_999 = b"\xb8\x3e\x01"


def adopt(config):
    spec = p.ParameterSpec(dtype=p.FLOAT32)
    session = Session(Workbench(None, None, None), p.Register(), ["a:1"], None, 1, 1)
    return session.adopt(p.Registered(config=config, spec=spec,
                                      spec_hash=Spec.from_proto(spec).hash))


@pytest.mark.parametrize("part, where", [
    (lambda c: c, "999, which"),
    (lambda c: c.local, "999 in local,"),
    (lambda c: c.local.step_size.constant, "999 in local.step_size.constant,"),
    (lambda c: c.data.prepare.column.add().number, "999 in data.prepare.column.number,"),
    (lambda c: c.round_values.add(), "999 in round_values,"),
    (lambda c: c.stop, "999 in stop,")])
def test_an_unknown_field_is_refused(part, where):
    config = p.RunConfig()
    config.model.custom.params["depth"] = "2"
    part(config).MergeFromString(FIELD_999)
    assert f"the run file has field number {where}" in adopt(config)


def test_an_unknown_enum_value_is_refused():
    config = p.RunConfig()
    config.local.MergeFromString(b"\x40\x07")
    assert "the value 7 for local.class_weight," in adopt(config)


def test_sections_of_the_coordinator_may_be_newer():
    config = p.RunConfig()
    for section in (config.aggregation.adam, config.cohort, config.checkpoints, config.limits):
        section.MergeFromString(FIELD_999)
    assert adopt(config) == ""


def test_a_survey_with_an_unknown_field_is_not_answered():
    config = p.RunConfig()
    config.data.prepare.MergeFromString(FIELD_999)
    session = Session(Workbench(None, None, None, data=object()), p.Register(), ["a:1"], None, 1, 1)
    answers = []
    session._machine.on_surveyed = lambda run, answer, now: answers.append(answer)
    session.survey("r", config)
    session._events.get(timeout=90)()
    assert "999 in data.prepare" in answers[0].failure


def test_a_client_announces_only_what_it_implements():
    assert parley.Client(print)._hello.features == ["quiet"]
    client = parley.Client(print, features=["local.adam_w"], data="csv:a,target=b")
    assert client._hello.features == [
        "quiet", "local.adam_w", "survey", "data.held_out_by_column",
        "data.held_out_by_class", "data.prepare", "data.prepare.codes"]
    with pytest.raises(ValueError, match="'local.clip' is not a field"):
        parley.Client(print, features=["local.clip"])
