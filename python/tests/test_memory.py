"""A container's memory, as files in a folder that stands for the machine."""

from __future__ import annotations

import pathlib
import resource

import numpy as np
import pytest

from parley._memory import cold_copy, usable_memory


def write(file: pathlib.Path, text: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


@pytest.mark.parametrize("group, file", [
    ("0::/", "memory.max"),
    ("0::/site.slice/parley.service", "site.slice/memory.max"),
    ("9:cpu:/ab\n7:memory:/docker/ab", "memory/memory.limit_in_bytes"),
])
def test_the_limit_of_a_control_group_counts(tmp_path: pathlib.Path, group: str,
                                             file: str) -> None:
    write(tmp_path / "proc/self/cgroup", group + "\n")
    machine = usable_memory(tmp_path)
    assert machine > 4096
    write(tmp_path / "sys/fs/cgroup" / file, "4096\n")
    assert usable_memory(tmp_path) == 4096
    write(tmp_path / "sys/fs/cgroup" / file, "max\n")
    assert usable_memory(tmp_path) == machine


@pytest.mark.parametrize("kind", [resource.RLIMIT_AS, resource.RLIMIT_DATA])
def test_ulimit_counts(monkeypatch: pytest.MonkeyPatch, kind: int) -> None:
    none = resource.RLIM_INFINITY
    monkeypatch.setattr(resource, "getrlimit", lambda of: (4096 if of == kind else none, none))
    assert usable_memory() == 4096


@pytest.mark.parametrize("size, in_file", [(9, False), (64 << 20, True)])
def test_a_cold_copy_is_equal_and_independent(size, in_file):
    arrays = {"bytes": np.ones(size, np.uint8), "scalar": np.array(3), "flags": np.array([True]),
              "transposed": np.arange(6.0).reshape(2, 3).T, "empty": np.zeros((0, 2))}
    copy = cold_copy(arrays)
    for name, array in arrays.items():
        assert np.array_equal(copy[name], array) and copy[name].dtype == array.dtype
    arrays["bytes"][0] = 2
    assert copy["bytes"][0] == 1 and copy["bytes"].flags.owndata != in_file
