# Generated from deploy/helm/perdure by "make manifests". In a checkout, edit the chart.
# A drain of nodes evicts one server at a time, and only while the others are ready.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: perdure
  labels:
    app.kubernetes.io/instance: perdure
    app.kubernetes.io/name: perdure
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: perdure}
