{{- /* Refuses values that pass the schema, but would give servers that do not start, are open, or ignore a value. */}}
{{- $name := include "perdure.name" . }}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$" $name) }}
  {{- fail (printf "%s cannot name the pods; give fullnameOverride at most 52 small letters, digits and hyphens, with a letter first" $name) }}
{{- end }}

{{- with .Values.setup }}
  {{- if not .enabled }}
    {{- if or .password .passwordSecret .realm .definitionsSecret }}
      {{- fail "setup.enabled is false, so the servers would ignore the other values of setup; remove them, or enable it" }}
    {{- end }}
  {{- else if and .password .passwordSecret }}
    {{- fail "setup has both password and passwordSecret; remove one" }}
  {{- else if not (or .password .passwordSecret) }}
    {{- fail "the first user has no password; give setup.password, or name a Secret with the key password in setup.passwordSecret" }}
  {{- else if and .password (not (regexMatch "^.{8}" .password)) }}
    {{- fail "setup.password is too short; give at least 8 characters" }}
  {{- else if and .definitionsSecret (not $.Values.listen.amqp) }}
    {{- fail "setup.definitionsSecret needs listen.amqp; turn that on" }}
  {{- else if and .realm (not (contains ":" .realm)) }}
    {{- fail "setup.realm is not the text of a definition; give a file with --set-file setup.realm=FILE" }}
  {{- end }}
{{- end }}

{{- with .Values.tls }}
  {{- if and .secret (ne .from "secret") }}
    {{- fail "tls.secret counts only with tls.from=secret; remove one of them" }}
  {{- else if and (or .hosts .issuerRef) (ne .from "cert-manager") }}
    {{- fail "tls.hosts and tls.issuerRef count only with tls.from=cert-manager; set that, or remove them" }}
  {{- end }}
{{- end }}

{{- with .Values.backups }}
  {{- if and .to .claim }}
    {{- fail "backups has both to and claim; remove one" }}
  {{- else if and .secret (not .to) }}
    {{- fail "backups.secret is given, but backups are off; name the bucket in backups.to" }}
  {{- end }}
{{- end }}

{{- if and .Values.monitoring.scrape .Values.setup.enabled (not .Values.monitoring.loginSecret) }}
  {{- fail "the metrics need a login; name a Secret with the keys username and password in monitoring.loginSecret" }}
{{- end }}
{{- range list "podLabels" "commonLabels" }}
  {{- if hasKey (get $.Values . | default dict) "app.kubernetes.io/name" }}
    {{- fail (print "the label app.kubernetes.io/name selects the pods; remove it from " .) }}
  {{- end }}
{{- end }}
