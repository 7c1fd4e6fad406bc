"""Waits of the client's and parley.run's loops."""

import queue
import signal
import threading
import time

import pytest

from parley._queues import TimedQueue


@pytest.mark.parametrize("timeout", [1e-9, 0.2])
def test_a_timeout_ends_the_wait_even_if_a_signal_handler_outlasts_it(timeout):
    items = TimedQueue()
    rescue = threading.Timer(30, items.put, ["too late"])
    interrupt = threading.Timer(0.05, signal.pthread_kill, [threading.get_ident(), signal.SIGUSR1])
    earlier = signal.signal(signal.SIGUSR1, lambda *_: time.sleep(timeout))
    rescue.start()
    interrupt.start()
    try:
        with pytest.raises(queue.Empty):
            items.get(timeout)
    finally:
        rescue.cancel()
        interrupt.join()
        signal.signal(signal.SIGUSR1, earlier)
    items.put(1)
    items.put(2)
    assert [items.get(None), items.get(0)] == [1, 2]
