# The values that the other tests of the chart leave at their defaults.
servers: 5
fullnameOverride: the-longest-name-that-a-stateful-set-can-have-is-52c
image: {repository: "registry.example.com:5000/mq/perdure", tag: "1.0", pullPolicy: Always, pullSecrets: [registry]}
setup: {user: "007", password: "a: \"b\" $(c) {d}", definitionsSecret: rabbit}
tls: {from: cert-manager, hosts: ["*.mq.example.com"], issuerRef: {kind: ClusterIssuer, name: company}}
plainLogins: [10.0.0.0/8, "fd00::/8"]
trustedProxies: [10.0.8.7]
service: {type: LoadBalancer, annotations: {example.com/internal: "true"}, loadBalancerSourceRanges: [192.0.2.0/24], externalTrafficPolicy: Local}
networkPolicy: {clients: [{podSelector: {}}], operators: []}
volume: {size: 1Ti, storageClass: fast}
cpu: 1.5
backups: {claim: shared, every: 1h30m, keep: 0}
monitoring: {scrape: true, interval: 1m, loginSecret: scraper}
startupSeconds: 3600
nodeSelector: {disk: ssd}
tolerations: [{key: dedicated, operator: Exists}]
priorityClassName: system-cluster-critical
serviceAccountName: broker
automountServiceAccountToken: true
podAnnotations: {example.com/owner: shop}
podLabels: {team: shop}
commonLabels: {team: platform, example.com/cost-centre: "42"}
resources: {limits: {cpu: 4, ephemeral-storage: 1Gi}, requests: {memory: 1Gi}}
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: pool, operator: In, values: [brokers]}]}]}
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: example.com/rack, labelSelector: {matchLabels: {app: database}}}]
podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: 1000680000}
extraEnv: [{name: PERDURE_LOG_LEVEL, value: debug}]
extraVolumes: [{name: keys, configMap: {name: keys}}]
extraVolumeMounts: [{name: keys, mountPath: /run/keys}]
