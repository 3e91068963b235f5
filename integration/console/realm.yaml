# A web shop: orders, returns and the sensors of its warehouse.
realm: shop
clusters:
  - name: main
    durability: sync
    election_timeout: 2s
    suspend_grace: 1s
    services:
      - {name: main-1, server: s1}
      - {name: main-2, server: s2}
      - {name: main-3, server: s3}
    stores:
      - name: orders
        byte_limit: 64MiB
        durables:
          - {name: billing, type: standard}
          - {name: picking, type: shared, prefetch: 64}
          - {name: oslo, type: shared, matcher: '{"city":"Oslo"}', message_limit: 200, discard: oldest}
      - name: returns
        durables:
          - {name: refunds, type: shared, max_deliveries: 3, dead_letter: failed, backoff: [1s, 1m]}
      - name: failed
      - name: notes
        message_limit: 100
        retention: {messages: 80}
        durables:
          - {name: reader, type: standard}
  - name: telemetry
    durability: async
    election_timeout: 2s
    services:
      - {name: telemetry-1, server: s1}
      - {name: telemetry-2, server: s2}
      - {name: telemetry-3, server: s3}
    stores:
      - name: sensors
endpoints:
  - {name: orders, store: orders}
  - {name: returns, store: returns}
  - {name: notes, store: notes, templates: [ftl.standard.template]}
  - {name: sensors, store: sensors, templates: [ftl.standard.template]}
