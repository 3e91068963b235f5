# Every key of a definition. Tests fail if one is missing here, if Marshal does not write it, or if
# Diff does not notice that its value changes.
realm: full
read_write: [{days: mon-fri, from: "20:00", to: "22:00", zone: Europe/Zurich}]
sites:
  - {name: east, servers: [e1, e2, s9], core: [e1]}
  - {name: west, servers: [w1]}
clusters:
  - name: main
    durability: async
    profile: default
    tick: 40ms
    heartbeat: 90ms
    election_timeout: 400ms
    client_heartbeat: 2s
    client_timeout: 9s
    sync_interval: 200ms
    suspend_grace: 7s
    backup: {every: 1h, keep: 3}
    read_write: [{days: sat, from: "08:00", to: "09:00", zone: Asia/Tokyo}]
    services:
      - {name: m1, server: s1, weight: 5, description: the one in the cellar, prefer: true}
      - {name: m2, server: s2}
      - {name: m3, server: s3, weight: 0}
      - {name: m4, server: s4, voter: false, durability: memory}
    stores:
      - name: orders
        durability: async
        publisher_mode: confirm
        byte_limit: 1GiB
        message_limit: 5000
        max_message_size: 1MiB
        dynamic_durable_limit: 10
        retention: {time: 48h, discard: refuse}
        durables:
          - {name: billing, type: standard, matcher: '{"origin":"LAS"}', prefetch: 100}
          - {name: picking, type: shared, matcher: '{"origin":"ZRH"}'}
          - {name: audit, type: standard}
          - {name: europe, type: standard, subjects: [orders.eu]}
          - {name: prices, type: last-value, key: article, message_ttl: 24h}
          - {name: engines, type: shared, redelivery: group}
          - {name: workers, type: shared, key_order: true, backoff: [1s, 10s, 1m], ack_timeout: 30s, redelivery: lease, group_lease: 1m, max_deliveries: 5, dead_letter: failed}
          - {name: screens, type: standard, message_limit: 5000, byte_limit: 2MiB, discard: newest, discard_failed: true}
          - {name: urgent, type: shared, priorities: 10, priority: urgency, message_limit: 50, discard: refuse, spare_held: true}
          - {name: careful, template: by-town, dead_letter: failed, dead_letter_expired: true, dead_letter_discarded: true}
        templates:
          - {name: by-urgency, type: shared, priorities: 10, priority: urgency, message_limit: 50, discard: refuse, spare_held: true, own_rules: [backoff]}
          - {name: by-care, type: standard, dead_letter: failed, dead_letter_expired: true, dead_letter_discarded: true, own_rules: all, dead_letter_stores: [failed]}
          - {name: by-shop, type: standard, prefetch: 100}
          - {name: by-town, type: standard}
          - {name: by-article, type: last-value, key: article, message_ttl: 24h, durable_ttl: 48h}
          - {name: by-engine, type: shared, redelivery: group}
          - {name: by-worker, type: shared, key_order: true, backoff: [1s, 10s], ack_timeout: 30s, redelivery: lease, group_lease: 1m, max_deliveries: 5, dead_letter: failed}
          - {name: by-screen, type: standard, message_limit: 5000, byte_limit: 2MiB, discard: newest, discard_failed: true}
      - name: returns
        durability: async
        unwanted: refuse
        maps: independent
        compression: zstd
        read_write: [{days: [tue, thu], from: "01:30", to: "02:30", zone: UTC}]
      - name: failed
        durability: async
        retention: {time: 24h, bytes: 10MiB, messages: 7000}
  - name: pair
    sites: [east, west]
    standby: sync
    standby_log: 4GiB
    services: [{name: p1, server: e1}, {name: p2, server: w1}]
endpoints:
  - name: orders
    store: orders
    templates: [by-shop, ftl.shared.template]
    default_durable: billing
    subscribers: {till: picking, office: billing}
    durables: [shop.*]
    subjects: [orders.*]
  - {name: returns, store: returns, template: ftl.standard.template}
links:
  - {name: back, from: [orders], to: returns, matcher: '{"state":"returned"}', subjects: [orders.uk], relay: true, message_ttl: 24h, message_limit: 100, byte_limit: 1MiB, discard: newest}
amqp:
  vhosts:
    - {name: tills, cluster: main, durability: memory, byte_limit: 1GiB, max_message_size: 1MiB, quorum_defaults: rabbitmq, compression: s2, description: shops, tags: [eu]}
security:
  roles:
    - name: trading
      allow:
        - {may: [publish, subscribe], endpoints: [orders], stores: [returns]}
        - {may: [administer], clusters: [main]}
        - {vhost: tills, configure: a, write: b, read: c}
    - {name: reading, allow: [{may: [read-realm]}]}
  users:
    - name: till
      tags: [management]
      roles: [trading]
      allow:
        - {may: [browse], endpoints: [returns], stores: [orders]}
        - {may: [administer], clusters: [main]}
        - {vhost: tills, configure: a, write: b, read: c}
    - {name: admin, allow: [{may: [write-realm]}]}
  issuers:
    - {url: 'https://login.example.com', audience: shop, audiences: [store], keys: /etc/perdure/keys.json, user_claim: email, roles_claim: groups}
