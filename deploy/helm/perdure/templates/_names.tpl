{{- define "perdure.name" -}}
{{ .Values.fullnameOverride | default (ternary .Release.Name (print .Release.Name "-perdure") (contains "perdure" .Release.Name)) }}
{{- end }}

{{/* It has one label, as that of deploy/kubernetes always had: Kubernetes refuses to change it. */}}
{{- define "perdure.selector" -}}
{app.kubernetes.io/name: {{ include "perdure.name" . }}}
{{- end }}

{{/* The labels of all objects, as YAML. The volume claims get none, because Kubernetes refuses to change their template. */}}
{{- define "perdure.labels" -}}
{{- $version := .Values.image.tag | default .Chart.AppVersion | splitList "@" | first | trunc 63 | trimAll "-_." }}
{{- $usual := dict "app.kubernetes.io/instance" .Release.Name "app.kubernetes.io/version" $version }}
{{- mergeOverwrite $usual (.Values.commonLabels | default dict) (include "perdure.selector" . | fromYaml) | toYaml }}
{{- end }}

{{/* The Secret whose key ca.crt lets a client check the servers. */}}
{{- define "perdure.tlsSecret" -}}
{{ .Values.tls.secret | default (print (include "perdure.name" .) (ternary "-server" "-tls" (eq .Values.tls.from "cert-manager"))) }}
{{- end }}

{{/* The ports that the value listen turns on, as a YAML list. plainPort is where clients without TLS expect the port. */}}
{{- define "perdure.ports" -}}
{{- if .Values.listen.http }}
- {name: data, variable: PERDURE_LISTEN_HTTP, port: 7403, plainPort: 7403, protocol: https}
{{- end }}
{{- if .Values.listen.amqp }}
- {name: amqp, variable: PERDURE_LISTEN_AMQP, port: 5671, plainPort: 5672}
{{- if .Values.listen.amqpAPI }}
- {name: amqp-api, variable: PERDURE_LISTEN_AMQP_API, port: 15671, plainPort: 15672, protocol: https}
{{- end }}
{{- end }}
{{- end }}
