# The first definition. The servers apply it once, to the new realm. For later changes, use "perdure realm edit".
realm: {{printf "%q" .Realm}}
clusters:
  - name: main
    stores:
      - name: default
        byte_limit: {{printf "%q" .ByteLimit}}
        templates: # for the durables that programs create
          - {name: standard, type: standard, own_rules: all, dead_letter: dead-letters}
          - {name: shared, type: shared, own_rules: all, dead_letter: dead-letters}
      - name: dead-letters
        byte_limit: {{printf "%q" .ByteLimit}}
endpoints:
  - {name: default, store: default, templates: [standard, shared, ftl.map.template]}
amqp:
  vhosts:
    - {name: /, cluster: main, byte_limit: {{printf "%q" .ByteLimit}}}
security:
  roles:
    - name: operators
      allow:
        - {may: [write-realm]}
        - {may: [administer, coordinate], clusters: ['*']}
        - {may: [publish, subscribe, browse, create-durables], stores: ['*']}
    - name: programs
      allow:
        - {may: [publish, subscribe, create-durables], endpoints: [default]}
        - {may: [publish, subscribe, create-durables], vhosts: [/]}
  users:
    - {name: admin, roles: [operators]}
    - {name: app, roles: [programs]}
    - {name: prometheus, allow: [{may: [read-realm]}]}
