# Generated from deploy/helm/perdure by "make manifests". In a checkout, edit the chart.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: perdure
  labels:
    app.kubernetes.io/instance: perdure
    app.kubernetes.io/name: perdure
  annotations: {perdure/servers: "3", perdure/tls: secret}
spec:
  serviceName: perdure-servers
  replicas: 3
  # The first server becomes ready only when the others run, so all must start together.
  podManagementPolicy: Parallel
  # Replaces one pod at a time, and continues when the new one is ready.
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels: {app.kubernetes.io/name: perdure}
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: perdure
        app.kubernetes.io/name: perdure
    spec:
      # Kubernetes would add variables that begin with PERDURE_, as those of the configuration do.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # After SIGTERM a server hands leadership over for up to 15 s, and then closes its files.
      terminationGracePeriodSeconds: 45
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      # Two servers on one node would fail together.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/name: perdure
            topologyKey: kubernetes.io/hostname
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: perdure}
      containers:
        - name: perdure
          image: perdure:0.7.0
          imagePullPolicy: IfNotPresent
          args: [server]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: DOMAIN, value: "perdure-servers.$(NAMESPACE).svc"}
            - {name: PERDURE_NAME, value: "$(POD)"}
            # Names, because a pod gets another address when it restarts.
            - {name: PERDURE_CORE, value: "perdure-0=perdure-0.$(DOMAIN):7401,perdure-1=perdure-1.$(DOMAIN):7401,perdure-2=perdure-2.$(DOMAIN):7401"}
            - {name: PERDURE_ADVERTISE_CLIENT, value: "$(POD).$(DOMAIN):7400"}
            - {name: PERDURE_ADVERTISE_PEER, value: "$(POD).$(DOMAIN):7401"}
            # For probes and metrics. The admin API there needs a client's certificate or credentials.
            - {name: PERDURE_LISTEN_OPS, value: "0.0.0.0:7402"}
            # These ports accept the same clients as port 7400.
            - {name: PERDURE_LISTEN_HTTP, value: "0.0.0.0:7403"}
            - {name: PERDURE_LISTEN_AMQP, value: "0.0.0.0:5671"}
            - {name: PERDURE_LOG_FORMAT, value: json}
            - {name: PERDURE_TLS_CERT, value: "/run/tls/$(POD).server.crt"}
            - {name: PERDURE_TLS_KEY, value: "/run/tls/$(POD).server.key"}
            - {name: PERDURE_TLS_CA, value: /run/tls/ca.crt}
            - {name: PERDURE_PEER_TLS_CERT, value: "/run/tls/$(POD).peer.crt"}
            - {name: PERDURE_PEER_TLS_KEY, value: "/run/tls/$(POD).peer.key"}
            - {name: PERDURE_PEER_TLS_CA, value: /run/tls/peer-ca.crt}
            # For commands under "kubectl exec".
            - {name: PERDURE_CLIENT_TLS_CA, value: /run/tls/ca.crt}
          ports:
            - {name: client, containerPort: 7400}
            - {name: peer, containerPort: 7401}
            - {name: ops, containerPort: 7402}
            - {name: data, containerPort: 7403}
            - {name: amqp, containerPort: 5671}
          # A server opens its data before it listens.
          startupProbe:
            httpGet: {path: /livez, port: ops, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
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
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/perdure}
            # Without subPath, so that the server sees renewed certificates.
            - {name: tls, mountPath: /run/tls, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: "perdure-tls", defaultMode: 288} # 0440
  volumeClaimTemplates:
    # The API server adds apiVersion and kind. Without them here, Argo CD would see a difference for ever.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        # Choose a storageClassName with block storage. The server refuses NFS.
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
