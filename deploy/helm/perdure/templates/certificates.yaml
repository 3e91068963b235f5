{{- if eq .Values.tls.from "cert-manager" }}
{{- $name := include "perdure.name" . }}
{{- $labels := include "perdure.labels" . }}
# Signs the two CAs. The peers have their own, so that no client can pass for a server.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-self-signed
  labels: {{- $labels | nindent 4 }}
spec:
  selfSigned: {}
{{- range list $name (print $name "-peers") }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ . }}-ca
  labels: {{- $labels | nindent 4 }}
spec:
  secretName: {{ . }}-ca
  issuerRef: {name: {{ $name }}-self-signed}
  commonName: {{ . }}-ca
  isCA: true
  duration: 87600h0m0s
  # With a new key, a renewed CA would refuse the certificates that are in use.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ . }}
  labels: {{- $labels | nindent 4 }}
spec:
  ca: {secretName: {{ . }}-ca}
{{- end }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-server
  labels: {{- $labels | nindent 4 }}
spec:
  secretName: {{ include "perdure.tlsSecret" . }}
  issuerRef: {{ .Values.tls.issuerRef | default (dict "name" $name) | toJson }}
  commonName: {{ $name }}
  usages: [digital signature, server auth]
  {{- if not .Values.tls.issuerRef }}
  # Earlier than the servers' warning, which begins 30 days before the end.
  renewBefore: 1080h0m0s
  {{- end }}
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  dnsNames:
    - {{ $name }}
    {{- range list $name (printf "*.%s-servers" $name) }}
    - "{{ . }}.{{ $.Release.Namespace }}"
    - "{{ . }}.{{ $.Release.Namespace }}.svc"
    - "{{ . }}.{{ $.Release.Namespace }}.svc.cluster.local"
    {{- end }}
    {{- range .Values.tls.hosts }}
    - {{ quote . }}
    {{- end }}
    # For "kubectl port-forward".
    - localhost
  ipAddresses: [127.0.0.1]
{{- range until (int .Values.servers) }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-{{ . }}-peer
  labels: {{- $labels | nindent 4 }}
spec:
  secretName: {{ $name }}-{{ . }}-peer
  issuerRef: {name: {{ $name }}-peers}
  commonName: {{ $name }}-{{ . }}
  usages: [digital signature, server auth, client auth]
  renewBefore: 1080h0m0s
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
{{- end }}
{{- end }}
