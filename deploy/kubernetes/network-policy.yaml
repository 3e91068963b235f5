# Generated from deploy/helm/perdure by "make manifests". In a checkout, edit the chart.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: perdure
  labels:
    app.kubernetes.io/instance: perdure
    app.kubernetes.io/name: perdure
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: perdure}
  policyTypes: [Ingress]
  ingress:
    # Clients need a certificate or credentials.
    - ports: [{port: client}, {port: data}, {port: amqp}]
    - ports: [{port: peer}]
      from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: perdure}
    # Metrics, and the admin API. The probes and "kubectl port-forward" need no rule.
    - ports: [{port: ops}]
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
