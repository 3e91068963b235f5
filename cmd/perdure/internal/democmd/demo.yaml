# The realm of `perdure demo`.
realm: demo
clusters:
  - name: main
    durability: sync              # a message is on the disks of two servers before it is confirmed
    services:
      - {name: main-1, server: s1}
      - {name: main-2, server: s2}
      - {name: main-3, server: s3}
    stores:
      - name: flights
        durables:
          - {name: audit, type: standard}             # one subscriber, in order
          - {name: delays, type: shared, prefetch: 256} # many subscribers share the work
        templates:
          - {name: by-airport, type: standard}
endpoints:
  - {name: flights, store: flights, template: by-airport, default_durable: audit, subscribers: {billing: audit, worker: delays}}
