{{- $name := include "perdure.name" . }}
{{- $labels := merge (dict) (.Values.monitoring.labels | default dict) (include "perdure.labels" . | fromYaml) | toJson }}
{{- if .Values.monitoring.scrape }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  selector:
    matchLabels: {{ include "perdure.selector" . }}
  podMetricsEndpoints:
    - port: ops
      path: /metrics
      interval: {{ .Values.monitoring.interval }}
      scheme: https
      tlsConfig:
        serverName: {{ $name }}.{{ .Release.Namespace }}.svc
        ca:
          secret: {name: {{ include "perdure.tlsSecret" . | quote }}, key: ca.crt}
      {{- with .Values.monitoring.loginSecret }}
      basicAuth:
        username: {name: {{ quote . }}, key: username}
        password: {name: {{ quote . }}, key: password}
      {{- end }}
      relabelings:
        # The alerts need a job for each realm, whose name begins with perdure.
        - {action: replace, targetLabel: job, replacement: perdure/{{ .Release.Namespace }}/{{ $name }}}
        # A pod keeps its name, but not its address.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.monitoring.alerts }}
{{- $groups := (.Files.Get "alerts.yaml" | fromYaml).groups }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  groups:
    {{- required "the chart's alerts.yaml has no rules; replace that link by a copy of deploy/prometheus/alerts.yaml" $groups | toYaml | nindent 4 }}
{{- end }}
