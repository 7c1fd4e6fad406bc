"""A site's part of a corpus that all sites share."""

from __future__ import annotations

import os
from typing import Any


def own_part() -> tuple[int, int] | None:
    """Returns the part and the number of parts that the environment states, if it does."""
    part, parts = os.environ.get("PARLEY_PART"), os.environ.get("PARLEY_PARTS")
    return (int(part or 0), int(parts or 1)) if part or parts else None


def part_in(begin: Any) -> tuple[int, int] | None:
    """Returns those for a BridgeBegin, if there are any. Raises ValueError if they conflict."""
    own, parts = own_part(), begin.config.loop.parts
    if own is not None:
        if begin.HasField("part"):
            raise ValueError("the run assigns the parts (loop.parts), so unset PARLEY_PART and "
                             "PARLEY_PARTS, or set PARLEY_PARTS=1 if this site has its own data")
        return own
    if parts and not begin.HasField("part"):
        raise ValueError("only a coordinator can assign loop.parts; set PARLEY_PART and "
                         "PARLEY_PARTS")
    return (begin.part, parts) if parts else None
