"""Lets a site compare its frozen tensors, which do not travel, with those of the start file."""

from __future__ import annotations

import base64
from collections.abc import Mapping

import xxhash

from .._torch_state import FINGERPRINT, fingerprint, in_use, listed

# Its value is the fingerprint of the tensors in use, a colon, and four characters for each.
_TENSORS = "frozen_tensors"


def _code(name: str, digest: str) -> str:
    return base64.b64encode(xxhash.xxh3_64_digest(f"{name} {digest}".encode())[:3]).decode()


def notes_on(digests: Mapping[str, str]) -> dict[str, str]:
    """Returns the notes for a start file, which become the run's model.custom.params."""
    used = in_use(digests)
    codes = "".join(_code(*entry) for entry in sorted(used.items()))
    return {**fingerprint(digests),
            _TENSORS: f"{fingerprint(used).get(FINGERPRINT)}:{codes}"} if digests else {}


def check_frozen(digests: Mapping[str, str], params: Mapping[str, str]) -> None:
    """Raises ValueError if the run was made for other frozen tensors."""
    if any(params.get(key) == value for key, value in notes_on(digests).items()):
        return
    if _TENSORS in params:
        codes = params[_TENSORS].partition(":")[2]
        known = {codes[at:at + 4] for at in range(0, len(codes), 4)}
        which = listed([name for name, digest in in_use(digests).items()
                        if _code(name, digest) not in known]) or "this model lacks some"
    else:
        which = "write its start.file again to learn which"
    raise ValueError(f"frozen weights differ from the run's: {which}. Load the same pretrained "
                     "weights with the same dtype as for start.file. If a frozen layer starts at "
                     "random, create the model with the same seed everywhere, or train that layer")
