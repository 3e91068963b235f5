# Alert rules for Perdure. alerts_test.yaml checks their thresholds. make reference writes docs/reference/alerts.md from them,
# with the first comment of each rule.
groups:
  - name: perdure-availability
    rules:
      - alert: PerdureMetricsMissing
        # Fires when no server of a realm reports metrics.
        # A job is a realm if its name says so, or if it had servers within the last day.
        expr: |
          max by (job) (up{job=~"perdure.*"}) == 0
            or max by (job) (max_over_time(perdure_server_info[1d])) unless on (job) perdure_server_info
            or on () absent(perdure_server_info)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No Perdure server{{ with $labels.job }} of job {{ . }}{{ end }} reports metrics."
          description: "Check that the servers run, and that Prometheus may read /metrics."
      - alert: PerdureServerDown
        # Fires when no other server reaches a server.
        expr: max by (job, peer) (perdure_peer_up) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "No server reaches server {{ $labels.peer }}."
          description: "Start the server, or repair its network. perdure doctor shows who reaches whom."
      - alert: PerdureClusterWithoutLeader
        # Fires when a cluster or the realm has no leader.
        expr: max by (job, cluster) (perdure_cluster_is_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has no leader."
          description: "A majority of its services must run. perdure status names the missing ones."
      - alert: PerdureServiceNotRunning
        # Fires when a service has stopped, hangs, or may have lost data and has not yet rejoined.
        expr: perdure_cluster_service_running == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The service of cluster {{ $labels.cluster }} on server {{ $labels.server }} does not take part."
          description: "perdure status says whether it is fenced, rejoins or has stopped, and what it waits for."
      - alert: PerdureServiceLags
        # Fires when a service is over 10,000 log entries or 256 MiB behind its leader.
        expr: perdure_cluster_lag_entries > 10000 or perdure_cluster_lag_bytes > 268435456
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Service {{ $labels.member }} is far behind the leader of cluster {{ $labels.cluster }}."
          description: "Check the disk and the network of its server with perdure doctor."
      - alert: PerdureLeaderChangesOften
        # Fires when a cluster had over 5 elections in 15 minutes.
        expr: max by (job, cluster) (changes(perdure_cluster_term[15m])) > 5
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} had {{ $value }} elections in 15 minutes."
          description: "perdure events shows them. Look for slow disks, lost packets and overloaded servers."
      - alert: PerdureClusterSuspended
        # Fires when a cluster is suspended.
        expr: max by (job, cluster) (perdure_cluster_suspended) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has been suspended for 30 minutes."
          description: "When the maintenance is over, run perdure cluster resume."
  # Three of these rules skip the stores of virtual hosts: there, the group perdure-queues tells faults from delays, retries and parked messages.
  - name: perdure-messages
    rules:
      - alert: PerdurePublishingRefused
        # Fires when servers refuse messages, for example because a store is full. The label reason names the error.
        expr: sum by (job, reason) (rate(perdure_publish_refusals_total{reason=~"STORE_FULL|(MESSAGE|BATCH)_TOO_LARGE|BATCH_CORRUPT|UNWANTED|OVERLOADED"}[1m])) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Servers refuse messages with the reason {{ $labels.reason }}."
          description: "perdure explain {{ $labels.reason }} says what to do."
      - alert: PerdureStoreNearlyFull
        # Fires when the messages that a store cannot give up take over 90 % of a limit.
        expr: |
          (perdure_store_bytes - perdure_store_spare_bytes) / perdure_store_limit_bytes > 0.9
          or (perdure_store_messages - perdure_store_spare_messages) / perdure_store_limit_messages > 0.9
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Store {{ $labels.store }} is at {{ $value | humanizePercentage }} of its limit."
          description: "perdure top shows which durable keeps the messages. Consume them, shorten the retention, or raise the limit."
      - alert: PerdureMessagesWait
        # Fires when a message is unacknowledged after 15 minutes, not counting delays and back-offs.
        expr: max by (job, cluster, store) (perdure_store_oldest_due_seconds unless on (job, server, store) max_over_time(perdure_amqp_store_info[10m])) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A message of store {{ $labels.store }} has been due for {{ $value | humanizeDuration }}."
          description: "perdure top shows the durable. Start its subscribers, or delete it if nobody needs it."
      - alert: PerdureManyRedeliveries
        # Fires when over a quarter of a store's deliveries are repeated.
        expr: sum by (job, cluster, store) (rate(perdure_store_redelivered_messages_total[5m])) / sum by (job, cluster, store) (rate(perdure_store_delivered_messages_total[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the deliveries of store {{ $labels.store }} are repeated."
          description: "Subscribers fail or time out. Read their logs, and consider max_deliveries with a dead-letter store."
      - alert: PerdureDeadLetters
        # Fires when messages failed in the last 10 minutes.
        expr: sum by (job, cluster, store) (increase(perdure_store_dead_letters_total[10m])
          unless on (job, server, store) max_over_time(perdure_amqp_store_info[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Messages of store {{ $labels.store }} have failed."
          description: "perdure deadletter ls shows why. Redrive them after the repair."
      - alert: PerdureMessagesDropped
        # Fires when messages expired or were discarded in the last 10 minutes.
        expr: sum by (job, cluster, store) (increase(perdure_store_expired_messages_total[10m]) + increase(perdure_store_discarded_messages_total[10m])
          unless on (job, server, store) max_over_time(perdure_amqp_store_info[10m])) > 0
        labels: {severity: info}
        annotations:
          summary: "Messages of store {{ $labels.store }} expired or were discarded before they were acknowledged."
          description: "If that is not intended, add subscribers, or raise the durable's limits and message_ttl."
      - alert: PerdureMessagesUnwanted
        # Fires when a store dropped messages that no durable wanted in the last 10 minutes.
        expr: max by (job, cluster, store) (increase(perdure_store_unwanted_messages_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Store {{ $labels.store }} dropped messages that no durable wanted."
          description: "Compare the matchers of perdure durable ls with the published subjects and fields. If that is intended, silence the alert for this store."
  - name: perdure-queues
    rules:
      - alert: PerdureQueueStuck
        # Fires when a queue's consumers have not finished a message within 15 minutes of its arrival.
        # The first exception leaves a queue to the next rule. The second is a delay or parking queue that is left alone, or is being emptied.
        expr: |
          max by (job, vhost, queue) (perdure_amqp_queue_oldest_seconds > 900)
            unless on (job, vhost, queue) (perdure_amqp_queue_consumers == 0 and perdure_amqp_queue_ready_messages > 0)
            unless on (job, vhost, queue) (perdure_amqp_queue_purpose_info
              and on (job, vhost, queue) (perdure_amqp_queue_consumers == 0 or rate(perdure_amqp_queue_acknowledged_messages_total[5m]) > 0))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A message has been in queue {{ $labels.queue }} of virtual host {{ $labels.vhost }} for {{ $value | humanizeDuration }}."
          description: "Its consumers hang or are too slow, or the queue is paused. perdure amqp consumers shows what each of them holds."
      - alert: PerdureQueueWithoutConsumer
        # Fires when a queue has ready messages and no consumer. A program that polls with basic.get counts as a consumer while it keeps up.
        # The second exception is a program that polls with basic.get, and keeps up.
        expr: |
          max by (job, vhost, queue) (perdure_amqp_queue_ready_messages > 0 and perdure_amqp_queue_consumers == 0)
            unless on (job, vhost, queue) perdure_amqp_queue_purpose_info
            unless on (job, vhost, queue) (rate(perdure_amqp_queue_acknowledged_messages_total[5m]) > 0 and perdure_amqp_queue_oldest_seconds <= 900)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Queue {{ $labels.queue }} of virtual host {{ $labels.vhost }} has no consumer. Ready messages: {{ $value | humanize }}."
          description: "Start its consumers; the server's log says if it refuses them. If nobody needs the queue, run perdure amqp delete."
      - alert: PerdureVirtualHostFull
        # Fires when a publish has waited 5 s for a full virtual host.
        expr: sum by (job, vhost) (perdure_amqp_stalled_channels) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Virtual host {{ $labels.vhost }} is full, and its publishers stay blocked."
          description: "Raise its byte_limit, or remove a backlog that perdure amqp queues or perdure amqp delayed ls shows."
      - alert: PerdureLettersWait
        # Fires when a dead letter has waited 5 minutes for a full queue, or for a route.
        expr: max by (job, vhost, queue, target) (perdure_amqp_oldest_letter_seconds > 300)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Dead letters{{ with $labels.queue }} of queue {{ . }}{{ end }} in virtual host {{ $labels.vhost }} have waited
            {{ $value | humanizeDuration }}{{ with $labels.target }} for queue {{ . }}{{ end }}."
          description: "Make room in their target, or bind a queue to the dead letter exchange. perdure amqp queues counts the dead letters."
      - alert: PerdureLettersDropped
        # Fires when dead letters had no route in the last 10 minutes, and were deleted.
        # The second part is for a queue that is new or gone, or has no series.
        expr: |
          max by (job, vhost, queue) (increase(perdure_amqp_queue_dropped_letters_total[10m]) > 0)
            or on (job, vhost) sum by (job, vhost) (increase(perdure_amqp_dead_letters_total{outcome="dropped"}[10m]) > 0)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Dead letters{{ with $labels.queue }} of queue {{ . }}{{ end }} in virtual host {{ $labels.vhost }} had no route, and are deleted."
          description: "Declare the dead letter exchange, and bind a queue to it. perdure amqp bindings shows the routes."
      - alert: PerdureMessagesUnroutable
        # Fires when messages for an exchange reached no queue in the last 10 minutes. Celery's events and broadcasts do not count.
        # A series begins with its first message, which increase does not see. Celery sends events and broadcasts whether anybody listens or not.
        expr: |
          sum by (job, vhost, exchange) (
            increase(perdure_amqp_exchange_unroutable_messages_total[10m]) > 0
              or perdure_amqp_exchange_unroutable_messages_total unless last_over_time(perdure_amqp_exchange_unroutable_messages_total[10m] offset 10m)
          ) unless on (exchange) last_over_time(perdure_amqp_exchange_unroutable_messages_total{exchange=~"celeryev|.*[.]pidbox"}[10m])
        labels: {severity: warning}
        annotations:
          summary: "Messages for exchange {{ $labels.exchange }} of virtual host {{ $labels.vhost }} reached no queue."
          description: "The server's log names a publisher and its routing key. Compare that key with perdure amqp bindings."
      - alert: PerdureQueueDiscardsMessages
        # Fires when a queue without a dead letter exchange deleted messages in the last 10 minutes. Temporary queues and parking queues do not count.
        expr: |
          max by (job, vhost, queue) (increase(perdure_amqp_queue_discarded_messages_total[10m]) > 0)
            unless on (job, vhost, queue) max_over_time(perdure_amqp_queue_purpose_info[10m])
        labels: {severity: info}
        annotations:
          summary: "Queue {{ $labels.queue }} of virtual host {{ $labels.vhost }} deleted messages that were rejected, expired or passed a limit."
          description: "If that is not intended, give the queue a dead letter exchange."
  - name: perdure-links
    rules:
      - alert: PerdureLinkStalled
        # Fires when a link has failed to copy from one store to another for 2 minutes.
        expr: max by (job, link, from, to) (perdure_link_failing_seconds) > 120
        labels: {severity: warning}
        annotations:
          summary: "Link {{ $labels.link }} has failed from {{ $labels.from }} to {{ $labels.to }} for {{ $value | humanizeDuration }}."
          description: "perdure link ls shows the error. The source keeps the messages, up to the limits of the link."
      - alert: PerdureLinkBehind
        # Fires when a message has waited 30 minutes for a link, also for a paused one.
        expr: max by (job, link, from, to) (perdure_link_oldest_pending_seconds) > 1800
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A message of store {{ $labels.from }} has waited {{ $value | humanizeDuration }} for link {{ $labels.link }} to {{ $labels.to }}."
          description: "perdure link ls says whether the link is paused or stalled. If it runs, the network or the destination is too slow."
      - alert: PerdureLinkDropsMessages
        # Fires when a link dropped messages in the last 10 minutes.
        expr: max by (job, link, from, to) (increase(perdure_link_dropped_messages_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Link {{ $labels.link }} dropped messages of store {{ $labels.from }}, which {{ $labels.to }} will not get."
          description: "Repair or resume the link, or raise its limits and message_ttl."
      - alert: PerdureLinkMessagesUnwanted
        # Fires when a store dropped unwanted messages from a link in the last 10 minutes.
        expr: max by (job, link, from, to) (increase(perdure_link_unwanted_messages_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Store {{ $labels.to }} dropped messages that link {{ $labels.link }} brought from {{ $labels.from }}, because no durable wanted them."
          description: "Give that store a durable or retention, or narrow the matcher of the link."
  - name: perdure-sites
    rules:
      - alert: PerdureWaitsForStandbySite
        # Fires when a cluster with standby: sync confirms nothing, because it lacks its standby site.
        expr: max by (job, cluster) (perdure_standby_waiting) == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }} confirms nothing, because it lacks its standby site."
          description: "Start that site, or repair the network. perdure site release continues without it."
      - alert: PerdureClusterUnprotected
        # Fires when a cluster with standby: sync confirms without its standby site.
        expr: max by (job, cluster) (perdure_standby_unprotected) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has standby: sync, and confirms without its standby site."
          description: "It is protected again when that site has caught up. perdure site ls shows how far it is."
      - alert: PerdureStandbySiteBehind
        # Fires when a standby site is over a minute behind.
        expr: max by (job, cluster) (perdure_standby_lag_seconds) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The standby site of cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} behind."
          description: "A promotion would lose that much. perdure site ls says whether the site answers. If it does, it is copying, or the network is too slow."
  - name: perdure-resources
    rules:
      - alert: PerdureDiskFull
        # Fires when a server has no room for new messages.
        expr: max by (job, server) (perdure_log_disk_full) == 1
        labels: {severity: critical}
        annotations:
          summary: "The disk of server {{ $labels.server }} has no room for new messages."
          description: "Acknowledge or purge messages, or enlarge the disk. The server recovers by itself."
      - alert: PerdureServerUnfit
        # Fires when a server cannot serve its clients; the label cause is disk or network.
        expr: max by (job, server, cause) (perdure_server_unfit) == 1
        labels: {severity: critical}
        annotations:
          summary: "Server {{ $labels.server }} runs, but cannot serve its clients. The cause is its {{ $labels.cause }}."
          description: "perdure status names the disk that hangs, or the servers that it does not reach. The server returns by itself after the repair."
      - alert: PerdureMemoryFull
        # Fires when stores refuse messages, because a server is short of memory.
        expr: max by (job, server) (perdure_memory_full) == 1
        labels: {severity: critical}
        annotations:
          summary: "Stores refuse messages, because server {{ $labels.server }} is short of memory."
          description: "perdure status names the largest stores. Acknowledge or purge messages, or restart the server with more memory."
      - alert: PerdureMemoryLow
        # Fires when the data of a server takes 40 % of its memory.
        expr: max by (job, server) (perdure_memory_used_bytes / perdure_memory_limit_bytes) >= 0.4
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The data of server {{ $labels.server }} takes {{ $value | humanizePercentage }} of its memory."
          description: "Large stores refuse messages from 50%. perdure status names them. Acknowledge or purge messages, or restart the server with more memory."
      - alert: PerdureDataDamaged
        # Fires when a server has damaged data that it could not repair.
        expr: max by (job, server, cluster) (perdure_cluster_damaged_entries) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Server {{ $labels.server }} has damaged data of cluster {{ $labels.cluster }} that it could not repair."
          description: "perdure status names the messages, or the server for which the repair waits."
      - alert: PerdureDataRepaired
        # Fires when a server has repaired damaged data in the last day. A restart clears the alert.
        expr: max by (job, server) (perdure_log_repaired_entries_total - (perdure_log_repaired_entries_total offset 1d <= perdure_log_repaired_entries_total
          or 0 * perdure_log_repaired_entries_total)) > 0
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.server }} has repaired damaged entries within the last day."
          description: "Nothing is lost. Run perdure cluster verify, and check the server's disk."
      - alert: PerdureDiskNearlyFull
        # Fires when less than 10 % of a disk is free.
        expr: min by (job, server) (perdure_log_disk_free_bytes / perdure_log_disk_size_bytes) < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of server {{ $labels.server }} has {{ $value | humanizePercentage }} left."
          description: "Enlarge the disk, or limit the stores with byte_limit."
      - alert: PerdureSlowFsync
        # Fires when one in 100 fsyncs takes over 250 ms.
        expr: histogram_quantile(0.99, sum by (job, server, le) (rate(perdure_log_fsync_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One in 100 fsyncs on server {{ $labels.server }} takes {{ $value | humanizeDuration }}."
          description: "Give the data directory a faster disk, or one that it does not share."
      - alert: PerdureConnectionsNearLimit
        # Fires when a server has over 90 % of the connections that it accepts.
        expr: perdure_client_connections / perdure_client_connections_limit > 0.9
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.server }} has {{ $value | humanizePercentage }} of the connections that it accepts."
          description: "Raise its limit of open files. perdure client ls shows programs that leak connections."
      - alert: PerdureCertificateExpires
        # Fires when a server's certificate expires within 14 days.
        expr: perdure_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of server {{ $labels.server }} for {{ $labels.use }} expires in {{ $value | humanizeDuration }}."
          description: "Issue a new one. The server reads the new files without a restart."
      - alert: PerdureBackupOverdue
        # Fires when a scheduled backup is older than two intervals and 10 minutes.
        expr: perdure_cluster_backup_age_seconds > 2 * perdure_cluster_backup_interval_seconds + 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.server }} made its last backup of cluster {{ $labels.cluster }} {{ $value | humanizeDuration }} ago."
          description: "The server's log says why backups fail. Check the room and the rights of its state directory."
      - alert: PerdureRealmBackupOverdue
        # Fires when the last good backup of the realm is older than two intervals and 10 minutes.
        expr: perdure_backup_age_seconds > 2 * perdure_backup_interval_seconds + 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.server }} knows no good backup of the realm from the last {{ $value | humanizeDuration }}."
          description: "perdure events says why backups fail, and perdure backup ls shows those that exist."
