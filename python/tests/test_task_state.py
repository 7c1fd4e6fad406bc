"""task.state across failures, repeated rounds and restarts."""

import os
import pickle
import tracemalloc

import pytest
import xxhash
from parley._task_state import TaskState


def append(state, round_, checkpoints=None):
    with state.use(round_, checkpoints) as get:
        get().setdefault("seen", []).append(round_)
        return get()["seen"]


def test_a_repeated_round_starts_from_the_same_state(tmp_path):
    state = TaskState(str(tmp_path / "state"))
    assert [append(state, r) for r in (1, None, 2)][-1] == [1, None, 2]
    assert append(TaskState(str(tmp_path / "state")), 2) == [1, None, 2]
    assert append(TaskState(str(tmp_path / "state")), 3) == [1, None, 2, 3]


@pytest.mark.parametrize("links", [True, False])
def test_a_gossip_run_goes_back_to_its_checkpoints(tmp_path, monkeypatch, caplog, links):
    if not links:
        monkeypatch.setattr(os, "link", lambda *_: os.stat(""))
    state = TaskState(str(tmp_path))
    for round_ in (3, 4, 7, 8):  # The other rounds do not use the state.
        append(state, round_, [0, 2, 2, 5])
    assert append(TaskState(str(tmp_path)), 6, [2, 5]) == [3, 4, 6]
    state = TaskState(str(tmp_path))
    with state.use(3, [2]):
        pass
    assert append(state, 9, [2]) == [9]
    assert sorted(os.listdir(tmp_path)) == ["state-round-2.pickle", "state.pickle"]
    assert append(state, 1, [0]) == [1] and not caplog.records
    append(state, 9, [0])
    assert append(state, 5, [4]) == [1, 9, 5] and "round 4, whose task.state" in caplog.text


def test_a_failed_task_changes_nothing():
    state = TaskState()
    append(state, 1)
    with pytest.raises(KeyError), state.use(2) as get:
        get()["seen"].clear()
        raise KeyError
    with pytest.raises(TypeError, match="task.state cannot be pickled"), state.use(2) as get:
        get()["function"] = lambda: None
    assert append(state, 2) == [1, 2]


def test_a_file_of_version_1_opens(tmp_path):
    data = pickle.dumps((2, pickle.dumps({"seen": [1]}), pickle.dumps({"seen": [1, 2]})), 5)
    for round_, seen in ((2, [1, 2]), (3, [1, 2, 3])):
        (tmp_path / "state.pickle").write_bytes(b"PARLEYS1" + xxhash.xxh3_64_digest(data) + data)
        assert append(TaskState(str(tmp_path)), round_) == seen
        assert append(TaskState(str(tmp_path)), 4) == [*seen, 4]


def test_saved_pickles_do_not_stay_in_memory(tmp_path):
    state, size = TaskState(str(tmp_path)), 1 << 20
    tracemalloc.start()
    for round_ in (1, 2, 3):
        with state.use(round_) as get:
            get()["large"] = bytes([round_]) * size
    del get
    held, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert held < size / 2 and peak < 3 * size


def test_every_damaged_byte_is_noticed(tmp_path):
    append(TaskState(str(tmp_path)), 1)
    (path,) = tmp_path.iterdir()
    whole = path.read_bytes()
    for i in range(len(whole)):
        for damaged in (whole[:i], whole[:i] + bytes([whole[i] ^ 1]) + whole[i + 1:]):
            path.write_bytes(damaged)
            with pytest.raises(ValueError, match="is damaged"):
                TaskState(str(tmp_path))
