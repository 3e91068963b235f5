# A first realm definition: one store and one virtual host on the three pods. It is for "perdure realm apply", not for kubectl.
realm: demo
clusters:
  - name: main
    services:
      - {name: main-1, server: perdure-0}
      - {name: main-2, server: perdure-1}
      - {name: main-3, server: perdure-2}
    stores:
      - name: default
        maps: independent
        templates:
          - {name: standard, type: standard}
          - {name: shared, type: shared}
        durables:
          - {name: d, type: standard}
endpoints:
  - {name: default, store: default, default_durable: d, templates: [standard, shared, ftl.map.template]}
amqp:
  vhosts:
    - {name: /, cluster: main}
