"""Support for grids that deliver the messages of Flower's strategies within the test's process."""

import uuid


class Polled:
    """Gives a grid with send_and_receive the two methods that Flower's newer strategies call."""

    def push_messages(self, messages):
        for message in messages:
            vars(message.metadata)["_message_id"] = uuid.uuid4().hex
        self._replies = self.send_and_receive(messages, timeout=None)
        return [message.metadata.message_id for message in messages]

    def pull_messages(self, _):
        return self._replies
