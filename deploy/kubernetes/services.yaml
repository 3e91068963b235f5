# Generated from deploy/helm/perdure by "make manifests". In a checkout, edit the chart.
# Gives each pod a name that survives a change of its address: perdure-0.perdure-servers.NAMESPACE.svc.
apiVersion: v1
kind: Service
metadata:
  name: perdure-servers
  labels:
    app.kubernetes.io/instance: perdure
    app.kubernetes.io/name: perdure
spec:
  clusterIP: None
  # A server becomes ready only after it has found the others.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: perdure}
  ports:
    - {name: client, port: 7400, targetPort: client}
    - {name: peer, port: 7401, targetPort: peer}
    - {name: ops, port: 7402, targetPort: ops}
    - {name: data, port: 7403, targetPort: data}
    - {name: amqp, port: 5671, targetPort: amqp}
---
# One address for clients. They learn the names of the pods from the first server that answers.
apiVersion: v1
kind: Service
metadata:
  name: perdure
  labels:
    app.kubernetes.io/instance: perdure
    app.kubernetes.io/name: perdure
spec:
  # While one cluster is suspended or has no leader, none of its servers is ready. Clients must
  # still reach the other clusters, and operators must be able to resume or repair that one.
  # So a load balancer must ask /readyz on the port data itself, to avoid a pod that is cut off.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: perdure}
  ports:
    - {name: client, port: 7400, targetPort: client}
    - {name: data, port: 7403, targetPort: data, appProtocol: https}
    - {name: amqp, port: 5671, targetPort: amqp}
