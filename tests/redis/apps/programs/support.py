"""What the Python programs share."""

import os
import time
from collections.abc import Callable

URL = os.environ["REDIS_URL"]


def expect(actual: object, wanted: object) -> None:
    assert actual == wanted, f"got {actual!r}, want {wanted!r}"


def wait_until(what: str, condition: Callable[[], object]) -> None:
    """Polls without a limit. If the test times out, the output shows what was missing."""
    print("waiting until", what)
    while not condition():
        time.sleep(0.1)
