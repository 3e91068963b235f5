"""The steps of celery_test.go that call the worker."""

import os
import sys
import time
from pathlib import Path

from tasks import add, app, note, stumble

PATIENCE = 90  # seconds for one result


def expect(what: str, got: object, want: object) -> None:
    if got != want:
        sys.exit(f"{what}: got {got!r}, want {want!r}")


def send(prefix: str, count: int) -> None:
    """Sends tasks that wait for 10 to 20 seconds. Then one more task overtakes them, so the worker has them all."""
    for i in range(count):
        note.apply_async([f"{prefix}-{i}"], countdown=10 + 10 * i / count)
    expect("a task behind the waiting ones", add.delay(1, 1).get(PATIENCE), 2)


def work(prefix: str, count: int) -> None:
    """Asks for results, retries and chains until the waiting tasks have run."""
    for i in range(100):
        expect("a result", add.delay(i, 1).get(PATIENCE), i + 1)
        expect("retries", stumble.delay().get(PATIENCE), 2)
        expect("a chain", (add.s(i, 1) | add.s(2) | add.s(3))().get(PATIENCE), i + 6)
        done = {name for name in Path(os.environ["LEDGER"]).read_text().split() if name.startswith(prefix + "-")}
        if len(done) == count:
            return
        time.sleep(0.2)
    expect("waiting tasks that have run", len(done), count)


def drain() -> None:
    """Waits until the queue is empty, and the worker has nothing to do."""
    expect("the last result", add.delay(2, 2).get(PATIENCE), 4)
    inspect = app.control.inspect(timeout=PATIENCE, limit=1)
    for ask in (inspect.scheduled, inspect.reserved, inspect.active):
        while (held := ask()) != {"worker@localhost": []}:
            expect("the worker answers", held is not None, True)
            time.sleep(0.2)
    with app.connection_for_read() as connection:
        expect("tasks in the queue", connection.default_channel.queue_declare("celery", passive=True).message_count, 0)


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["send", prefix, count]:
            send(prefix, int(count))
        case ["work", prefix, count]:
            work(prefix, int(count))
        case ["drain"]:
            drain()
        case _:
            sys.exit("usage: caller.py send PREFIX COUNT | work PREFIX COUNT | drain")
