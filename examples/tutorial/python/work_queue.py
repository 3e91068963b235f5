"""Step 1 of docs/start/patterns.md: two workers share the orders of one durable.

The optional argument has the URLs of the servers.
"""

import sys
import threading

import perdure

DEV = "http://127.0.0.1:7403,http://127.0.0.1:7413,http://127.0.0.1:7423"
client = perdure.Client(sys.argv[1] if len(sys.argv) > 1 else DEV)

# Create the durable first: a store keeps a message only if a durable wants it.
orders = client.durable("default", "tutorial-orders").create("shared")
pizzas = ["funghi", "margherita", "tonno"]
for pizza in pizzas:
    client.publish("default", pizza)
    print("ordered", pizza)

baked: list[str] = []
done = threading.Event()


def bake(order: perdure.Delivery) -> None:
    """Runs in a worker's thread. A return acknowledges the order."""
    baked.append(order.text)
    if len(baked) >= len(pizzas):
        done.set()


orders.consume(bake, workers=2, stop=done)
print("baked", ", ".join(sorted(baked)))  # the workers finish in any order

orders.delete()  # a real service keeps its durable, so that orders wait while it is down
