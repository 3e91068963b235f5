"""The steps of celery_test.go that call the worker."""

import itertools
import sys
import time
from pathlib import Path

from tasks import add, app, note, record, stumble

WORKER = "worker@localhost"
PATIENCE = 240  # seconds for one result; it only ends a stall

# After a silent second, the rpc backend of Celery 5.6.3 takes its own timeout for a lost connection, and cancels its
# consumer. Any broker then deletes the queue of the results, so one may be lost. This caller waits in one piece.
app.backend.result_consumer.drainer.wait_for = lambda _, wait, timeout: wait(timeout=PATIENCE)


def expect(what: str, got: object, want: object) -> None:
    if got != want:
        sys.exit(f"{what}: got {got!r}, want {want!r}")


def send(prefix: str, count: int) -> None:
    """Sends tasks that wait for an hour. When the worker has them all, one more task overtakes them."""
    for i in range(count):
        note.apply_async([f"{prefix}-{i}"], countdown=3600)
    hold(count)
    expect("a task behind the waiting ones", add.delay(1, 1).get(PATIENCE), 2)


def hold(count: int) -> None:
    """Waits until the worker has so many tasks. Each question also wakes it, so it raises its prefetch sooner."""
    end = time.monotonic() + PATIENCE
    while (replies := app.control.broadcast("countdowns", reply=True, timeout=5, limit=1)) != [{WORKER: count}]:
        if time.monotonic() > end:
            expect("waiting tasks", replies, [{WORKER: count}])


def work(stop: Path) -> None:
    """Asks for results, retries and chains until a file exists."""
    for i in itertools.count():
        expect("a result", add.delay(i, 1).get(PATIENCE), i + 1)
        expect("retries", stumble.delay().get(PATIENCE), 2)
        expect("a chain", (add.s(i, 1) | add.s(2) | add.s(3))().get(PATIENCE), i + 6)
        record(f"round-{i}")
        if stop.exists():
            return


def hurry(seconds: float) -> int:
    replies = app.control.broadcast("hurry", {"seconds": seconds}, reply=True, timeout=PATIENCE, limit=1)
    expect("replies of the worker", len(replies), 1)
    return int(replies[0][WORKER])


def drain() -> None:
    """Waits until the queue is empty, and the worker has nothing to do."""
    expect("the last result", add.delay(2, 2).get(PATIENCE), 4)
    while hurry(0) > 0:
        time.sleep(0.2)
    inspect = app.control.inspect(timeout=PATIENCE, limit=1)
    for ask in (inspect.reserved, inspect.active):
        while (held := ask()) != {WORKER: []}:
            expect("the worker answers", held is not None, True)
            time.sleep(0.2)
    with app.connection_for_read() as connection:
        expect("tasks in the queue", connection.default_channel.queue_declare("celery", passive=True).message_count, 0)


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["send", prefix, count]:
            send(prefix, int(count))
        case ["hold", count]:
            hold(int(count))
        case ["work", stop]:
            work(Path(stop))
        case ["hurry", seconds]:
            hurry(float(seconds))
        case ["drain"]:
            drain()
        case _:
            sys.exit("usage: caller.py send PREFIX COUNT | hold COUNT | work FILE | hurry SECONDS | drain")
