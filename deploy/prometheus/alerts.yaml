# Example alerts; adjust the thresholds to your traffic. docs/metrics.md describes the metrics.
groups:
  - name: sluicemq
    rules:
      - alert: SluiceMQPartIsDown
        expr: up{job="sluicemq"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: A gateway's clients connect to another one. Without any router, messages wait in Kafka; without a sink, its store falls behind.
      - alert: SluiceMQCheckFails
        # Integrations have their own alerts.
        expr: sluicemq_health_check_failing{check!="drain"} == 1 unless on (instance) sluicemq_integration_state
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }}: the check {{ $labels.check }} fails"
          description: "/health/ready there gives the cause and duration."
      - alert: SluiceMQKafkaTakesNothing
        expr: sluicemq_gateway_kafka_unacknowledged_records > 0 and on (instance) sluicemq_health_check_failing{check="kafka"} == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }}: Kafka acknowledges nothing"
          description: Clients get no acknowledgements. Check the Kafka brokers.
      - alert: SluiceMQKafkaIsSlow
        expr: sluicemq_gateway_kafka_round_trip_seconds >= 0.5
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: Kafka takes {{ $value | humanizeDuration }} to answer"
          description: Clients are served, but slowly. Check the brokers' load and the network; for a single edge, its link.
      - alert: SluiceMQClientsWaitToConnect
        expr: sluicemq_gateway_connect_longest_wait_seconds >= 2
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: clients wait {{ $value | humanizeDuration }} to connect"
          description: A reconnect storm passes by itself while the connected clients keep rising. If they do not, check Kafka and the authentication providers, or add gateways.
      - alert: SluiceMQNoActiveRouter
        expr: absent(sluicemq_router_active == 1)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: No router is active
          description: Messages wait in Kafka. See sluicemq status and the routers' logs.
      - alert: SluiceMQNoStandbyRouter
        expr: absent(sluicemq_router_standby == 1)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: No router is ready to take over
          description: Start a second router and give it task slots. Remove this rule if you run only one.
      - alert: SluiceMQRoutersKeepSwitching
        expr: sum(increase(sluicemq_router_takeovers_total[15m])) > 3
        labels:
          severity: warning
        annotations:
          summary: The active router keeps changing
          description: Look for long garbage collections, overloaded drivers and an unreliable link to Kafka.
      - alert: SluiceMQEdgeLinkIsDown
        expr: max by (edge) (sluicemq_admin_edge_link_up) == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The edge {{ $labels.edge }} no longer reports"
          description: Check the edge and its link to Kafka. If it is retired, run sluicemq nodes remove.
      - alert: SluiceMQCertificateExpires
        expr: sluicemq_gateway_certificate_expiry_time_seconds{file!="crl"} - time() < 14 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: the {{ $labels.listener }} listener's {{ $labels.file }} expires in {{ $value | humanizeDuration }}"
          description: Replace the file. If it is new already, the gateway's log says why it was not loaded.
      - alert: SluiceMQRevocationListExpires
        expr: sluicemq_gateway_certificate_expiry_time_seconds{file="crl"} - time() < 6 * 3600
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }}: a revocation list expires in {{ $value | humanizeDuration }}"
          description: Replace the file of SLUICEMQ_SSL_CLIENT_CRL. Once a list has expired, all clients of its CA are rejected.
      - alert: SluiceMQSpoolIsOld
        expr: sluicemq_gateway_spool_oldest_age_seconds > 300
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has held messages for {{ $value | humanizeDuration }}"
          description: Check the site's link to Kafka, and that a coordinator runs.
      - alert: SluiceMQSpoolIsNearlyFull
        expr: sluicemq_gateway_spool_bytes / sluicemq_gateway_spool_limit_bytes > 0.8
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }}: the spool is {{ $value | humanizePercentage }} full"
          description: A full spool stops acknowledgements. Restore the link, or raise SLUICEMQ_SPOOL_MAX_BYTES.
      - alert: SluiceMQQuotaIsNearlyFull
        expr: >-
          sluicemq_gateway_retained_quota_ratio >= 0.8 or sluicemq_gateway_delayed_quota_ratio >= 0.8
          or sluicemq_gateway_session_quota_ratio >= 0.8 or sluicemq_gateway_subscription_quota_ratio >= 0.8
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: a quota is {{ $value | humanizePercentage }} full"
          description: Run sluicemq status, which names the quota and its setting. What exceeds it is rejected.
      - alert: SluiceMQMessagesAreNotRetained
        expr: increase(sluicemq_gateway_retained_not_stored_total[10m]) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has no room for retained messages whose senders cannot be told"
          description: Delete retained messages, or raise SLUICEMQ_RETAINED_MAX or SLUICEMQ_RETAINED_MAX_BYTES.
      - alert: SluiceMQRouterIsBehind
        expr: max without (instance) (sluicemq_gateway_router_backlog_records) > 50000
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} messages wait for the router"
          description: The router cannot keep up. Give it more task slots or CPU.
      - alert: SluiceMQRouterIsSlow
        expr: histogram_quantile(0.9, sum by (le) (rate(sluicemq_gateway_router_probe_latency_seconds_bucket[10m]))) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Messages take more than a second through the router
          description: The p90 is normally milliseconds. Check the CPU load of the router and Kafka.
      - alert: SluiceMQTableGrowsOld
        expr: time() - sluicemq_router_generation_start_time_seconds > 3600 and on (instance) sluicemq_router_active == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The router has not rolled over for an hour
          description: Pending routes accumulate and slow down publishing. See the router's log; the usual cause is too few task slots.
      - alert: SluiceMQRouterHeapIsSmall
        expr: sluicemq_router_heap_ratio > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: the route table is outgrowing the heap"
          description: Raise SLUICEMQ_DEVICES and restart the router. sluicemq status suggests a value.
      - alert: SluiceMQKafkaDiskFillsUp
        expr: sluicemq_router_kafka_disk_full_seconds < 7 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Kafka's disk will be full in {{ $value | humanizeDuration }}"
          description: Add space, or shorten SLUICEMQ_RETENTION. sluicemq status names the broker and the largest topics.
      - alert: SluiceMQKafkaDiskIsNearlyFull
        expr: sluicemq_router_kafka_disk_free_bytes < 0.05 * sluicemq_router_kafka_disk_size_bytes
        labels:
          severity: critical
        annotations:
          summary: "Kafka's disk has {{ $value | humanize1024 }}B left"
          description: A broker exits when its disk is full. Add space, or shorten SLUICEMQ_RETENTION.
      - alert: SluiceMQRouterIsOutOfMemory
        expr: sluicemq_router_out_of_memory == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }}: the route table no longer fits into the heap"
          description: Raise SLUICEMQ_DEVICES and restart the router. Until then, new subscriptions slow down the gateways.
      - alert: SluiceMQRouterQueriesFail
        expr: increase(sluicemq_router_query_failures_total[15m]) > 3
        labels:
          severity: warning
        annotations:
          summary: The router's query keeps failing
          description: Its log names the cause.
      - alert: SluiceMQTopicsAreQuarantined
        expr: sluicemq_router_quarantined_topics > 0 and on (instance) sluicemq_router_active == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} Kafka topics are missing and get no records"
          description: The router's log names them. A gateway creates its own when it starts; sluicemq topics create creates the shared ones.
      - alert: SluiceMQSinkIsBehind
        expr: sum without (partition) (sluicemq_sink_lag_records) > 100000
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} records behind"
          description: The sink loses records that it has not stored within Kafka's retention (7 days).
      - alert: SluiceMQIntegrationHasNoWorker
        expr: max by (integration) (sluicemq_admin_integration_workers) == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "No worker runs the integration {{ $labels.integration }}"
          description: Its messages wait in Kafka. Start a worker, or retire it with sluicemq status --forget-integration.
      - alert: SluiceMQIntegrationKeepsRetrying
        expr: sluicemq_integration_state{state="retrying"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: the integration {{ $labels.integration }} keeps retrying"
          description: Its messages wait in Kafka. sluicemq status shows the last error.
      - alert: SluiceMQIntegrationIsBehind
        expr: max by (integration) (sluicemq_integration_backlog_messages) > 100000
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Up to {{ $value }} messages wait for the integration {{ $labels.integration }}"
          description: It loses messages that it has not forwarded within Kafka's retention. Check its target.
      - alert: SluiceMQIntegrationHasDeadLetters
        expr: sum by (integration) (increase(sluicemq_integration_messages_total{outcome="dead_letter"}[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "The integration {{ $labels.integration }} has diverted messages"
          description: They were invalid, or its target rejected them. sluicemq status shows the last error.
      - alert: SluiceMQDropsMessages
        expr: sum by (instance, reason) (rate(sluicemq_gateway_deliveries_dropped_total[5m])) > 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} drops {{ $value }} messages a second ({{ $labels.reason }})"
          description: Subscribers read too slowly, or their rate limits are too low.
      - alert: SluiceMQDropsDeliveries
        expr: >-
          sum by (instance, reason) (increase(sluicemq_gateway_deliveries_dropped_total{reason!~"slow|rate"}[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has dropped {{ $value }} deliveries ({{ $labels.reason }})"
          description: MQTT or a limit allows that. docs/guarantees.md explains each reason.
      - alert: SluiceMQDropsSharedMessages
        expr: sum by (instance, reason) (increase(sluicemq_gateway_shared_messages_dropped_total[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has dropped {{ $value }} messages of share groups ({{ $labels.reason }})"
          description: Keep a persistent member in each group, and let members finish before they end their sessions.
      - alert: SluiceMQDropsInvalidMessages
        expr: sum by (instance) (increase(sluicemq_gateway_intake_rejected_records_total[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has skipped {{ $value }} records of edges or of the inbox"
          description: They were invalid or too large. The coordinator logs the cause.
      - alert: SluiceMQQueuesOverflow
        expr: sum by (instance) (increase(sluicemq_sink_dropped_total[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "Full queues have lost {{ $value }} messages"
          description: Devices or share groups stay offline for too long. Raise the session sink's --limit.
      - alert: SluiceMQQueuedMessagesExpire
        expr: sum by (instance, reason) (increase(sluicemq_sink_expired_total[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} queued messages have expired ({{ $labels.reason }})"
          description: Their devices did not return in time. For the reason ttl, raise the session sink's --ttl-seconds.
      - alert: SluiceMQSessionsEndWithMessages
        expr: sum by (instance) (increase(sluicemq_sink_discarded_total[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "Sessions have ended with {{ $value }} unacknowledged messages"
          description: Their clients set Clean Start, or returned after the session had expired.
      - alert: SluiceMQRouterDropsMessages
        expr: sum by (instance, reason) (increase(sluicemq_router_dropped_records_total[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "The router has dropped {{ $value }} messages ({{ $labels.reason }})"
          description: sluicemq status names missing Kafka topics and failing hooks. The router's log has the rest.
      - alert: SluiceMQRetentionOvertookAReader
        # A gap is usually found at a start, so the counter is new as well.
        expr: >-
          sluicemq_sink_deleted_unread_total > 0
          unless sluicemq_sink_deleted_unread_total == sluicemq_sink_deleted_unread_total offset 15m
          or sluicemq_gateway_records_deleted_unread_total > 0
          unless sluicemq_gateway_records_deleted_unread_total == sluicemq_gateway_records_deleted_unread_total offset 15m
        labels:
          severity: warning
        annotations:
          summary: "Kafka deleted up to {{ $value }} records before {{ $labels.instance }} read them"
          description: It was stopped or behind for longer than SLUICEMQ_RETENTION. Its log names the topics.
      - alert: SluiceMQIntegrationDropsMessages
        expr: sum by (integration) (increase(sluicemq_integration_messages_total{outcome="dropped"}[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "The integration {{ $labels.integration }} has dropped {{ $value }} messages"
          description: They had QoS 0 and found no room, had expired, or belonged to a filter that was removed.
      - alert: SluiceMQPoisonRecords
        expr: increase(sluicemq_gateway_routed_records_dropped_total{reason="poison"}[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} found invalid records"
          description: Another producer writes to SluiceMQ's Kafka topics. The gateway logs the offsets.
      - alert: SluiceMQGatewayIsBusy
        expr: max_over_time(sluicemq_gateway_event_loop_delay_seconds[5m]) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }}: the event loop lags by {{ $value }} s"
          description: A gateway can use only one core. Add gateways.
      - alert: SluiceMQClientsAreRefused
        expr: sum by (instance) (rate(sluicemq_gateway_clients_unauthorized_total[5m])) > 5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} rejects {{ $value }} clients per second"
          description: sluicemq unauthorized list shows the clients and reasons.
      - alert: SluiceMQLoginsAreGuessed
        expr: sum by (instance) (increase(sluicemq_admin_logins_refused_total[15m])) > 30
        labels:
          severity: warning
        annotations:
          summary: Many failed logins to the admin server
          description: Attempts are limited by user name and address. Check their origin.
