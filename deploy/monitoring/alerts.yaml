# Alerts for Prometheus: name this file under `rule_files`, or take it as the `spec` of a PrometheusRule.
# critical: records are refused, unreadable, undelivered or lost now. warning: they may be soon.
#
# increase() misses what happened before a server's first scrape, or while it was unreachable. The rules on losses
# therefore also use the age of the last loss, and on a single node the counter's value before the gap.
groups:
  - name: sidelog
    rules:
      # A node without replicas comes and goes with its app.
      - alert: SidelogDown
        expr: >-
          up == 0 and on (job, instance) last_over_time(sidelog_info[1d])
          unless on (job, instance) last_over_time(sidelog_node_holds_replicas[1d]) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is unreachable"
          description: >-
            A single node accepts no writes; a cluster continues while it has a majority. Read the node's log,
            and restart it with its data directory.

      # Kubernetes gives a new pod a new address, and a pod that is never scheduled is no target at all. This rule
      # therefore watches the StatefulSet or Deployment, whose name is the pod's name without its suffix.
      - alert: SidelogNoPod
        expr: >-
          group by (job, namespace, workload) (label_replace(
          last_over_time(sidelog_info{pod=~".+-([0-9]{1,3}|[b-z2-9]{6,10}-[b-z2-9]{5})"}[1d])
          unless on (job, instance) last_over_time(sidelog_node_holds_replicas[1d]) == 0,
          "workload", "$1", "pod", "(.+)-([0-9]{1,3}|[b-z2-9]{6,10}-[b-z2-9]{5})"))
          unless on (job, namespace, workload) label_replace(
          sidelog_info or (up and on (job, instance) last_over_time(sidelog_info[1d])),
          "workload", "$1", "pod", "(.+)-([0-9]{1,3}|[b-z2-9]{6,10}-[b-z2-9]{5})")
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "No pod of {{ $labels.namespace }}/{{ $labels.workload }} runs sidelog"
          description: >-
            Reads and writes fail. `kubectl describe pod` says why the new pod has not started. If you removed
            the pods on purpose, silence this alert; it ends after a day.

      - alert: SidelogNodeUnheard
        expr: sidelog_peer_alive == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $labels.peer }}"
          description: >-
            Writes continue while a majority is left, but one more failure may stop them. Bring the node
            back; `sidelog cluster status` lists the logs at risk.

      - alert: SidelogPathBroken
        expr: sidelog_peer_path_broken == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The network path between {{ $labels.instance }} and {{ $labels.peer }} is broken"
          description: >-
            Writes continue on logs whose leader reaches both nodes. Check the network and the firewall in both
            directions.

      # A node counts itself only if it holds replicas. A node that does not export that metric counts itself.
      - alert: SidelogNoMajority
        expr: >-
          2 * sum without (peer) (sidelog_peer_alive) - count without (peer) (sidelog_peer_alive)
          + (sidelog_node_holds_replicas or group without (peer) (sidelog_peer_alive)) <= 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot reach a majority of its cluster"
          description: >-
            Writes through this node fail. Restore the other nodes, or the network to them; `sidelog cluster
            status` lists the affected logs.

      - alert: SidelogLogUnwritable
        expr: sidelog_cluster_logs_unwritable > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} logs cannot accept writes, according to {{ $labels.instance }}"
          description: >-
            Writes to these logs fail; other logs are not affected. `sidelog cluster status` names them, and
            says what to do.

      - alert: SidelogClusterUnwell
        expr: sidelog_cluster_well == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The cluster of {{ $labels.instance }} has a problem"
          description: >-
            Writes continue unless SidelogLogUnwritable fires too. Do not restart any other node. `sidelog
            cluster status` says what is wrong, and what to do.

      - alert: SidelogNotReady
        expr: sidelog_ready == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: >-
            The node may still serve requests, for example while its replicas catch up. Do not restart any other
            node. `sidelog status` gives the reason.

      - alert: SidelogNoLeader
        expr: rate(sidelog_errors_total{code="NO_LEADER"}[2m]) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} keeps refusing requests because a log has no leader"
          description: >-
            Writes to that log fail until a majority of its replicas is back. `sidelog cluster status` names
            the log and the missing nodes.

      - alert: SidelogLogStopped
        expr: sidelog_logs_stopped > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A log on {{ $labels.instance }} has stopped accepting writes and needs an operator"
          description: >-
            Other logs are not affected, and a cluster continues on the log's other replicas. `sidelog status`
            names the log, and says what to do.

      - alert: SidelogStorageFull
        expr: sidelog_storage_full == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} refuses records because its disk is full"
          description: >-
            Reads continue. Free some space or trim logs; writes then resume automatically.

      - alert: SidelogDiskStalled
        expr: max_over_time(sidelog_disk_oldest_operation_seconds[2m]) >= 5
        labels: { severity: critical }
        annotations:
          summary: "A disk operation on {{ $labels.instance }} has taken over 5 seconds"
          description: >-
            Writes wait on a single node; a cluster moves its leaders to other nodes. Check the volume.
            `sidelog status` names the operation.

      - alert: SidelogDiskFailed
        expr: sidelog_disk_failed == 1
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} rejects writes"
          description: >-
            Writes fail on a single node; a cluster continues on the other nodes. Repair or replace the volume,
            and restart the node.

      - alert: SidelogDiskFillsUp
        expr: predict_linear(sidelog_disk_free_bytes[1h], 4 * 3600) < sidelog_disk_reserve_bytes
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within four hours"
          description: >-
            Writes continue until then. Enlarge the disk, or lower the retention of its logs.

      - alert: SidelogDamage
        expr: sidelog_damage_found_total > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has found corrupt data since startup"
          description: >-
            Writes continue unless SidelogLogStopped fires too. Check the disk. A cluster repairs the
            replica; for a single node see docs/emergencies/damaged-records.md.

      - alert: SidelogScrubOverdue
        expr: sidelog_scrub_age_seconds > 8 * 86400
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has not checked all its data for over eight days"
          description: >-
            Writes continue, but corrupt data may stay unnoticed. Look for "scrub failed" in the node's
            log, and check the disk. After a long downtime, wait for the current pass.

      - alert: SidelogErrors
        expr: |
          increase(sidelog_errors_total{code=~"DATA_LOSS|INTERNAL"}[15m]) > 0
          # A code has no series before its first error.
          or (sidelog_errors_total{code=~"DATA_LOSS|INTERNAL"} unless sidelog_errors_total offset 15m)
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has returned {{ $labels.code }}"
          description: >-
            Those requests failed; others continue. Read the node's log. For DATA_LOSS see
            docs/emergencies/damaged-records.md.

      # There is one alert for all replicas and partitions. A consumer that has lost records has its own alert.
      - alert: SidelogReaderStopped
        expr: >-
          max by (job, log, position) (label_replace(max by (job, topic, position) (label_replace(
          sidelog_position_oldest_age_seconds > 900 and changes(sidelog_position_offset[15m]) == 0
          unless sidelog_position_lost_records > 0,
          "topic", "$1", "log", "(.+?)([.]p[0-9]+)?")), "log", "$1", "topic", "(.+)"))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Consumer {{ $labels.position }} of {{ $labels.log }} has stopped, and has unread records"
          description: >-
            Its position has not moved for 15 minutes, and its oldest unread record is
            {{ $value | humanizeDuration }} old. Writes continue. The consumer is not running, or keeps failing on one
            record. `sidelog position list {{ $labels.log }}` shows its offset. If it is gone, delete its position.

      # A position that does not move at all is left to SidelogReaderStopped.
      - alert: SidelogReaderFallsBehind
        expr: >-
          max by (job, log, position) (
          min_over_time(sidelog_position_lag_records[10m]) > max_over_time(sidelog_position_lag_records[10m] offset 15m) > 1000
          unless changes(sidelog_position_offset[15m]) == 0)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The lag of consumer {{ $labels.position }} keeps growing in {{ $labels.log }}"
          description: >-
            Writes continue. Check this consumer before retention deletes what it has not read.

      # A member may have begun at the end. If its first fetch is unknown, only records that arrive later count.
      # The two minutes bridge the restarts of a member that keeps crashing.
      - alert: SidelogKafkaGroupNotCommitting
        expr: >-
          max by (job, log, position)
          (max_over_time(sidelog_kafka_unread_records{state="running",from="first_fetch"}[2m])) > 0
          or max by (job, log, position) (sidelog_kafka_unread_records{state="running",from="log_start"})
          > max by (job, log, position)
          (min_over_time(sidelog_kafka_unread_records{state="running",from="log_start"}[1h]))
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Kafka group {{ $labels.position }} has records in {{ $labels.log }}, but has never committed there"
          description: >-
            Writes continue. The member may be failing on its first record. `sidelog log describe {{ $labels.log }}`
            shows its host. If the group keeps its offsets elsewhere, exclude it from this rule.

      - alert: SidelogReaderLostRecords
        expr: max by (job, log, position) (sidelog_position_lost_records) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Consumer {{ $labels.position }} of {{ $labels.log }} has lost records before it read them"
          description: >-
            Retention or a trim deleted them, and the consumer cannot continue. Writes continue. If the log is
            compacted, the consumer may have missed tombstones, so clear its state and let it load the table again.
            Move or delete its position with `sidelog position put`, and raise the log's retention.

      - alert: SidelogSlowDisk
        expr: histogram_quantile(0.99, rate(sidelog_fsync_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Syncs on {{ $labels.instance }} take more than 250 ms"
          description: >-
            Writes continue, but each acknowledgement waits for a sync. Find out what else uses the disk.

      - alert: SidelogStalls
        expr: histogram_quantile(0.99, rate(sidelog_event_loop_delay_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The event loop of {{ $labels.instance }} often stalls for more than 100 ms"
          description: >-
            Writes continue, but longer stalls cause elections. Give the node more CPU.

      - alert: SidelogRestarts
        expr: resets(sidelog_uptime_seconds[30m]) > 2
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps restarting"
          description: >-
            Writes through it fail during each restart. Read its log, and check its memory limit.

      - alert: SidelogConnectionsRefused
        expr: >-
          increase(sidelog_connections_refused_total[10m]) > 0
          or (sidelog_connections_refused_total > 0 and on (job, instance) sidelog_uptime_seconds < 600)
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has too many connections"
          description: >-
            Connected clients continue; new ones are refused. Find the client that leaks connections, or
            raise --max-connections and the limit of open files.

      - alert: SidelogCertificateEnds
        expr: sidelog_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires within a week"
          description: >-
            After that, new TLS connections fail. Renew it with `sidelog certs renew` or `helm upgrade`; no
            restart is needed.

      - alert: SidelogLogLimit
        expr: max by (job) (sidelog_logs_limit_used_ratio) >= 0.8
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} uses {{ $value | humanizePercentage }} of --max-logs"
          description: >-
            At the limit, new logs and queues are refused; writes to existing logs continue. Delete logs, raise
            `--max-logs` on every node, or keep streams under keys of one log.

      # SidelogBudgetFillsUp covers the budgets of logs.
      - alert: SidelogLimitNear
        expr: sidelog_limit_used_ratio{limit!="budget"} >= 0.8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of the limit `{{ $labels.limit }}`"
          description: >-
            At the limit, requests that need more room fail or wait; writes of records continue. `sidelog status`
            on that node names the affected logs, and says how to make room.

      - alert: SidelogAuditLinesLost
        expr: >-
          sidelog_audit_lost_lines_total > 0
          unless sidelog_audit_lost_lines_total == sidelog_audit_lost_lines_total offset 15m
        labels: { severity: warning }
        annotations:
          summary: "The audit log of {{ $labels.instance }} has lost lines"
          description: >-
            Writes continue, but changes may go unrecorded. Check that the file of `--audit-log` is writable, and
            that its disk has space.

      - alert: SidelogClockSuspect
        expr: sidelog_clock_suspect == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} keeps jumping"
          description: >-
            Writes continue, but retention by age is suspended. Check the time service of its host.

      - alert: SidelogIdempotencyKeysRefused
        expr: >-
          increase(sidelog_idempotency_keys_refused_total[15m]) > 0
          or (sidelog_idempotency_keys_refused_total > 0 and on (job, instance) sidelog_uptime_seconds < 900)
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} refuses appends with new idempotency keys"
          description: >-
            A log gets more keys in one window than `--max-idempotency-keys` allows. `sidelog status` names the log.
            Choose a shorter window with `sidelog log alter LOG --idempotency-window TIME`, raise the limit, or
            spread the keys over several logs.

      - alert: SidelogBudgetFillsUp
        expr: sidelog_log_bytes / sidelog_log_budget_bytes > 0.9
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.log }} on {{ $labels.instance }} has used over 90 % of its budget"
          description: >-
            Writes to it are refused at 100 %, and nothing is deleted. Check its forwards, groups and
            consumers, or raise the budget with `sidelog log buffer {{ $labels.log }} --budget SIZE`.

      - alert: SidelogForwardBehind
        expr: sidelog_forward_oldest_age_seconds > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Forward {{ $labels.forward }} is more than 15 minutes behind"
          description: >-
            The upstream is unreachable, rejects the records or is too slow. Writes continue until the log's
            budget or the disk is full, and delivery is retried. `sidelog forward list` shows the last error.

      - alert: SidelogForwardStopped
        expr: sidelog_forward_state{state=~"held|unconfigured|starting"} == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Forward {{ $labels.forward }} sends nothing: it is {{ $labels.state }}"
          description: >-
            Records stay in {{ $labels.log }}, and writes continue until its budget or the disk is full.
            `sidelog forward list` says why, and what to do.

      # A series begins with its first refusal. A 503 is sent again, and has the alerts of disks and budgets.
      - alert: SidelogSpoolRefuses
        expr: >-
          increase(sidelog_spool_refused_requests_total{status!="503"}[15m]) > 0
          or (sidelog_spool_refused_requests_total{status!="503"} unless sidelog_spool_refused_requests_total offset 15m)
        labels: { severity: warning }
        annotations:
          summary: "The spool has refused requests with {{ $labels.status }}"
          description: >-
            These requests are not stored, and most senders drop them. Other writes continue. The server's log has the
            reason under "spool refused a request"; for 413, raise --max-batch.

      - alert: SidelogForwardDeadLetters
        expr: >-
          increase(sidelog_forward_dead_records_total[15m]) > 0
          or (sidelog_forward_dead_records_total > last_over_time(sidelog_forward_dead_records_total[1d] offset 15m)
          unless on (job, instance) sidelog_peer_alive)
        labels: { severity: warning }
        annotations:
          summary: "Forward {{ $labels.forward }} has written dead letters"
          description: >-
            The upstream rejected these records, or they were skipped. Delivery and writes continue.
            `sidelog forward dead {{ $labels.forward }}` lists them with the reason.

      - alert: SidelogForwardRepeats
        expr: increase(sidelog_forward_possibly_repeated_records_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Forward {{ $labels.forward }} may have sent records to Kafka twice"
          description: >-
            Kafka could not recognize a retry. Nothing is lost, and delivery and writes continue. Check whether the
            topic's consumers tolerate duplicates.

      - alert: SidelogForwardRefused
        expr: sidelog_forward_refusals_in_a_row >= 10
        labels: { severity: critical }
        annotations:
          summary: "The upstream of forward {{ $labels.forward }} refuses every record"
          description: >-
            The likely cause is a wrong signing key, client certificate or URL. Writes continue. Correct the
            setting, then run `sidelog forward retry-dead {{ $labels.forward }}`.

      - alert: SidelogForwardLostRecords
        expr: >-
          sidelog_forward_last_loss_age_seconds < 900 or increase(sidelog_forward_lost_records_total[15m]) > 0
          or (sidelog_forward_lost_records_total > last_over_time(sidelog_forward_lost_records_total[3d] offset 15m)
          unless on (job, instance) sidelog_peer_alive)
        labels: { severity: critical }
        annotations:
          summary: "Forward {{ $labels.forward }} has lost records before it could send them"
          description: >-
            Retention or a trim deleted them, or they were unreadable. Delivery and writes continue. The
            dead-letter log has their offsets. Give {{ $labels.log }} a budget instead of retention.

      - alert: SidelogMirrorStale
        expr: sidelog_mirror_stale_seconds > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Mirror {{ $labels.log }} has not been current for more than 15 minutes"
          description: >-
            The source is unreachable, the link is too slow, or the mirror is held. Readers get old data, and
            writes to other logs continue. `sidelog status` shows the last error.

      - alert: SidelogMirrorLostRecords
        expr: >-
          sidelog_mirror_last_loss_age_seconds < 900 or increase(sidelog_mirror_lost_records_total[15m]) > 0
          or (sidelog_mirror_lost_records_total > last_over_time(sidelog_mirror_lost_records_total[3d] offset 15m)
          unless on (job, instance) sidelog_peer_alive)
        labels: { severity: critical }
        annotations:
          summary: "Mirror {{ $labels.log }} has missed records"
          description: >-
            The source deleted them first, or they were unreadable. The mirror and other writes continue. Raise
            the source's retention, or give the mirror a position.

      - alert: SidelogMirrorCertificateEnds
        expr: sidelog_mirror_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate of mirror {{ $labels.mirror }} expires within two weeks"
          description: >-
            The source rejects an expired certificate, and readers on {{ $labels.instance }} get old data. Renew it
            with `sidelog certs renew NAME`, and copy it there; no restart is needed.

      - alert: SidelogCompactedLogLacksRecords
        expr: >-
          sidelog_forward_compacted_target and ignoring (target)
          (sidelog_forward_waiting_dead_letters > 0 or sidelog_forward_last_loss_age_seconds < 3600
          or increase(sidelog_forward_lost_records_total[1h]) > 0)
        labels: { severity: critical }
        annotations:
          summary: "The compacted log {{ $labels.target }} lacks records of {{ $labels.log }}, so its table may be wrong"
          description: >-
            Delivery and writes continue. Write the current value or a tombstone of each affected key to
            {{ $labels.log }} again, then run `sidelog forward discard-dead {{ $labels.forward }} --all`. Retrying a
            dead letter can overwrite a newer value.

      - alert: SidelogForwardCertificateEnds
        expr: sidelog_forward_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate of forward {{ $labels.forward }} expires within two weeks"
          description: >-
            The upstream rejects an expired certificate, and records wait on {{ $labels.instance }}. Renew it with
            `sidelog certs renew NAME`, and copy it there; no restart is needed.

      # Every replica reports it, and the one that has heard last counts. Fit the hour to your senders.
      - alert: SidelogSenderSilent
        expr: min by (job, log, origin, identity) (sidelog_sender_silent_seconds) > 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.identity }} has sent nothing to {{ $labels.log }} for an hour"
          description: >-
            Writes continue. The sender is down, disconnected or rejected, or has nothing to send; its own
            `sidelog forward list` says which. If it is gone permanently, run
            `sidelog sender forget {{ $labels.log }} {{ $labels.origin }}`.

      - alert: SidelogScheduledLate
        expr: sidelog_scheduled_late_seconds > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Scheduled records of {{ $labels.log }} are overdue"
          description: >-
            The log is full, closed or without a leader. The records stay pending, and none is lost. `sidelog
            schedule list {{ $labels.log }}` shows the cause.

      - alert: SidelogCronLate
        expr: sidelog_cron_late_seconds > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Cron {{ $labels.cron }} of {{ $labels.log }} is overdue"
          description: >-
            The log is full or closed, or this node lacks the cron's time zone. When that is fixed, one
            record replaces all missed runs. `sidelog cron list {{ $labels.log }}` shows the cause.

      # Every replica reports compaction, so these rules group by log.
      - alert: SidelogErasureOverdue
        expr: max by (job, log, replica) (sidelog_compaction_erasure_overdue) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.replica }} may still have erased values of {{ $labels.log }} after the deadline"
          description: >-
            Writes continue. Start or repair that node, and check that compaction has not stopped. If you remove the
            node instead, wipe its disk. "sidelog status" on the node names any other copy that it has.

      - alert: SidelogCompactionStopped
        expr: max by (job, log) (sidelog_compaction_stopped) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Compaction of {{ $labels.log }} has stopped"
          description: >-
            Writes continue, but the log grows and erases nothing. `sidelog status` on its leader shows the cause.

      - alert: SidelogCompactionWithoutRetention
        expr: max by (job, log) (sidelog_compaction_retention_missing) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The compacted log {{ $labels.log }} has no retention time"
          description: >-
            Writes continue, but the log grows and erases nothing. Run `sidelog log alter {{ $labels.log }}
            --retain-time TIME`.

      - alert: SidelogCompactionIgnoresSizeLimit
        expr: max by (job, log) (sidelog_compaction_size_limit_ignored) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The size limit of the compacted log {{ $labels.log }} has no effect"
          description: >-
            Writes continue beyond the limit. Run `sidelog log alter {{ $labels.log }} --retain-bytes 0`, and use
            --budget instead.

      - alert: SidelogCompactionKeylessRecords
        expr: max by (job, log) (delta(sidelog_compaction_keyless_records[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "The compacted log {{ $labels.log }} receives records without a key"
          description: >-
            They change no key, and are deleted after the retention time. Writes continue. Find the producer that
            omits the key, and send the records again.

      - alert: SidelogCompactionDeletedKeylessRecords
        expr: >-
          max by (job, log) (increase(sidelog_compaction_keyless_expired_records_total[15m]) > 0
          or (sidelog_compaction_keyless_expired_records_total
          > last_over_time(sidelog_compaction_keyless_expired_records_total[1d] offset 15m)
          unless on (job, instance) sidelog_peer_alive))
        labels: { severity: warning }
        annotations:
          summary: "Records without a key have expired in the compacted log {{ $labels.log }}"
          description: >-
            Compaction keeps only records with a key, so these are deleted. Writes continue. Find the producer that
            omits the key.

      - alert: SidelogGroupBehind
        expr: sidelog_group_oldest_age_seconds > 900
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} of {{ $labels.log }} has records waiting for over 15 minutes"
          description: >-
            The group has too few workers, or one job keeps failing. Writes continue. `sidelog group
            show {{ $labels.log }} {{ $labels.group }}` lists the oldest records and their errors.

      - alert: SidelogGroupNoWorker
        expr: sidelog_group_unattended_seconds > 300
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} of {{ $labels.log }} has had jobs but no worker for 5 minutes"
          description: >-
            Writes continue, and the backlog grows. Start a worker, or run `sidelog group pause
            {{ $labels.log }} {{ $labels.group }}` if the jobs are meant to wait.

      - alert: SidelogGroupBlocked
        expr: sidelog_group_blocked == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} of {{ $labels.log }} is blocked and cannot read new jobs"
          description: >-
            Writes continue, and the backlog grows. `sidelog group show {{ $labels.log }} {{ $labels.group
            }}` says what blocks it.

      - alert: SidelogGroupDeadLetters
        expr: >-
          increase(sidelog_group_dead_records_total[15m]) > 0
          or (sidelog_group_dead_records_total > last_over_time(sidelog_group_dead_records_total[1d] offset 15m)
          unless on (job, instance) sidelog_peer_alive)
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.group }} of {{ $labels.log }} has new dead jobs"
          description: >-
            The jobs are in the group's dead-letter log, with their last errors. Other work and writes continue. The
            dashboard shows and retries each at /#/{{ $labels.log }}?group={{ $labels.group }}&state=dead, and
            `sidelog group retry-dead {{ $labels.log }} {{ $labels.group }}` retries all.

      - alert: SidelogGroupLostRecords
        expr: >-
          sidelog_group_last_loss_age_seconds < 900 or increase(sidelog_group_lost_records_total[15m]) > 0
          or (sidelog_group_lost_records_total > last_over_time(sidelog_group_lost_records_total[3d] offset 15m)
          unless on (job, instance) sidelog_peer_alive)
        labels: { severity: critical }
        annotations:
          summary: "Group {{ $labels.group }} of {{ $labels.log }} has lost records before they were done"
          description: >-
            Retention or a trim deleted them, or they were unreadable. Other work and writes continue. Raise
            the log's retention, or add workers.

      - alert: SidelogPushStopped
        expr: sidelog_push_state{state!="active"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Push {{ $labels.log }}/{{ $labels.group }} sends no jobs: it is {{ $labels.state }}"
          description: >-
            {{ $labels.instance }} cannot connect to the endpoint, cannot use the group, or is backing off from
            an endpoint that is down or overloaded. Writes continue, and jobs wait.
            `sidelog status` shows the error.

      - alert: SidelogBucketBehind
        expr: sidelog_bucket_lag_seconds > 60
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has not reached its bucket for a minute"
          description: >-
            With --bucket-ack bucket writes are refused. With --bucket-ack disk they continue, but are lost if
            this disk fails. `sidelog status` shows the last error, and `sidelog bucket check` tests the store.

      - alert: SidelogBucketFenced
        expr: count_over_time((sidelog_bucket_fenced == 1)[30m:1m]) > 10
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has been a standby for more than ten minutes"
          description: >-
            Writes continue on the node that owns the bucket, but this node rejects its clients. Finish the
            rollout and run one instance, give each instance its own prefix, or use --bucket-pool.

      - alert: SidelogBucketStandbyBlocked
        expr: sidelog_bucket_standby_blocked == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot replace the unresponsive owner of its bucket"
          description: >-
            Writes may be refused everywhere. If the owner no longer runs, delete standby.json in this node's
            data directory to force a takeover.

      - alert: SidelogBucketDeletionFailing
        expr: sidelog_bucket_undeleted_objects > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot delete old objects from its bucket"
          description: >-
            Writes continue, and the bucket grows. The log line "old objects not deleted" has the reason.
            Check the permission to delete, and the bucket's retention policy.
      - alert: SidelogBucketObjectsMissing
        expr: >-
          sidelog_bucket_missing_objects > 0
          or (sidelog_bucket_repairs_total > 0 unless sidelog_bucket_repairs_total == sidelog_bucket_repairs_total offset 30m)
        labels: { severity: critical }
        annotations:
          summary: "Something has deleted or archived objects in the bucket of {{ $labels.instance }}"
          description: >-
            Writes continue, and the node uploads its logs again. Keep its disk until it logs "bucket repaired".
            Exclude the prefix from lifecycle rules.

      - alert: SidelogBucketUntidy
        expr: sidelog_bucket_packs_since_base > 10000
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has stopped compacting its bucket"
          description: >-
            Writes continue, but the bucket grows and the next startup takes longer. Look for "base not written"
            in the node's log.

      - alert: SidelogPoolParked
        expr: max by (job) (sidelog_pool_instances{state="parked"}) > 0
        labels: { severity: warning }
        annotations:
          summary: "A pool of {{ $labels.job }} has records that no instance will deliver"
          description: >-
            Writes continue, and the records stay in the bucket. `sidelog bucket drain` names each parked instance
            and the reason; with --retry-dead it sends dead letters again.

      - alert: SidelogPoolBehind
        expr: >-
          max by (job) (sidelog_pool_instances{state="waiting"}) > 0
          or max by (job) (sidelog_pool_adopted_unsent_records) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "A pool of {{ $labels.job }} has had backlogs of former instances for half an hour"
          description: >-
            Writes continue, and the records stay in the bucket. Look for lines with "adopted" in the instances'
            logs: the usual cause is a failing endpoint.
