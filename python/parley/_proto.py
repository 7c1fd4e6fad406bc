"""The messages of proto/parley/v1, by name: _proto.Chunk, _proto.TRAIN.

Made from a descriptor set, which every version of protobuf reads, in a pool of
its own, so that other packages may have the same messages.
"""

import threading
from importlib import resources
from typing import Any

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

_pool = descriptor_pool.DescriptorPool()
_names: dict[str, Any] = {}  # all of them, or none yet
_lock = threading.Lock()


def files() -> Any:
    """The FileDescriptorSet, with the comments."""
    data = resources.files(__package__).joinpath("protocol.bin").read_bytes()
    return descriptor_pb2.FileDescriptorSet.FromString(data)


def _load() -> dict[str, Any]:
    names: dict[str, Any] = {}
    described = files().file
    for file in described:
        file.ClearField("source_code_info")  # the pool has no use for it
        _pool.AddSerializedFile(file.SerializeToString())
    make: Any = getattr(message_factory, "GetMessageClass", None)
    if make is None:  # protobuf < 4.22
        make = message_factory.MessageFactory(_pool).GetPrototype

    def add(message: Any, prefix: str) -> None:
        names[prefix + message.name] = make(message)
        for nested in message.nested_types:
            add(nested, f"{prefix}{message.name}.")

    for file in described:
        if file.package != "parley.v1":
            continue
        descriptor = _pool.FindFileByName(file.name)
        for message in descriptor.message_types_by_name.values():
            add(message, "")
        for enum in descriptor.enum_types_by_name.values():
            names[enum.name] = {value.number: value.name for value in enum.values}
            names.update((value.name, value.number) for value in enum.values)
    return names


def __getattr__(name: str) -> Any:
    if not _names:
        with _lock:
            if not _names:
                _names.update(_load())
    try:
        return _names[name]
    except KeyError:
        raise AttributeError(f"the protocol has no message or enum named {name}") from None
