"""The service of TestRotation in integration/clients. Any failure or warning ends it.

rotation.py URL PASSWORD-FILE
"""

import logging
import os
import queue
import sys
import threading
from pathlib import Path

from perdure import Client


class Fatal(logging.Handler):
    def emit(self, record):
        print(record.getMessage(), file=sys.stderr)
        os._exit(1)


def main(url, file):
    logging.getLogger("perdure").addHandler(Fatal(logging.WARNING))
    threading.excepthook = lambda failure: logging.getLogger("perdure").error("%s", failure.exc_value)
    client = Client(url, user="shop", password=lambda: Path(file).read_text().strip())
    seats, jobs, changes = client.map("python", "seats").create(), queue.Queue(), queue.Queue()

    def watch():
        for change in seats.watch():
            if change.entry:
                changes.put(change.entry.text)

    work = client.durable("python", "work")
    threading.Thread(target=work.consume, args=[lambda job: jobs.put(job.text)], daemon=True).start()
    threading.Thread(target=watch, daemon=True).start()
    for n in map(str, range(sys.maxsize)):
        client.publish("python", n)
        seats.put("last", n)
        assert jobs.get() == n
        while changes.get() != n:
            pass
        print("round")


if __name__ == "__main__":
    main(*sys.argv[1:])
