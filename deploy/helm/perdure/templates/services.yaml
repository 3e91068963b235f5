{{- $name := include "perdure.name" . }}
{{- $labels := include "perdure.labels" . }}
{{- $selector := include "perdure.selector" . }}
{{- $ports := include "perdure.ports" . | fromYamlArray }}
# Gives each pod a name that survives a change of its address: {{ $name }}-0.{{ $name }}-servers.NAMESPACE.svc.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-servers
  labels: {{- $labels | nindent 4 }}
spec:
  clusterIP: None
  # A server becomes ready only after it has found the others.
  publishNotReadyAddresses: true
  selector: {{ $selector }}
  ports:
    - {name: client, port: 7400, targetPort: client}
    - {name: peer, port: 7401, targetPort: peer}
    - {name: ops, port: 7402, targetPort: ops}
    {{- range $ports }}
    - {name: {{ .name }}, port: {{ .port }}, targetPort: {{ .name }}}
    {{- end }}
---
# One address for clients. They learn the names of the pods from the first server that answers.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if ne .Values.service.type "ClusterIP" }}
  type: {{ .Values.service.type }}
  {{- end }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.service.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  {{- if not .Values.service.onlyReadyPods }}
  # While one cluster is suspended or has no leader, none of its servers is ready. Clients must
  # still reach the other clusters, and operators must be able to resume or repair that one.
  # So a load balancer must ask /readyz on the port data itself, to avoid a pod that is cut off.
  publishNotReadyAddresses: true
  {{- end }}
  selector: {{ $selector }}
  ports:
    - {name: client, port: 7400, targetPort: client}
    {{- range $ports }}
    - {name: {{ .name }}, port: {{ .port }}, targetPort: {{ .name }}{{ with .protocol }}, appProtocol: {{ . }}{{ end }}}
    {{- if and $.Values.plainLogins (ne .port .plainPort) }}
    - {name: {{ .name }}-plain, port: {{ .plainPort }}, targetPort: {{ .name }}}
    {{- end }}
    {{- end }}
