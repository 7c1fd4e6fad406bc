"""task.state across failures, repeated rounds and restarts."""

import pytest
from parley._task_state import TaskState


def append(state, round_):
    with state.use(round_) as get:
        get().setdefault("seen", []).append(round_)
        return get()["seen"]


def test_a_repeated_round_starts_from_the_same_state(tmp_path):
    state = TaskState(str(tmp_path / "state"))
    assert [append(state, r) for r in (1, None, 2)][-1] == [1, None, 2]
    assert append(TaskState(str(tmp_path / "state")), 2) == [1, None, 2]
    assert append(TaskState(str(tmp_path / "state")), 3) == [1, None, 2, 3]


def test_a_failed_task_changes_nothing():
    state = TaskState()
    append(state, 1)
    with pytest.raises(KeyError), state.use(2) as get:
        get()["seen"].clear()
        raise KeyError
    with pytest.raises(TypeError, match="task.state cannot be pickled"), state.use(2) as get:
        get()["function"] = lambda: None
    assert append(state, 2) == [1, 2]


def test_every_damaged_byte_is_noticed(tmp_path):
    append(TaskState(str(tmp_path)), 1)
    (path,) = tmp_path.iterdir()
    whole = path.read_bytes()
    for i in range(len(whole)):
        for damaged in (whole[:i], whole[:i] + bytes([whole[i] ^ 1]) + whole[i + 1:]):
            path.write_bytes(damaged)
            with pytest.raises(ValueError, match="is damaged"):
                TaskState(str(tmp_path))
