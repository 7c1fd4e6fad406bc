"""Waits of the client's and parley.run's loops."""

import queue
import threading

import pytest

from parley._queues import take


def test_a_timeout_that_passes_at_once_ends_the_wait():
    items = queue.SimpleQueue()
    rescue = threading.Timer(30, items.put, ["too late"])
    rescue.start()
    try:
        with pytest.raises(queue.Empty):
            take(items, 1e-9)
    finally:
        rescue.cancel()
    items.put(1)
    assert take(items, None) == 1
