{{- $name := include "perdure.name" . }}
{{- $labels := include "perdure.labels" . }}
{{- $selector := include "perdure.selector" . }}
{{- if .Values.disruptionBudget }}
# A drain of nodes evicts one server at a time, and only while the others are ready.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ $selector }}
{{- end }}
