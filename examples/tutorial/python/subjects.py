"""Step 3 of docs/start/patterns.md: durables choose their messages by patterns.

The optional argument has the URLs of the servers.
"""

import sys

import perdure

DEV = "http://127.0.0.1:7403,http://127.0.0.1:7413,http://127.0.0.1:7423"
client = perdure.Client(sys.argv[1] if len(sys.argv) > 1 else DEV)

europe = client.durable("default", "tutorial-europe").create(subjects="orders.eu.>")
fresh = client.durable("default", "tutorial-new").create(subjects="orders.*.new")

# Neither durable wants the first subject, and both want the second.
for subject in ("orders.us.paid", "orders.eu.new", "orders.eu.paid", "orders.us.new"):
    client.publish("default", perdure.Message("margherita", fields={"subject": subject}))

for service in (europe, fresh):
    for _ in range(2):
        for order in service.receive():
            print(service.name, "got", order.subject)
            order.ack()
    service.delete()  # a real service keeps its durable
