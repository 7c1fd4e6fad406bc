"""A site's side of a run with secure sums: it keeps each reply, and sends only its outline."""

from __future__ import annotations

import re
from typing import Any

import numpy as np
from flwr import common

from . import codec, internals
from .digits import places_of
from .means import Terms
from .outline import MAX_EXACT, Outline, Question, digest, layout_of, split, summed, summed_exactly

COUNT_KEY = re.compile("num[-_]examples")  # Flower's names for a node's weight
HIDDEN_KEY = "<a name that holds data>"

# Some apps put JSON or a list of numbers in the name of a metric.
_DATA_KEY = re.compile(r"""\{\s*["'].*|\[[-\d.[\s]+,.*,.*|.{200,}""", re.S)


class HeldReply:
    """The ClientApp's reply to one message.

    Attributes:
        public: The message that may be sent in its place.
    """

    def __init__(self, request: tuple[str, str, str, set[str]], message: Any, reply: Any) -> None:
        """`request` is the result of identify(message) from before the app has seen it."""
        self._type, model, whole, got_nan = request
        self._question = b""
        content = common.RecordDict() if reply.has_error() else reply.content
        fields, self._values = split(content)
        fields = list(dict.fromkeys(
            field._replace(key=HIDDEN_KEY, type="bytes", shape=())
            if not field.is_array and _DATA_KEY.fullmatch(field.key) else field
            for field in fields))
        scaled = {field.name: self._values[field.name]
                  for field in sorted(set(summed(fields)) - set(summed_exactly(fields)))}
        self._places = {name: places for name, array in scaled.items()
                        if (places := places_of(array))}
        self._outline = Outline(model, whole, fields, self._places)
        statuses = [common.Code(content[field.record]["code"]) for field in fields
                    if field.type == "status"]
        invalid = [field.name for field in fields if field.name in self._places
                   and field.key not in got_nan and np.isnan(scaled[field.name]).any()]
        if reply.has_error():
            public = common.Error(reply.error.code, "the ClientApp's reason is not sent")
        elif statuses not in ([], [common.Code.OK]):
            public = common.Error(internals.ErrorCode.UNKNOWN, f"the status is {statuses[0].name}")
        elif invalid:
            raise ValueError(f"{invalid[0]} has NaN, so the reply is left out of the secure sum")
        else:
            public = self._outline.to_content()
        self.public = common.Message(public, reply_to=message)
        self.public.metadata.ttl = min(self.public.metadata.ttl, reply.metadata.ttl)

    def term(self, data: bytes, weights: dict[Any, str]) -> bytes:
        """Returns this site's numbers for a sum, as BridgeMessage specifies them.

        `weights` has how each field was weighted in the run's earlier sums, and is updated.
        Raises ValueError if the question could reveal more than one mean of this reply.
        """
        question, outline = Question.decode(data), self._outline
        weighting = question.weighting
        fields = [field for field in summed(outline.fields)
                  if field.is_array or field.name not in question.without]
        if (self.public.has_error() or self._question not in (b"", data)
                or (question.model, question.message) != (outline.model, outline.message)
                or question.layout != layout_of(fields)):
            raise ValueError("the secure sum is not about this site's latest reply")
        scalars = [field for field in summed(outline.fields) if field.is_scalar]
        counts = [field for field in scalars if COUNT_KEY.fullmatch(field.key)]
        if weighting.by not in ("", *(field.name for field in counts or scalars)):
            raise ValueError("the secure sum is not weighted by the number of examples")
        # The sum of a place that only this site needs would be its own term.
        if any(places != self._places.get(name)
               for name, places in question.places.items()):
            raise ValueError("the secure sum splits an array in a way that this site does not need")
        for field in fields:
            weight = weighting.weight_of(field)
            if weights.setdefault((self._type, field.name), weight) != weight:
                raise ValueError(f"{field.name} was summed with other weights before, and two "
                                 "such sums could reveal this site's part")
        self._question = data
        terms = Terms(fields, weighting, question.places)
        if terms.scalars > 2 * MAX_EXACT:
            raise ValueError(f"a secure sum has room for {MAX_EXACT} metrics; use a list")
        return np.concatenate([[terms.scalars], terms.of(self._values)]).tobytes()


def identify(message: Any) -> tuple[str, str, str, set[str]]:
    """Returns a message's category, the digests that an Outline has of it, and its keys with
    NaN. In any other array of a reply, that is a sign of a node whose training has diverged."""
    type_ = str(message.metadata.message_type)
    category = type_.partition(".")[0]
    _, *arrays = codec.encode_content(message.content)
    model = digest(category, *arrays)
    # Protobuf does not promise the same bytes for equal messages.
    rest = [(name, list(record) if isinstance(record, common.ArrayRecord) else dict(record))
            for name, record in message.content.items()]
    whole = digest(type_, model, repr(rest), str(message.metadata.group_id),
                   str(message.metadata.run_id))
    fields, values = split(message.content)
    return category, model, whole, {field.key for field in summed(fields)
                                    if np.isnan(values[field.name]).any()}
