# Expects one job per cluster, with a name that starts with "millrace". Adjust the thresholds to your workload.
groups:
  - name: millrace
    rules:
      - alert: MillraceBrokerDown
        expr: up{job=~"millrace.*"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'Broker {{ $labels.instance }} cannot be scraped'
          description: Check the process, its log and the credentials of the scraper.

      - alert: MillraceBrokerNotReady
        expr: millrace_ready{job=~"millrace.*"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Broker {{ $labels.instance }} is not ready'
          description: GET /readyz on that broker gives the reasons.

      - alert: MillraceNoActiveController
        expr: sum by (job) (millrace_active_controller{job=~"millrace.*"}) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'Cluster {{ $labels.job }} has no active controller'
          description: Leaders cannot be elected. Start a majority of the voters.

      - alert: MillracePartitionsWithoutLeader
        expr: count by (job) (max by (job, topic, partition) (kafka_topic_partition_leader{job=~"millrace.*"}) == -1)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} partitions of {{ $labels.job }} have no leader'
          description: They serve no reads or writes. Run millrace cluster health.

      - alert: MillraceUnderMinIsr
        expr: sum by (job) (millrace_under_min_isr_partitions{job=~"millrace.*"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} partitions of {{ $labels.job }} are below min.insync.replicas'
          description: They reject writes with acks=all. Run millrace cluster health.

      - alert: MillraceUnderReplicated
        expr: count by (job) (max by (job, topic, partition) (kafka_topic_partition_under_replicated_partition{job=~"millrace.*"}) == 1)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value }} partitions of {{ $labels.job }} are under-replicated'
          description: A replica is stopped or lagging. Do not restart another broker.

      - alert: MillraceOfflinePartitions
        expr: millrace_offline_partitions{job=~"millrace.*"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} partitions are offline on {{ $labels.instance }}'
          description: GET /readyz on that broker gives the reasons.

      - alert: MillraceIsrFlapping
        expr: sum by (job) (changes(millrace_isr_shrinks_total{job=~"millrace.*"}[15m])) > 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Replicas of {{ $labels.job }} keep leaving the ISR'
          description: Look for a slow disk, a stalled event loop or packet loss.

      - alert: MillraceDiskSpaceLow
        expr: millrace_disk_usable_bytes{job=~"millrace.*"} / millrace_disk_size_bytes < 0.15
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value | humanizePercentage }} of the data volume is free on {{ $labels.instance }}'
          description: A full volume rejects writes. Lower retention, move partitions or grow the volume.

      - alert: MillraceDiskFailing
        expr: millrace_disk_stalled{job=~"millrace.*"} + millrace_disk_slow > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'The disk of {{ $labels.instance }} is stalled or far slower than the others'
          description: Other brokers have taken over where they can. Check the volume and the kernel log.

      - alert: MillraceSlowFsync
        expr: histogram_quantile(0.99, rate(millrace_fsync_duration_seconds_bucket{job=~"millrace.*"}[5m])) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'p99 fsync latency is {{ $value | humanizeDuration }} on {{ $labels.instance }}'
          description: Writes with durability=disk wait for it. Check the device and its IOPS limit.

      - alert: MillraceSlowProduce
        expr: histogram_quantile(0.99, rate(millrace_request_duration_seconds_bucket{job=~"millrace.*", api="Produce"}[5m])) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'p99 Produce latency is {{ $value | humanizeDuration }} on {{ $labels.instance }}'
          description: Check fsync latency and event loop delay on this broker and its followers.

      - alert: MillraceEventLoopStalled
        expr: rate(millrace_event_loop_delay_seconds_sum{job=~"millrace.*"}[5m]) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Timers are overdue {{ $value | humanizePercentage }} of the time on {{ $labels.instance }}'
          description: The broker lacks CPU. Raise its limit, or spread its partitions over more brokers.

      - alert: MillraceRequestFailures
        expr: increase(millrace_request_failures_total{job=~"millrace.*"}[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: 'Requests failed with an internal error on {{ $labels.instance }}'
          description: Search its log for network.request_failed.

      - alert: MillraceConsumerGroupStalled
        expr: |
          max by (job, consumergroup) (
            kafka_consumergroup_lag{job=~"millrace.*"} > 0
            and changes(kafka_consumergroup_current_offset[10m]) == 0
          )
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'Group {{ $labels.consumergroup }} has lag and has stopped committing'
          description: Check its consumers with millrace group describe, or delete the group if it is unused.

      # The count is stored, and moves between brokers. A series that is new since then counts from 0.
      - alert: MillraceNewDeadLetters
        expr: |
          sum by (job, consumergroup) (
            max by (job, consumergroup, topic, partition) (millrace_share_dead_letters_total{job=~"millrace.*"})
            - (
              max by (job, consumergroup, topic, partition) (max_over_time(millrace_share_dead_letters_total[10m] offset 15m))
              or 0 * max by (job, consumergroup, topic, partition) (millrace_share_dead_letters_total)
            ) > 0
          )
          and on (job) millrace_ready offset 15m == 1
        labels:
          severity: warning
        annotations:
          summary: 'Queue {{ $labels.consumergroup }} has {{ $value }} new dead letters'
          description: See their errors with millrace queue dead-letters --by-error. Fix the cause, then redrive them.

      - alert: MillraceDeadLettersBlocked
        expr: max by (job, consumergroup) (millrace_share_dead_letters_blocked{job=~"millrace.*"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Share group {{ $labels.consumergroup }} cannot write to its dead-letter topic'
          description: The records are kept. Search the broker logs for share.dead_letter_failed.

      - alert: MillraceQueueWaiting
        expr: >-
          max by (job, consumergroup) (millrace_share_oldest_ready_age_seconds{job=~"millrace.*"}) > 900
          unless max by (job, consumergroup) (millrace_share_paused{job=~"millrace.*"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'A ready job of queue {{ $labels.consumergroup }} has waited for {{ $value | humanizeDuration }}'
          description: Its workers are missing, hung or too few. Run millrace queue describe.

      # Not for the retries of one job: that needs ten failures, and more than one job that is being retried or has failed for good.
      - alert: MillraceQueueFailing
        expr: >-
          sum by (job, consumergroup) (rate(millrace_share_failed_attempts_total{job=~"millrace.*"}[10m]))
          > sum by (job, consumergroup) (rate(millrace_share_completed_attempts_total{job=~"millrace.*"}[10m]))
          and sum by (job, consumergroup) (increase(millrace_share_failed_attempts_total[10m])) >= 10
          and sum by (job, consumergroup) (
            millrace_share_retried_records
            + increase(millrace_share_dead_letters_total[10m])
            + increase(millrace_share_dropped_records_total[10m])
          ) > 1.5
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'Most attempts of queue {{ $labels.consumergroup }} fail'
          description: See the errors with millrace queue jobs and millrace queue dead-letters --by-error.

      - alert: MillraceConsumerLagGrowing
        expr: |
          sum by (job, consumergroup) (kafka_consumergroup_lag{job=~"millrace.*"}) > 10000
          and sum by (job, consumergroup) (deriv(kafka_consumergroup_lag[15m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'Group {{ $labels.consumergroup }} is {{ $value }} records behind and losing ground'
          description: Add consumers or partitions.

      - alert: MillraceCertificateExpiring
        expr: millrace_tls_certificate_expiry_timestamp_seconds{job=~"millrace.*"} - time() < 14 * 86400
        labels:
          severity: warning
        annotations:
          summary: 'The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}'
          description: Replace the keystore; the broker reloads it.

      - alert: MillraceCertificateReloadFailed
        expr: millrace_tls_reload_failed{job=~"millrace.*"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Broker {{ $labels.instance }} cannot load its new certificate'
          description: It would not start again. Search its log for tls.reload_failed.

      - alert: MillraceSegmentsUnrepaired
        expr: millrace_scrub_unrepaired_segments{job=~"millrace.*"} > 0
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value }} corrupt segments on {{ $labels.instance }} are not repaired'
          description: Run millrace cluster health. Repair needs another replica with an intact copy.

      - alert: MillraceCorruptionFound
        expr: increase(millrace_scrub_corrupt_segments_total{job=~"millrace.*"}[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: 'The scrub found a corrupt segment on {{ $labels.instance }}'
          description: Check the disk.

      - alert: MillraceTieredStorageFailing
        expr: millrace_remote_problems{job=~"millrace.*"} > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'Tiered storage fails on {{ $labels.instance }}'
          description: Run millrace cluster health, which names the cause. The disks fill until uploads resume.

      - alert: MillraceUploadLagging
        expr: max by (job, topic) (millrace_remote_upload_lag_seconds{job=~"millrace.*"}) > 900
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Records of {{ $labels.topic }} have waited {{ $value | humanizeDuration }} for their upload'
          description: Run millrace cluster storage. Check the bucket, the upload rate limit and open transactions.

      - alert: MillraceRestorePointOld
        expr: max by (job) (millrace_remote_restore_point_age_seconds{job=~"millrace.*"}) > 900
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The newest restore point is {{ $value | humanizeDuration }} old'
          description: A restore from the bucket would lose everything since then. Run millrace cluster health.

  # Expects one job per mirror, with all its instances and a name that starts with "mirror/".
  - name: millrace-mirror
    rules:
      - alert: MillraceMirrorDown
        expr: count by (job) (up{job=~"mirror/.*"}) unless on (job) (millrace_mirror_status_age_seconds < 60)
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'No instance of {{ $labels.job }} is copying'
          description: Check the processes, their logs and their connection to the target.

      - alert: MillraceMirrorPartitionsStuck
        expr: sum by (job, mirror, topic) (millrace_mirror_stuck) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'Mirror {{ $labels.mirror }} cannot copy {{ $value }} partitions of {{ $labels.topic }}'
          description: Run millrace mirror status, which names the cause and its remedy.

      - alert: MillraceMirrorLagging
        expr: max by (job, mirror, topic) (millrace_mirror_lag_seconds) > 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The copy of {{ $labels.topic }} is {{ $value | humanizeDuration }} behind'
          description: A failover would lose that much. Check the source, the network and the rate limit.

      - alert: MillraceMirrorErrors
        expr: sum by (job, mirror, code) (millrace_mirror_findings{severity="error"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Mirror {{ $labels.mirror }} does not copy everything: {{ $labels.code }}'
          description: Run millrace mirror status, which names the cause and its remedy.
