{{- if or .Values.setup.password .Values.setup.realm }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "perdure.name" . }}-setup
  labels: {{- include "perdure.labels" . | nindent 4 }}
data:
  {{- with .Values.setup.password }}
  password: {{ b64enc . | quote }}
  {{- end }}
  {{- with .Values.setup.realm }}
  realm.yaml: {{ b64enc . | quote }}
  {{- end }}
{{- end }}
