# The definition of perdure dev --amqp, with permissions. The programs of docs/start/patterns.md need no more on your own servers.
# The templates let them create durables of both types, with retries and dead letters.
realm: tutorial
clusters:
  - name: main
    services: [{name: main-1, server: s1}, {name: main-2, server: s2}, {name: main-3, server: s3}]
    stores:
      - name: default
        maps: independent
        templates:
          - {name: standard, type: standard, own_rules: all, dead_letter: dead-letters}
          - {name: shared, type: shared, own_rules: all, dead_letter: dead-letters}
      - name: dead-letters
endpoints:
  - {name: default, store: default, templates: [standard, shared, ftl.map.template]}
amqp:
  vhosts: [{name: /, cluster: main}]
security:
  users:
    - {name: shop, allow: [{may: [publish, subscribe, create-durables], endpoints: [default, amqp]}]}
    - {name: admin, allow: [{may: [write-realm]}, {may: [administer], clusters: ['*']}, {may: [browse], stores: ['*']}]}
