"""Step 4 of docs/start/patterns.md: an order that fails three times becomes a dead letter.

The optional argument has the URLs of the servers.
"""

import sys
import threading

import perdure

DEV = "http://127.0.0.1:7403,http://127.0.0.1:7413,http://127.0.0.1:7423"
client = perdure.Client(sys.argv[1] if len(sys.argv) > 1 else DEV)

rules = perdure.Rules(max_deliveries=3, backoff=[0.5], dead_letter="dead-letters", key_order=True)
oven = client.durable("default", "tutorial-oven").create("shared", rules=rules)

# Both orders have the same key, so the second waits until the first is acknowledged or a dead letter.
for pizza in ("hawaii", "margherita"):
    client.publish("default", perdure.Message(pizza, key="table-7"))

done = threading.Event()


def bake(order: perdure.Delivery) -> None:
    if order.text == "hawaii":
        print(f"attempt {order.failed_deliveries + 1}: no pineapple")
        # An exception also fails the delivery, and consume logs it.
        order.nack(reason="no pineapple")
    else:
        print("baked", order.text)
        done.set()


oven.consume(bake, stop=done)

oven.delete()  # a real service keeps its durable; the dead letter stays in its own store
