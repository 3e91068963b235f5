{{- $name := include "perdure.name" . }}
{{- $labels := include "perdure.labels" . }}
{{- $selector := include "perdure.selector" . }}
{{- $ports := include "perdure.ports" . | fromYamlArray }}
{{- $setup := .Values.setup }}
{{- $backups := .Values.backups }}
{{- $core := list }}
{{- range until (int .Values.servers) }}
{{- $core = append $core (printf "%s-%d=%s-%d.$(DOMAIN):7401" $name . $name .) }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
  annotations: {perdure/servers: {{ quote .Values.servers }}, perdure/tls: {{ .Values.tls.from }}}
spec:
  serviceName: {{ $name }}-servers
  replicas: {{ .Values.servers }}
  # The first server becomes ready only when the others run, so all must start together.
  podManagementPolicy: Parallel
  # Replaces one pod at a time, and continues when the new one is ready.
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels: {{ $selector }}
  template:
    metadata:
      labels: {{- mergeOverwrite (fromYaml $labels) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      # Kubernetes would add variables that begin with PERDURE_, as those of the configuration do.
      enableServiceLinks: false
      automountServiceAccountToken: {{ .Values.automountServiceAccountToken | default false }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      # After SIGTERM a server hands leadership over for up to 15 s, and then closes its files.
      terminationGracePeriodSeconds: 45
      {{- with .Values.podSecurityContext }}
      securityContext: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- $affinity := deepCopy (.Values.affinity | default dict) }}
      {{- if .Values.oneServerPerNode }}
      {{- $required := "requiredDuringSchedulingIgnoredDuringExecution" }}
      {{- $apart := $affinity.podAntiAffinity | default dict }}
      {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (fromYaml $selector)) }}
      {{- $_ := set $affinity "podAntiAffinity" (set $apart $required (append (get $apart $required | default list) $term)) }}
      # Two servers on one node would fail together.
      {{- end }}
      {{- with $affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ $selector }}
      containers:
        - name: perdure
          image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [server]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: DOMAIN, value: "{{ $name }}-servers.$(NAMESPACE).svc"}
            - {name: PERDURE_NAME, value: "$(POD)"}
            # Names, because a pod gets another address when it restarts.
            - {name: PERDURE_CORE, value: {{ join "," $core | quote }}}
            - {name: PERDURE_ADVERTISE_CLIENT, value: "$(POD).$(DOMAIN):7400"}
            - {name: PERDURE_ADVERTISE_PEER, value: "$(POD).$(DOMAIN):7401"}
            # For probes and metrics. The admin API there needs a client's certificate or credentials.
            - {name: PERDURE_LISTEN_OPS, value: "0.0.0.0:7402"}
            # These ports accept the same clients as port 7400.
            {{- range $ports }}
            - {name: {{ .variable }}, value: "0.0.0.0:{{ .port }}"}
            {{- end }}
            {{- with .Values.plainLogins }}
            - {name: PERDURE_PLAIN_LOGINS, value: {{ join "," . | quote }}}
            {{- end }}
            {{- with .Values.trustedProxies }}
            - {name: PERDURE_TRUSTED_PROXIES, value: {{ join "," . | quote }}}
            {{- end }}
            - {name: PERDURE_LOG_FORMAT, value: json}
            {{- $server := ternary "$(POD).server" "server" (eq .Values.tls.from "secret") }}
            - {name: PERDURE_TLS_CERT, value: "/run/tls/{{ $server }}.crt"}
            - {name: PERDURE_TLS_KEY, value: "/run/tls/{{ $server }}.key"}
            - {name: PERDURE_TLS_CA, value: /run/tls/ca.crt}
            - {name: PERDURE_PEER_TLS_CERT, value: "/run/tls/$(POD).peer.crt"}
            - {name: PERDURE_PEER_TLS_KEY, value: "/run/tls/$(POD).peer.key"}
            - {name: PERDURE_PEER_TLS_CA, value: /run/tls/peer-ca.crt}
            {{- if not (contains "\"PERDURE_CLIENT_TLS_CA\"" (toJson .Values.extraEnv)) }}
            # For commands under "kubectl exec".
            - {name: PERDURE_CLIENT_TLS_CA, value: /run/tls/{{ if .Values.tls.issuerRef }}server-{{ end }}ca.crt}
            {{- end }}
            {{- if $setup.enabled }}
            - {name: PERDURE_SETUP_USER, value: {{ quote $setup.user }}}
            - {name: PERDURE_SETUP_PASSWORD_FILE, value: /run/setup/password}
            {{- end }}
            {{- if $setup.realm }}
            - {name: PERDURE_SETUP_REALM, value: /run/setup/realm.yaml}
            {{- end }}
            {{- if $setup.definitionsSecret }}
            - {name: PERDURE_SETUP_DEFINITIONS, value: /run/setup/definitions.json}
            {{- end }}
            {{- if or $backups.to $backups.claim }}
            - {name: PERDURE_BACKUP_TO, value: {{ $backups.to | default (print "/var/backups/" $name) | quote }}}
            - {name: PERDURE_BACKUP_EVERY, value: {{ quote $backups.every }}}
            - {name: PERDURE_BACKUP_KEEP, value: {{ int $backups.keep | quote }}}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with $backups.secret }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          ports:
            - {name: client, containerPort: 7400}
            - {name: peer, containerPort: 7401}
            - {name: ops, containerPort: 7402}
            {{- range $ports }}
            - {name: {{ .name }}, containerPort: {{ .port }}}
            {{- end }}
          # A server opens its data before it listens.
          startupProbe:
            httpGet: {path: /livez, port: ops, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: {{ div .Values.startupSeconds 2 }}
          # Never /readyz: a restart brings back no leader, and it empties the clusters in memory.
          livenessProbe:
            httpGet: {path: /livez, port: ops, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Paces updates and evictions. A restarted server is ready when it has caught up.
          readinessProbe:
            httpGet: {path: /readyz, port: ops, scheme: HTTPS}
            periodSeconds: 3
            timeoutSeconds: 3
            failureThreshold: 2
          # By default no limit for processors: a throttled leader misses its heartbeats.
          {{- $resources := dict "requests" (dict "cpu" (toString .Values.cpu) "memory" .Values.memory) "limits" (dict "memory" .Values.memory) }}
          resources: {{- mergeOverwrite $resources (.Values.resources | default dict) | toYaml | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/perdure}
            # Without subPath, so that the server sees renewed certificates.
            - {name: tls, mountPath: /run/tls, readOnly: true}
            {{- if $setup.enabled }}
            - {name: setup, mountPath: /run/setup, readOnly: true}
            {{- end }}
            {{- if $backups.claim }}
            - {name: backups, mountPath: /var/backups}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- if eq .Values.tls.from "secret" }}
        - name: tls
          secret: {secretName: {{ include "perdure.tlsSecret" . | quote }}, defaultMode: 288} # 0440
        {{- else }}
        - name: tls
          projected:
            defaultMode: 288 # 0440
            sources:
              # The pods get the certificates of the CAs, but not their keys.
              - secret: {name: {{ $name }}-ca, items: [{key: tls.crt, path: ca.crt}]}
              - secret: {name: {{ $name }}-peers-ca, items: [{key: tls.crt, path: peer-ca.crt}]}
              - secret:
                  name: {{ include "perdure.tlsSecret" . }}
                  items: [{key: tls.crt, path: server.crt}, {key: tls.key, path: server.key}]
              {{- if .Values.tls.issuerRef }}
              # Not every issuer gives its CA.
              - secret: {name: {{ include "perdure.tlsSecret" . }}, items: [{key: ca.crt, path: server-ca.crt}], optional: true}
              {{- end }}
              {{- range until (int .Values.servers) }}
              - secret:
                  name: {{ $name }}-{{ . }}-peer
                  items: [{key: tls.crt, path: {{ $name }}-{{ . }}.peer.crt}, {key: tls.key, path: {{ $name }}-{{ . }}.peer.key}]
              {{- end }}
        {{- end }}
        {{- if $setup.enabled }}
        - name: setup
          projected:
            defaultMode: 288 # 0440
            sources:
              {{- if or $setup.password $setup.realm }}
              - secret: {name: {{ $name }}-setup}
              {{- end }}
              {{- with $setup.passwordSecret }}
              - secret: {name: {{ quote . }}, items: [{key: password, path: password}]}
              {{- end }}
              {{- with $setup.definitionsSecret }}
              - secret: {name: {{ quote . }}, items: [{key: definitions.json, path: definitions.json}]}
              {{- end }}
        {{- end }}
        {{- with $backups.claim }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ quote . }}}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    # The API server adds apiVersion and kind. Without them here, Argo CD would see a difference for ever.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        # Choose a storageClassName with block storage. The server refuses NFS.
        {{- with .Values.volume.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: {{ .Values.volume.size }}}
