# Alerts for Prometheus: name this file under `rule_files`, or take it as the `spec` of a PrometheusRule.
# critical: records are refused or unreadable now. warning: they may be soon.
groups:
  - name: sidelog
    rules:
      - alert: SidelogDown
        expr: up == 0 and on (job, instance) last_over_time(sidelog_info[1d])
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: Read its log, and start it again with its data directory.

      - alert: SidelogNodeUnheard
        expr: sidelog_peer_alive == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not hear {{ $labels.peer }}"
          description: One more failure may stop logs. `sidelog cluster status` says which.

      - alert: SidelogNoMajority
        expr: 2 * (1 + sum without (peer) (sidelog_peer_alive)) <= 1 + count without (peer) (sidelog_peer_alive)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} hears no majority of its cluster"
          description: Bring the other nodes, or the network to them, back. `sidelog cluster status` says which logs wait.

      - alert: SidelogLogUnwritable
        expr: sidelog_cluster_logs_unwritable > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} logs take no records, as {{ $labels.instance }} sees it"
          description: Ask `sidelog cluster status` which, and what to do.

      - alert: SidelogClusterUnwell
        expr: sidelog_cluster_well == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The cluster of {{ $labels.instance }} has a problem"
          description: Restart no other node now. `sidelog cluster status` says what is wrong, and what helps.

      - alert: SidelogNotReady
        expr: sidelog_ready == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: Ask `sidelog status` why. A new server is not ready while replicas are being filled.

      - alert: SidelogNoLeader
        expr: rate(sidelog_errors_total{code="NO_LEADER"}[2m]) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} keeps refusing requests because a log has no leader"
          description: Ask `sidelog cluster status` which log it is, and why.

      - alert: SidelogLogStopped
        expr: sidelog_logs_stopped > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A log on {{ $labels.instance }} takes no records until you act"
          description: Ask `sidelog status` which log it is, and what to do.

      - alert: SidelogStorageFull
        expr: sidelog_storage_full == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} refuses records for lack of room"
          description: Free space or trim logs. It goes on by itself.

      - alert: SidelogDiskFillsUp
        expr: predict_linear(sidelog_disk_free_bytes[1h], 4 * 3600) < sidelog_disk_reserve_bytes
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within four hours"
          description: Make it larger, or lower the retention of its logs.

      - alert: SidelogDamage
        expr: sidelog_damage_found_total > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has found damaged bytes since its start"
          description: Check its disk. A cluster repairs the copy; for a single node see docs/operating/damage.md.

      - alert: SidelogErrors
        expr: |
          increase(sidelog_errors_total{code=~"DATA_LOSS|INTERNAL"}[15m]) > 0
          # A code has no series before its first error.
          or (sidelog_errors_total{code=~"DATA_LOSS|INTERNAL"} unless sidelog_errors_total offset 15m)
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has answered {{ $labels.code }}"
          description: Read its log.

      - alert: SidelogReaderFallsBehind
        expr: min_over_time(sidelog_position_lag_records[10m]) > max_over_time(sidelog_position_lag_records[10m] offset 15m) > 1000
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.position }} falls further and further behind in {{ $labels.log }}"
          description: Look at this reader before retention deletes what it has not read.

      - alert: SidelogSlowDisk
        expr: histogram_quantile(0.99, rate(sidelog_fsync_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Syncs on {{ $labels.instance }} take more than 250 ms"
          description: Acks wait for them. Look at what else uses the disk.

      - alert: SidelogStalls
        expr: histogram_quantile(0.99, rate(sidelog_event_loop_delay_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} often stands still for more than 100 ms"
          description: Longer stalls cause elections. Give it more processor time.

      - alert: SidelogRestarts
        expr: resets(sidelog_uptime_seconds[30m]) > 2
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} restarts again and again"
          description: Read its log, and check its limit of memory.

      - alert: SidelogConnectionsRefused
        expr: increase(sidelog_connections_refused_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has too many connections"
          description: Find the client that leaks them, or raise --max-connections and the limit of open files.

      - alert: SidelogCertificateEnds
        expr: sidelog_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} ends within a week"
          description: Renew it, by `sidelog certs renew` or `helm upgrade`. It needs no restart.

      - alert: SidelogClockSuspect
        expr: sidelog_clock_suspect == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} keeps jumping"
          description: Check the time service of its host.
