# promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 30s
tests:
  - name: just beyond each threshold
    interval: 30s
    input_series:
      - {series: 'perdure_peer_up{job="p",server="s1",peer="s2"}', values: 0x60}
      - {series: 'perdure_cluster_is_leader{job="p",server="s1",cluster="c"}', values: 0x60}
      - {series: 'perdure_cluster_service_running{job="p",server="s1",cluster="c"}', values: 0x60}
      - {series: 'perdure_cluster_lag_entries{job="p",server="s1",cluster="c",member="c-2"}', values: 10001x60}
      - {series: 'perdure_cluster_term{job="p",server="s1",cluster="c"}', values: 1x54 2+1x5}
      - {series: 'perdure_cluster_suspended{job="p",server="s1",cluster="c"}', values: 1x60}
      - {series: 'perdure_publish_refusals_total{job="p",server="s1",reason="STORE_FULL"}', values: 0+1x60}
      - {series: 'perdure_store_bytes{job="p",server="s1",cluster="c",store="o"}', values: 91x60}
      - {series: 'perdure_store_spare_bytes{job="p",server="s1",cluster="c",store="o"}', values: 0x60}
      - {series: 'perdure_store_limit_bytes{job="p",server="s1",cluster="c",store="o"}', values: 100x60}
      - {series: 'perdure_store_oldest_due_seconds{job="p",server="s1",cluster="c",store="o"}', values: 901x60}
      - {series: 'perdure_store_redelivered_messages_total{job="p",server="s1",cluster="c",store="o"}', values: 0+26x60}
      - {series: 'perdure_store_delivered_messages_total{job="p",server="s1",cluster="c",store="o"}', values: 0+100x60}
      - {series: 'perdure_store_dead_letters_total{job="p",server="s1",cluster="c",store="o"}', values: 0x50 1x9}
      - {series: 'perdure_store_expired_messages_total{job="p",server="s1",cluster="c",store="o"}', values: 0x50 1x9}
      - {series: 'perdure_store_discarded_messages_total{job="p",server="s1",cluster="c",store="o"}', values: 0x60}
      - {series: 'perdure_link_failing_seconds{job="p",server="s1",link="l",from="a",to="b"}', values: 121x60}
      - {series: 'perdure_link_oldest_pending_seconds{job="p",server="s1",link="l",from="a",to="b"}', values: 1801x60}
      - {series: 'perdure_link_dropped_messages_total{job="p",server="s1",link="l",from="a",to="b"}', values: 0x50 1x9}
      - {series: 'perdure_store_unwanted_messages_total{job="p",server="s1",cluster="c",store="o"}', values: 0x50 1x9}
      - {series: 'perdure_link_unwanted_messages_total{job="p",server="s1",link="l",from="a",to="b"}', values: 0x50 1x9}
      - {series: 'perdure_standby_waiting{job="p",server="s1",cluster="c"}', values: 1x60}
      - {series: 'perdure_standby_unprotected{job="p",server="s1",cluster="c"}', values: 1x60}
      - {series: 'perdure_standby_lag_seconds{job="p",server="s1",cluster="c"}', values: 61x60}
      - {series: 'perdure_log_disk_full{job="p",server="s1",durability="sync"}', values: 1x60}
      - {series: 'perdure_memory_full{job="p",server="s1"}', values: 1x60}
      - {series: 'perdure_server_unfit{job="p",server="s1",cause="disk"}', values: 1x60}
      - {series: 'perdure_memory_used_bytes{job="p",server="s1"}', values: 40x60}
      - {series: 'perdure_memory_limit_bytes{job="p",server="s1"}', values: 100x60}
      - {series: 'perdure_cluster_damaged_entries{job="p",server="s1",cluster="c"}', values: 1x60}
      - {series: 'perdure_log_repaired_entries_total{job="p",server="s1",durability="sync"}', values: 1x60}
      - {series: 'perdure_log_disk_free_bytes{job="p",server="s1",durability="sync"}', values: 9x60}
      - {series: 'perdure_log_disk_size_bytes{job="p",server="s1",durability="sync"}', values: 100x60}
      - {series: 'perdure_log_fsync_seconds_bucket{job="p",server="s1",le="0.25"}', values: 0+980x60}
      - {series: 'perdure_log_fsync_seconds_bucket{job="p",server="s1",le="0.5"}', values: 0+1000x60}
      - {series: 'perdure_log_fsync_seconds_bucket{job="p",server="s1",le="+Inf"}', values: 0+1000x60}
      - {series: 'perdure_client_connections{job="p",server="s1"}', values: 91x60}
      - {series: 'perdure_client_connections_limit{job="p",server="s1"}', values: 100x60}
      - {series: 'perdure_certificate_expiry_timestamp_seconds{job="p",server="s1",use="peers"}', values: 1200000x60}
      - {series: 'perdure_backup_age_seconds{job="p",server="s1"}', values: 7801x60}
      - {series: 'perdure_backup_interval_seconds{job="p",server="s1"}', values: 3600x60}
      - {series: 'perdure_cluster_backup_age_seconds{job="p",server="s1",cluster="c"}', values: 7801x60}
      - {series: 'perdure_cluster_backup_interval_seconds{job="p",server="s1",cluster="c"}', values: 3600x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="PerdureMetricsMissing"}', value: 1}
          - {labels: '{alertname="PerdureServerDown"}', value: 1}
          - {labels: '{alertname="PerdureClusterWithoutLeader"}', value: 1}
          - {labels: '{alertname="PerdureServiceNotRunning"}', value: 1}
          - {labels: '{alertname="PerdureServiceLags"}', value: 1}
          - {labels: '{alertname="PerdureLeaderChangesOften"}', value: 1}
          - {labels: '{alertname="PerdureClusterSuspended"}', value: 1}
          - {labels: '{alertname="PerdurePublishingRefused"}', value: 1}
          - {labels: '{alertname="PerdureStoreNearlyFull"}', value: 1}
          - {labels: '{alertname="PerdureMessagesWait"}', value: 1}
          - {labels: '{alertname="PerdureManyRedeliveries"}', value: 1}
          - {labels: '{alertname="PerdureDeadLetters"}', value: 1}
          - {labels: '{alertname="PerdureMessagesDropped"}', value: 1}
          - {labels: '{alertname="PerdureLinkStalled"}', value: 1}
          - {labels: '{alertname="PerdureLinkBehind"}', value: 1}
          - {labels: '{alertname="PerdureLinkDropsMessages"}', value: 1}
          - {labels: '{alertname="PerdureMessagesUnwanted"}', value: 1}
          - {labels: '{alertname="PerdureLinkMessagesUnwanted"}', value: 1}
          - {labels: '{alertname="PerdureWaitsForStandbySite"}', value: 1}
          - {labels: '{alertname="PerdureClusterUnprotected"}', value: 1}
          - {labels: '{alertname="PerdureStandbySiteBehind"}', value: 1}
          - {labels: '{alertname="PerdureDiskFull"}', value: 1}
          - {labels: '{alertname="PerdureMemoryFull"}', value: 1}
          - {labels: '{alertname="PerdureServerUnfit"}', value: 1}
          - {labels: '{alertname="PerdureMemoryLow"}', value: 1}
          - {labels: '{alertname="PerdureDataDamaged"}', value: 1}
          - {labels: '{alertname="PerdureDataRepaired"}', value: 1}
          - {labels: '{alertname="PerdureDiskNearlyFull"}', value: 1}
          - {labels: '{alertname="PerdureSlowFsync"}', value: 1}
          - {labels: '{alertname="PerdureConnectionsNearLimit"}', value: 1}
          - {labels: '{alertname="PerdureCertificateExpires"}', value: 1}
          - {labels: '{alertname="PerdureBackupOverdue"}', value: 1}
          - {labels: '{alertname="PerdureRealmBackupOverdue"}', value: 1}
  - name: just within each threshold
    interval: 30s
    input_series:
      - {series: 'perdure_server_info{job="p",server="s1"}', values: 1x60}
      - {series: 'perdure_peer_up{job="p",server="s1",peer="s2"}', values: 1x60}
      - {series: 'perdure_cluster_is_leader{job="p",server="s1",cluster="c"}', values: 1x60}
      - {series: 'perdure_cluster_service_running{job="p",server="s1",cluster="c"}', values: 1x41 0x18}
      - {series: 'perdure_cluster_lag_entries{job="p",server="s1",cluster="c",member="c-2"}', values: 10000x60}
      - {series: 'perdure_cluster_term{job="p",server="s1",cluster="c"}', values: 1x55 2+1x4}
      - {series: 'perdure_cluster_suspended{job="p",server="s1",cluster="c"}', values: 0x20 1x40}
      - {series: 'perdure_publish_refusals_total{job="p",server="s1",reason="STORE_FULL"}', values: 7x60}
      - {series: 'perdure_store_bytes{job="p",server="s1",cluster="c",store="o"}', values: 99x60}
      - {series: 'perdure_store_spare_bytes{job="p",server="s1",cluster="c",store="o"}', values: 9x60}
      - {series: 'perdure_store_limit_bytes{job="p",server="s1",cluster="c",store="o"}', values: 100x60}
      - {series: 'perdure_store_oldest_due_seconds{job="p",server="s1",cluster="c",store="o"}', values: 900x60}
      - {series: 'perdure_store_oldest_pending_seconds{job="p",server="s1",cluster="c",store="o"}', values: 86400x60}
      - {series: 'perdure_store_redelivered_messages_total{job="p",server="s1",cluster="c",store="o"}', values: 0+24x60}
      - {series: 'perdure_store_delivered_messages_total{job="p",server="s1",cluster="c",store="o"}', values: 0+100x60}
      - {series: 'perdure_store_dead_letters_total{job="p",server="s1",cluster="c",store="o"}', values: 0x20 1x39}
      - {series: 'perdure_store_expired_messages_total{job="p",server="s1",cluster="c",store="o"}', values: 3x60}
      - {series: 'perdure_store_discarded_messages_total{job="p",server="s1",cluster="c",store="o"}', values: 0x60}
      - {series: 'perdure_link_failing_seconds{job="p",server="s1",link="l",from="a",to="b"}', values: 120x60}
      - {series: 'perdure_link_oldest_pending_seconds{job="p",server="s1",link="l",from="a",to="b"}', values: 1800x60}
      - {series: 'perdure_link_dropped_messages_total{job="p",server="s1",link="l",from="a",to="b"}', values: 3x60}
      - {series: 'perdure_store_unwanted_messages_total{job="p",server="s1",cluster="c",store="o"}', values: 3x60}
      - {series: 'perdure_link_unwanted_messages_total{job="p",server="s1",link="l",from="a",to="b"}', values: 3x60}
      - {series: 'perdure_standby_waiting{job="p",server="s1",cluster="c"}', values: 0x60}
      - {series: 'perdure_standby_unprotected{job="p",server="s1",cluster="c"}', values: 0x52 1x7}
      - {series: 'perdure_standby_lag_seconds{job="p",server="s1",cluster="c"}', values: 60x60}
      - {series: 'perdure_log_disk_full{job="p",server="s1",durability="sync"}', values: 0x60}
      - {series: 'perdure_memory_full{job="p",server="s1"}', values: 0x60}
      - {series: 'perdure_server_unfit{job="p",server="s1",cause="disk"}', values: 0x60}
      - {series: 'perdure_memory_used_bytes{job="p",server="s1"}', values: 39x60}
      - {series: 'perdure_memory_limit_bytes{job="p",server="s1"}', values: 100x60}
      - {series: 'perdure_cluster_damaged_entries{job="p",server="s1",cluster="c"}', values: 0x59 1}
      - {series: 'perdure_log_repaired_entries_total{job="p",server="s1",durability="sync"}', values: 0x60}
      - {series: 'perdure_log_disk_free_bytes{job="p",server="s1",durability="sync"}', values: 10x60}
      - {series: 'perdure_log_disk_size_bytes{job="p",server="s1",durability="sync"}', values: 100x60}
      - {series: 'perdure_log_fsync_seconds_bucket{job="p",server="s1",le="0.25"}', values: 0+995x60}
      - {series: 'perdure_log_fsync_seconds_bucket{job="p",server="s1",le="0.5"}', values: 0+1000x60}
      - {series: 'perdure_log_fsync_seconds_bucket{job="p",server="s1",le="+Inf"}', values: 0+1000x60}
      - {series: 'perdure_client_connections{job="p",server="s1"}', values: 90x60}
      - {series: 'perdure_client_connections_limit{job="p",server="s1"}', values: 100x60}
      - {series: 'perdure_certificate_expiry_timestamp_seconds{job="p",server="s1",use="peers"}', values: 1300000x60}
      - {series: 'perdure_backup_age_seconds{job="p",server="s1"}', values: 7800x60}
      - {series: 'perdure_backup_interval_seconds{job="p",server="s1"}', values: 3600x60}
      - {series: 'perdure_cluster_backup_age_seconds{job="p",server="s1",cluster="c"}', values: 7800x60}
      - {series: 'perdure_cluster_backup_interval_seconds{job="p",server="s1",cluster="c"}', values: 3600x60}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: []
  - name: some of several realms are down
    interval: 30s
    input_series:
      - {series: 'up{job="perdure",instance="s1"}', values: 1x60}
      - {series: 'up{job="perdure",instance="s2"}', values: 0x60}
      - {series: 'perdure_server_info{job="perdure",instance="s1"}', values: 1x60}
      - {series: 'up{job="perdure-never-seen",instance="s1"}', values: 0x60}
      - {series: 'up{job="perdure-down",instance="s1"}', values: 1x20 0x39}
      - {series: 'perdure_server_info{job="perdure-down",instance="s1"}', values: 1x20 stale}
      - {series: 'perdure_server_info{job="targets-gone",instance="s1"}', values: 1x20 stale}
      - {series: 'up{job="another-program",instance="a"}', values: 0x60}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="PerdureMetricsMissing",job="perdure-never-seen"}', value: 1}
          - {labels: '{alertname="PerdureMetricsMissing",job="perdure-down"}', value: 1}
          - {labels: '{alertname="PerdureMetricsMissing",job="targets-gone"}', value: 1}
  - name: queues just beyond each threshold
    interval: 30s
    input_series:
      - {series: 'perdure_server_info{job="p",server="s1"}', values: 1x60}
      - {series: 'perdure_amqp_queue_ready_messages{job="p",server="s1",vhost="/",queue="hung"}', values: 0x60}
      - {series: 'perdure_amqp_queue_consumers{job="p",server="s1",vhost="/",queue="hung"}', values: 1x60}
      - {series: 'perdure_amqp_queue_oldest_seconds{job="p",server="s1",vhost="/",queue="hung"}', values: 901x60}
      - {series: 'perdure_amqp_queue_ready_messages{job="p",server="s1",vhost="/",queue="slow"}', values: 5x60}
      - {series: 'perdure_amqp_queue_consumers{job="p",server="s1",vhost="/",queue="slow"}', values: 1x60}
      - {series: 'perdure_amqp_queue_oldest_seconds{job="p",server="s1",vhost="/",queue="slow"}', values: 901x60}
      - {series: 'perdure_amqp_queue_acknowledged_messages_total{job="p",server="s1",vhost="/",queue="slow"}', values: 0+1x60}
      - {series: 'perdure_amqp_queue_ready_messages{job="p",server="s1",vhost="/",queue="hung.dlq"}', values: 5x60}
      - {series: 'perdure_amqp_queue_consumers{job="p",server="s1",vhost="/",queue="hung.dlq"}', values: 1x60}
      - {series: 'perdure_amqp_queue_oldest_seconds{job="p",server="s1",vhost="/",queue="hung.dlq"}', values: 901x60}
      - {series: 'perdure_amqp_queue_purpose_info{job="p",server="s1",vhost="/",queue="hung.dlq",purpose="parking"}', values: 1x60}
      - {series: 'perdure_amqp_queue_ready_messages{job="p",server="s1",vhost="/",queue="left"}', values: 1x60}
      - {series: 'perdure_amqp_queue_consumers{job="p",server="s1",vhost="/",queue="left"}', values: 1x39 0x20}
      - {series: 'perdure_amqp_queue_oldest_seconds{job="p",server="s1",vhost="/",queue="left"}', values: 30x60}
      - {series: 'perdure_amqp_queue_ready_messages{job="p",server="s1",vhost="/",queue="polled"}', values: 5x60}
      - {series: 'perdure_amqp_queue_consumers{job="p",server="s1",vhost="/",queue="polled"}', values: 0x60}
      - {series: 'perdure_amqp_queue_oldest_seconds{job="p",server="s1",vhost="/",queue="polled"}', values: 901x60}
      - {series: 'perdure_amqp_queue_acknowledged_messages_total{job="p",server="s1",vhost="/",queue="polled"}', values: 0+1x60}
      - {series: 'perdure_amqp_stalled_channels{job="p",server="s1",vhost="/"}', values: 1x60}
      - {series: 'perdure_amqp_stalled_channels{job="p",server="s1",vhost="b"}', values: 0x59 1}
      - {series: 'perdure_amqp_oldest_letter_seconds{job="p",server="s1",vhost="/",queue="work",target="full"}', values: 301x60}
      - {series: 'perdure_amqp_queue_dropped_letters_total{job="p",server="s1",vhost="/",queue="work"}', values: 0x50 1x9}
      - {series: 'perdure_amqp_dead_letters_total{job="p",server="s1",vhost="/",outcome="dropped"}', values: 0x50 1x9}
      - {series: 'perdure_amqp_dead_letters_total{job="p",server="s1",vhost="b",outcome="dropped"}', values: 0x50 1x9}
      - {series: 'perdure_amqp_exchange_unroutable_messages_total{job="p",server="s1",vhost="/",exchange="first"}', values: _x50 37x10}
      - {series: 'perdure_amqp_exchange_unroutable_messages_total{job="p",server="s1",vhost="/",exchange="again"}', values: 1x50 2x9}
      - {series: 'perdure_amqp_queue_discarded_messages_total{job="p",server="s1",vhost="/",queue="short"}', values: 0x50 1x9}
    promql_expr_test:
      - expr: count by (alertname, vhost, queue, exchange, store) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="PerdureQueueStuck",vhost="/",queue="hung"}', value: 1}
          - {labels: '{alertname="PerdureQueueStuck",vhost="/",queue="slow"}', value: 1}
          - {labels: '{alertname="PerdureQueueStuck",vhost="/",queue="hung.dlq"}', value: 1}
          - {labels: '{alertname="PerdureQueueWithoutConsumer",vhost="/",queue="left"}', value: 1}
          - {labels: '{alertname="PerdureQueueWithoutConsumer",vhost="/",queue="polled"}', value: 1}
          - {labels: '{alertname="PerdureVirtualHostFull",vhost="/"}', value: 1}
          - {labels: '{alertname="PerdureLettersWait",vhost="/",queue="work"}', value: 1}
          - {labels: '{alertname="PerdureLettersDropped",vhost="/",queue="work"}', value: 1}
          - {labels: '{alertname="PerdureLettersDropped",vhost="b"}', value: 1}
          - {labels: '{alertname="PerdureMessagesUnroutable",vhost="/",exchange="first"}', value: 1}
          - {labels: '{alertname="PerdureMessagesUnroutable",vhost="/",exchange="again"}', value: 1}
          - {labels: '{alertname="PerdureQueueDiscardsMessages",vhost="/",queue="short"}', value: 1}
  - name: queues just within each threshold
    interval: 30s
    input_series:
      - {series: 'perdure_server_info{job="p",server="s1"}', values: 1x60}
      - {series: 'perdure_amqp_queue_ready_messages{job="p",server="s1",vhost="/",queue="hung"}', values: 0x60}
      - {series: 'perdure_amqp_queue_consumers{job="p",server="s1",vhost="/",queue="hung"}', values: 1x60}
      - {series: 'perdure_amqp_queue_oldest_seconds{job="p",server="s1",vhost="/",queue="hung"}', values: 900x60}
      - {series: 'perdure_amqp_queue_ready_messages{job="p",server="s1",vhost="/",queue="left"}', values: 1x60}
      - {series: 'perdure_amqp_queue_consumers{job="p",server="s1",vhost="/",queue="left"}', values: 1x40 0x19}
      - {series: 'perdure_amqp_queue_oldest_seconds{job="p",server="s1",vhost="/",queue="left"}', values: 30x60}
      - {series: 'perdure_amqp_queue_ready_messages{job="p",server="s1",vhost="/",queue="empty"}', values: 0x60}
      - {series: 'perdure_amqp_queue_consumers{job="p",server="s1",vhost="/",queue="empty"}', values: 0x60}
      - {series: 'perdure_amqp_queue_oldest_seconds{job="p",server="s1",vhost="/",queue="empty"}', values: 0x60}
      - {series: 'perdure_amqp_queue_ready_messages{job="p",server="s1",vhost="/",queue="polled"}', values: 5x60}
      - {series: 'perdure_amqp_queue_consumers{job="p",server="s1",vhost="/",queue="polled"}', values: 0x60}
      - {series: 'perdure_amqp_queue_oldest_seconds{job="p",server="s1",vhost="/",queue="polled"}', values: 900x60}
      - {series: 'perdure_amqp_queue_acknowledged_messages_total{job="p",server="s1",vhost="/",queue="polled"}', values: 0+1x60}
      - {series: 'perdure_amqp_oldest_letter_seconds{job="p",server="s1",vhost="/",queue="work",target="full"}', values: 300x60}
      # A new leader continues the count.
      - {series: 'perdure_amqp_queue_dropped_letters_total{job="p",server="s1",vhost="/",queue="work"}', values: 3x50 stale}
      - {series: 'perdure_amqp_queue_dropped_letters_total{job="p",server="s2",vhost="/",queue="work"}', values: _x51 3x9}
      # A scrape has failed 10 minutes ago.
      - {series: 'perdure_amqp_exchange_unroutable_messages_total{job="p",server="s1",vhost="/",exchange="old"}', values: 37x39 stale 37x19}
      - {series: 'perdure_amqp_exchange_unroutable_messages_total{job="p",server="s1",vhost="/",exchange="celeryev"}', values: 0+9x60}
      - {series: 'perdure_amqp_exchange_unroutable_messages_total{job="p",server="s1",vhost="/",exchange="reply.celery.pidbox"}', values: 0+9x60}
      - {series: 'perdure_amqp_queue_discarded_messages_total{job="p",server="s1",vhost="/",queue="short"}', values: 3x60}
    promql_expr_test:
      - expr: count by (alertname, vhost, queue, exchange, store) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: []
  - name: healthy delay queues, retry loops and parking queues
    interval: 30s
    input_series:
      - {series: 'perdure_server_info{job="p",server="s1"}', values: 1x60}
      - {series: 'perdure_store_oldest_due_seconds{job="p",server="s1",cluster="c",store="amqp"}', values: 86400x60}
      - {series: 'perdure_store_dead_letters_total{job="p",server="s1",cluster="c",store="amqp"}', values: 0+9x60}
      - {series: 'perdure_store_expired_messages_total{job="p",server="s1",cluster="c",store="amqp"}', values: 0+9x60}
      - {series: 'perdure_store_discarded_messages_total{job="p",server="s1",cluster="c",store="amqp"}', values: 0x60}
      - {series: 'perdure_amqp_store_info{job="p",server="s1",vhost="/",store="amqp"}', values: 1x60}
      - {series: 'perdure_amqp_queue_ready_messages{job="p",server="s1",vhost="/",queue="work"}', values: 3x60}
      - {series: 'perdure_amqp_queue_consumers{job="p",server="s1",vhost="/",queue="work"}', values: 2x60}
      - {series: 'perdure_amqp_queue_oldest_seconds{job="p",server="s1",vhost="/",queue="work"}', values: 1x60}
      - {series: 'perdure_amqp_queue_acknowledged_messages_total{job="p",server="s1",vhost="/",queue="work"}', values: 0+9x60}
      - {series: 'perdure_amqp_queue_ready_messages{job="p",server="s1",vhost="/",queue="wait"}', values: 500x60}
      - {series: 'perdure_amqp_queue_consumers{job="p",server="s1",vhost="/",queue="wait"}', values: 0x60}
      - {series: 'perdure_amqp_queue_oldest_seconds{job="p",server="s1",vhost="/",queue="wait"}', values: 3600x60}
      - {series: 'perdure_amqp_queue_purpose_info{job="p",server="s1",vhost="/",queue="wait",purpose="delay"}', values: 1x60}
      - {series: 'perdure_amqp_queue_ready_messages{job="p",server="s1",vhost="/",queue="parked"}', values: 12x60}
      - {series: 'perdure_amqp_queue_consumers{job="p",server="s1",vhost="/",queue="parked"}', values: 0x60}
      - {series: 'perdure_amqp_queue_oldest_seconds{job="p",server="s1",vhost="/",queue="parked"}', values: 86400x60}
      - {series: 'perdure_amqp_queue_purpose_info{job="p",server="s1",vhost="/",queue="parked",purpose="parking"}', values: 1x60}
      - {series: 'perdure_amqp_queue_discarded_messages_total{job="p",server="s1",vhost="/",queue="parked"}', values: 0+1x60}
      - {series: 'perdure_amqp_queue_ready_messages{job="p",server="s1",vhost="/",queue="emptied"}', values: 12x60}
      - {series: 'perdure_amqp_queue_consumers{job="p",server="s1",vhost="/",queue="emptied"}', values: 1x60}
      - {series: 'perdure_amqp_queue_oldest_seconds{job="p",server="s1",vhost="/",queue="emptied"}', values: 86400x60}
      - {series: 'perdure_amqp_queue_acknowledged_messages_total{job="p",server="s1",vhost="/",queue="emptied"}', values: 0+9x60}
      - {series: 'perdure_amqp_queue_purpose_info{job="p",server="s1",vhost="/",queue="emptied",purpose="parking"}', values: 1x60}
      - {series: 'perdure_amqp_dead_letters_total{job="p",server="s1",vhost="/",outcome="routed"}', values: 0+9x60}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertstate="firing"}[30m])
        eval_time: 30m
        exp_samples: []
  - name: a leader without AMQP reports no queues, so its store raises the alerts
    interval: 30s
    input_series:
      - {series: 'perdure_server_info{job="p",server="s1"}', values: 1x60}
      - {series: 'perdure_store_oldest_due_seconds{job="p",server="s1",cluster="c",store="amqp"}', values: 86400x60}
      - {series: 'perdure_store_dead_letters_total{job="p",server="s1",cluster="c",store="amqp"}', values: 0+9x60}
      - {series: 'perdure_store_expired_messages_total{job="p",server="s1",cluster="c",store="amqp"}', values: 0+9x60}
      - {series: 'perdure_store_discarded_messages_total{job="p",server="s1",cluster="c",store="amqp"}', values: 0x60}
      - {series: 'perdure_amqp_store_info{job="p",server="s2",vhost="/",store="amqp"}', values: 1x60}
    promql_expr_test:
      - expr: count by (alertname, vhost, queue, exchange, store) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="PerdureMessagesWait",store="amqp"}', value: 1}
          - {labels: '{alertname="PerdureDeadLetters",store="amqp"}', value: 1}
          - {labels: '{alertname="PerdureMessagesDropped",store="amqp"}', value: 1}
