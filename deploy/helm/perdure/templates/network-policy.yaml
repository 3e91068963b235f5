{{- $name := include "perdure.name" . }}
{{- $labels := include "perdure.labels" . }}
{{- $selector := include "perdure.selector" . }}
{{- $ports := include "perdure.ports" . | fromYamlArray }}
{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{ $selector }}
  policyTypes: [Ingress]
  ingress:
    # Clients need a certificate or credentials.
    - ports: [{port: client}{{ range $ports }}, {port: {{ .name }}}{{ end }}]
      {{- with .Values.networkPolicy.clients }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports: [{port: peer}]
      from:
        - podSelector:
            matchLabels: {{ $selector }}
    {{- with .Values.networkPolicy.operators }}
    # Metrics, and the admin API. The probes and "kubectl port-forward" need no rule.
    - ports: [{port: ops}]
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
