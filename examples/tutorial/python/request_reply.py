"""Step 5 of docs/start/patterns.md: a caller waits for the answer of a worker.

The optional argument has the URLs of the servers.
"""

import sys
import threading

import perdure

DEV = "http://127.0.0.1:7403,http://127.0.0.1:7413,http://127.0.0.1:7423"
client = perdure.Client(sys.argv[1] if len(sys.argv) > 1 else DEV)


def answer(request: perdure.Delivery) -> None:
    """Replies before consume acknowledges the request. So if this worker dies, another one gets the request."""
    if request.is_request:  # the durable also gets the ordinary messages of its store
        request.reply(f"{request.text} costs 9 EUR")


prices = client.durable("default", "tutorial-prices").create("shared")
done = threading.Event()
worker = threading.Thread(target=lambda: prices.consume(answer, stop=done))  # usually another program
worker.start()
try:
    reply = client.request("default", "margherita")
    print(reply.text)
finally:
    done.set()
    worker.join()

prices.delete()  # a real service keeps its durable
