# docs/operate/kubernetes.md has examples. Only the first user's password has no default.

# 1, 3 or 5. Helm refuses a later change, and prints its steps.
servers: 3
# Confirms such a change, as in 3-to-5.
resize: ""
# The name of the objects, called NAME below. Unless given, the name of the release, with -perdure if it lacks that word.
fullnameOverride: ""
# Further labels of all objects and of the pods, but not of the volume claims.
commonLabels: {}

image:
  # No registry has the image yet. Push it to yours.
  repository: perdure
  # Unless given, the version of the chart.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# These values apply once, to a new realm. Later, use "perdure realm apply" and "perdure user passwd".
setup:
  # With false, the realm begins empty, and every client with a certificate may do everything.
  enabled: true
  user: admin
  # The name of a Secret with the key "password".
  passwordSecret: ""
  # Or the password itself, which Helm then keeps with the release.
  password: ""
  # The text of the first definition. Unless given, the realm gets the store "default" and the virtual host "/".
  realm: ""
  # The name of a Secret whose key "definitions.json" has the definitions of a RabbitMQ broker.
  definitionsSecret: ""

tls:
  # secret or cert-manager.
  from: secret
  # For secret: the Secret with the files of deploy/kubernetes/certificates.sh. Unless given, NAME-tls.
  secret: ""
  # For cert-manager: further DNS names under which clients reach the servers.
  hosts: []
  # For cert-manager: another issuer of the certificate that clients see, such as {kind: ClusterIssuer, name: company}.
  issuerRef: {}

# Networks that may send passwords without TLS, such as that of the pods.
plainLogins: []
# Addresses of load balancers that name their callers. Never list the network of all pods.
trustedProxies: []

# The ports beside gRPC (7400), the peers (7401), and the console with the metrics (7402).
listen:
  # The data API: 7403.
  http: true
  # 5671, and with plainLogins also 5672.
  amqp: true
  # RabbitMQ's management API: 15671, and with plainLogins also 15672. It is off without amqp.
  amqpAPI: true

# The Service for clients.
service:
  type: ClusterIP
  annotations: {}
  # For the type LoadBalancer: the networks that may connect.
  loadBalancerSourceRanges: []
  # For the types NodePort and LoadBalancer: Cluster, or Local, with which the servers see the addresses of their clients.
  externalTrafficPolicy: ""
  # No pod is ready while one of its clusters is suspended. With several clusters, consider false.
  onlyReadyPods: true

networkPolicy:
  enabled: true
  # Who may reach the ports for clients, as "from" of a NetworkPolicy. An empty list allows everyone.
  clients: []
  # Who may reach port 7402, in the same form. An empty list allows no pod.
  operators:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}

# The volume of each server. Kubernetes refuses a later change of these values.
volume:
  size: 20Gi
  # It must have block storage. Unless given, the default class.
  storageClass: ""

# The request and the limit of each server. A server refuses messages before its memory ends.
memory: 2Gi
# Only a request.
cpu: 500m
# As in a container. Each entry overrides that of memory and cpu, and the others stay.
# Give a limit for cpu only if you must, and a generous one: a throttled leader misses its heartbeats.
resources: {}

backups:
  # s3://BUCKET/PREFIX
  to: ""
  # The name of a Secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, and outside AWS also AWS_ENDPOINT_URL.
  secret: ""
  # In place of a bucket: the name of a PersistentVolumeClaim that all servers can write to.
  claim: ""
  every: 1h
  # 0 keeps all, and leaves their expiry to the bucket.
  keep: 24

# Objects for the Prometheus Operator.
monitoring:
  # A PodMonitor.
  scrape: false
  interval: 15s
  # The name of a Secret with the "username" and "password" of a user who has read-realm.
  loginSecret: ""
  # A PrometheusRule. Its alerts cover all realms that a Prometheus scrapes, so one release should have it.
  alerts: false
  # The labels by which your Prometheus selects these objects.
  labels: {}

# How long a server may need to open its data.
startupSeconds: 600
disruptionBudget: true
# With false, servers may share a node. That is only for trials.
oneServerPerNode: true
# As in a pod. The chart adds the rule of oneServerPerNode.
affinity: {}

# These values go into the pods unchanged.
nodeSelector: {}
tolerations: []
priorityClassName: ""
serviceAccountName: ""
automountServiceAccountToken: false
podAnnotations: {}
podLabels: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
# Further settings of the servers, such as {name: PERDURE_LOG_LEVEL, value: debug}.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
