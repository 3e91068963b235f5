realm: engines
clusters:
  - name: main
    services: [{name: main-1, server: s1}, {name: main-2, server: s2}, {name: main-3, server: s3}]
    stores:
      - name: jobs
        durables:
          - {name: engines, type: shared, redelivery: group, prefetch: 4}
      - name: results
        durables:
          - {name: report, type: standard}
endpoints:
  - {name: jobs, store: jobs, default_durable: engines}
  - {name: results, store: results, default_durable: report}
