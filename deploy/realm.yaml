# A first realm definition, without users. The cluster gets a service on each core server.
realm: demo
clusters:
  - name: main
    stores:
      - name: default
        maps: independent
        durables:
          - {name: d, type: standard}
        templates: # for the durables that programs create
          - {name: standard, type: standard, own_rules: all, dead_letter: dead-letters}
          - {name: shared, type: shared, own_rules: all, dead_letter: dead-letters}
      - name: dead-letters
endpoints:
  - {name: default, store: default, default_durable: d, templates: [standard, shared, ftl.map.template]}
amqp:
  vhosts:
    - {name: /, cluster: main}
