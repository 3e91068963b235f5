"""Step 2 of docs/start/patterns.md: each of two durables gets the same message.

The optional argument has the URLs of the servers.
"""

import sys

import perdure

DEV = "http://127.0.0.1:7403,http://127.0.0.1:7413,http://127.0.0.1:7423"
client = perdure.Client(sys.argv[1] if len(sys.argv) > 1 else DEV)

kitchen = client.durable("default", "tutorial-kitchen").create()
billing = client.durable("default", "tutorial-billing").create()
client.publish("default", "margherita")

for service in (kitchen, billing):
    for order in service.receive():
        print(service.name, "got", order.text)
        # The other durable keeps the message.
        order.ack()
    service.delete()  # a real service keeps its durable
