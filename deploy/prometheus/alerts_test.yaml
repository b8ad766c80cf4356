# Tests for `promtool test rules`. In most of them, n1 meets an alert's condition and n2 just misses it.
# Each expectation lists every alert that fires at that time, so an unexpected alert fails the test.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: Nothing is scraped
    interval: 1m
    input_series:
      - { series: 'up{job="etcd", instance="n1"}', values: 1x9 }
    promql_expr_test:
      - eval_time: 4m
        expr: &firing 'count by (alertname, severity, instance) (ALERTS{alertstate="firing"})'
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenureNotScraped", severity="critical"}', value: 1 }

  - name: Members are unreachable
    interval: 1m
    input_series:
      - { series: 'up{job="tenure", instance="n1"}', values: 0x60 }
      - { series: 'up{job="tenure", instance="n2"}', values: 1x20 0x40 }
      - { series: 'up{job="tenure", instance="n3"}', values: 1x60 }
      # n2 is the leader at first. After 20 minutes there is no leader.
      - { series: 'tenure_raft_member_reachable{instance="n2", member="n1"}', values: 1 0x18 stale }
      - { series: 'tenure_raft_member_reachable{instance="n2", member="n3"}', values: 1x19 stale }
      - { series: 'tenure_raft_has_leader{instance="n3"}', values: 1x20 0x40 }
    promql_expr_test:
      - { eval_time: 4m, expr: *firing }
      - eval_time: 19m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenureMembersDown", severity="critical"}', value: 1 }
          - { labels: '{alertname="TenureMemberNotScraped", severity="warning", instance="n1"}', value: 1 }
      - eval_time: 23m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenureInsufficientMembers", severity="critical"}', value: 1 }
          - { labels: '{alertname="TenureMemberNotScraped", severity="warning", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureNoLeader", severity="critical", instance="n3"}', value: 1 }

  - name: Failed scrapes do not prove a lost quorum
    interval: 1m
    input_series:
      - { series: 'up{job="tenure", instance="n1"}', values: 0x30 }
      - { series: 'up{job="tenure", instance="n2"}', values: 0x30 }
      - { series: 'up{job="tenure", instance="n3"}', values: 1x20 0x9 }
      - { series: 'tenure_raft_has_leader{job="tenure", instance="n3"}', values: 1x10 0x9 stale }
    promql_expr_test:
      - eval_time: 9m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenureMemberNotScraped", severity="warning", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureMemberNotScraped", severity="warning", instance="n2"}', value: 1 }
    alert_rule_test:
      - eval_time: 15m
        alertname: TenureInsufficientMembers
        exp_alerts:
          - exp_labels: { job: tenure, severity: critical }
            exp_annotations:
              summary: At least half of the members of tenure are unreachable
              description: >-
                The reachable members have no leader, so they cannot accept writes.
                Run `tenure doctor`, and start any stopped members with their existing data directories.
      - eval_time: 25m
        alertname: TenureInsufficientMembers
        exp_alerts:
          - exp_labels: { job: tenure, severity: critical }
            exp_annotations:
              summary: At least half of the members of tenure are unreachable
              description: >-
                No member can be scraped. Either the cluster is down, or Prometheus cannot reach it.
                Run `tenure doctor`, and start any stopped members with their existing data directories.

  - name: A rolling restart that always hits the leader sets off nothing, but later elections do
    interval: 1m
    input_series:
      - { series: 'up{job="tenure", instance="n1"}', values: 1x30 0 1x60 }
      - { series: 'process_cpu_seconds_total{job="tenure", instance="n1"}', values: 900x30 stale 1x60 }
      - { series: 'tenure_raft_leader_changes_total{job="tenure", instance="n1"}', values: 7x30 stale 1 2 2 3x30 4+1x9 }
      - { series: 'up{job="tenure", instance="n2"}', values: 1x32 0 1x60 }
      - { series: 'process_cpu_seconds_total{job="tenure", instance="n2"}', values: 900x32 stale 1x60 }
      - { series: 'tenure_raft_leader_changes_total{job="tenure", instance="n2"}', values: 7x30 8 8 stale 1 2x40 }
      - { series: 'up{job="tenure", instance="n3"}', values: 1x34 0 1x60 }
      - { series: 'process_cpu_seconds_total{job="tenure", instance="n3"}', values: 900x34 stale 1x60 }
      - { series: 'tenure_raft_leader_changes_total{job="tenure", instance="n3"}', values: 7x30 8 8 9 10 stale 1x40 }
    promql_expr_test:
      - { eval_time: 60m, expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])' }
      - eval_time: 72m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenureLeaderChanges", severity="warning"}', value: 1 }

  - name: Certificate alerts outlast the scrapes, and end with the renewal
    interval: 1m
    input_series:
      - { series: 'up{job="tenure", instance="n1"}', values: 1x20 0x99 1x9 }
      - { series: 'tenure_alarm{job="tenure", instance="n1", alarm="certificate"}', values: 1x20 stale _x99 0x9 }
      - { series: 'tenure_tls_certificate_expiry_timestamp_seconds{job="tenure", instance="n1"}', values: 1200x20 stale _x99 9000000x9 }
      - { series: 'up{job="tenure", instance="n2"}', values: 1x130 }
      - { series: 'up{job="tenure", instance="n3"}', values: 1x130 }
      - { series: 'tenure_tls_peer_certificate_expiry_timestamp_seconds{job="tenure", instance="n3"}', values: 1200x120 9000000x9 }
      # n4 is a former member that Prometheus no longer scrapes.
      - { series: 'tenure_tls_certificate_expiry_timestamp_seconds{job="tenure", instance="n4"}', values: 1200x5 stale }
    promql_expr_test:
      - eval_time: 110m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenureMemberNotScraped", severity="warning", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureCertificateExpiring", severity="warning", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureCertificateExpiring", severity="critical", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureCertificateExpiring", severity="critical", instance="n3"}', value: 1 }
      - { eval_time: 125m, expr: *firing }

  - name: One member's trouble is not the cluster's
    interval: 1m
    input_series:
      - { series: 'up{job="tenure", instance="n1"}', values: 1x9 }
      - { series: 'tenure_alarm{job="tenure", instance="n1", alarm="disk-low"}', values: 1x9 }
      - { series: 'tenure_alarm{job="tenure", instance="n1", alarm="storage-full"}', values: 0x9 }
      - { series: 'tenure_alarm{job="tenure", instance="n2", alarm="wrong-cluster"}', values: 1x9 }
    promql_expr_test:
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenureMemberDiskFull", severity="critical", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureWrongCluster", severity="critical", instance="n2"}', value: 1 }

  - name: Leaders change
    interval: 1m
    input_series:
      - &up { series: 'up{job="tenure", instance="n1"}', values: 1x60 }
      - { series: 'tenure_raft_leader_changes_total{job="a", instance="n1"}', values: 1x20 2 3 4 5 5x40 }
      - { series: 'tenure_raft_leader_changes_total{job="b", instance="n2"}', values: 1x20 2 3 4 4x40 }
    promql_expr_test:
      - { eval_time: 20m, expr: *firing }
      - eval_time: 30m
        expr: 'ALERTS{alertstate="firing"}'
        exp_samples:
          - labels: 'ALERTS{alertname="TenureLeaderChanges", alertstate="firing", severity="warning", job="a"}'
            value: 1
      - { eval_time: 50m, expr: *firing }

  - name: Requests are slow
    interval: 1m
    input_series:
      - *up
      - { series: 'tenure_http_request_duration_seconds_bucket{instance="n1", operation="kvPut", le="0.1"}', values: 0x60 }
      - { series: 'tenure_http_request_duration_seconds_bucket{instance="n1", operation="kvPut", le="0.5"}', values: 0+9x60 }
      - { series: 'tenure_http_request_duration_seconds_bucket{instance="n1", operation="kvPut", le="+Inf"}', values: 0+9x60 }
      - { series: 'tenure_http_request_duration_seconds_bucket{instance="n2", operation="kvPut", le="0.1"}', values: 0+9x60 }
      - { series: 'tenure_http_request_duration_seconds_bucket{instance="n2", operation="kvPut", le="+Inf"}', values: 0+9x60 }
      # These may be slow: an import's duration depends on its file, and a lock request waits until the lock is free.
      - { series: 'tenure_http_request_duration_seconds_bucket{operation="kvImport", le="0.5"}', values: 0x60 }
      - { series: 'tenure_http_request_duration_seconds_bucket{operation="kvImport", le="+Inf"}', values: 0+9x60 }
      - { series: 'grpc_server_handling_seconds_bucket{grpc_service="v3lockpb.Lock", le="0.5"}', values: 0x60 }
      - { series: 'grpc_server_handling_seconds_bucket{grpc_service="v3lockpb.Lock", le="+Inf"}', values: 0+9x60 }
      - series: 'grpc_server_handling_seconds_bucket{instance="n1", grpc_type="unary", grpc_service="etcdserverpb.KV", le="0.5"}'
        values: 0x60
      - series: 'grpc_server_handling_seconds_bucket{instance="n1", grpc_type="unary", grpc_service="etcdserverpb.KV", le="+Inf"}'
        values: 0+9x60
    promql_expr_test:
      - { eval_time: 9m, expr: *firing }
      - eval_time: 15m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenureRequestsSlow", severity="warning", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureGrpcSlow", severity="warning", instance="n1"}', value: 1 }

  - name: Heartbeats are slow, and writes fail
    interval: 1m
    input_series:
      - *up
      - { series: 'tenure_peer_round_trip_seconds_bucket{instance="n1", peer="n3", le="0.1"}', values: 0x60 }
      - { series: 'tenure_peer_round_trip_seconds_bucket{instance="n1", peer="n3", le="0.5"}', values: 0+9x60 }
      - { series: 'tenure_peer_round_trip_seconds_bucket{instance="n1", peer="n3", le="+Inf"}', values: 0+9x60 }
      - { series: 'tenure_peer_round_trip_seconds_bucket{instance="n2", peer="n3", le="0.1"}', values: 0+9x60 }
      - { series: 'tenure_peer_round_trip_seconds_bucket{instance="n2", peer="n3", le="+Inf"}', values: 0+9x60 }
      - { series: 'tenure_raft_proposals_failed_total{instance="n1"}', values: 0+2x60 }
      - { series: 'tenure_raft_proposals_committed_total{instance="n1"}', values: 0+100x60 }
      # A single burst of failures, from the proposals that were in flight when a leader failed.
      - { series: 'tenure_raft_proposals_failed_total{instance="n2"}', values: 0x20 64x40 }
      - { series: 'tenure_raft_proposals_committed_total{instance="n2"}', values: 0+100x60 }
    promql_expr_test:
      - { eval_time: 9m, expr: *firing }
      - eval_time: 24m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenurePeerSlow", severity="warning", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureProposalsFailed", severity="warning", instance="n1"}', value: 1 }

  - name: The disk is slow
    interval: 1m
    input_series:
      - *up
      - { series: 'tenure_wal_fsync_duration_seconds_bucket{instance="n0", le="1.0"}', values: 0x60 }
      - { series: 'tenure_wal_fsync_duration_seconds_bucket{instance="n0", le="5.0"}', values: 0+9x60 }
      - { series: 'tenure_wal_fsync_duration_seconds_bucket{instance="n0", le="+Inf"}', values: 0+9x60 }
      - { series: 'tenure_wal_fsync_duration_seconds_bucket{instance="n1", le="0.5"}', values: 0x60 }
      - { series: 'tenure_wal_fsync_duration_seconds_bucket{instance="n1", le="1.0"}', values: 0+9x60 }
      - { series: 'tenure_wal_fsync_duration_seconds_bucket{instance="n1", le="+Inf"}', values: 0+9x60 }
      - { series: 'tenure_wal_fsync_duration_seconds_bucket{instance="n2", le="0.5"}', values: 0+9x60 }
      - { series: 'tenure_wal_fsync_duration_seconds_bucket{instance="n2", le="+Inf"}', values: 0+9x60 }
      - { series: 'tenure_engine_commit_duration_seconds_bucket{instance="n1", le="0.25"}', values: 0x60 }
      - { series: 'tenure_engine_commit_duration_seconds_bucket{instance="n1", le="0.5"}', values: 0+9x60 }
      - { series: 'tenure_engine_commit_duration_seconds_bucket{instance="n1", le="+Inf"}', values: 0+9x60 }
      - { series: 'tenure_engine_commit_duration_seconds_bucket{instance="n2", le="0.25"}', values: 0+9x60 }
      - { series: 'tenure_engine_commit_duration_seconds_bucket{instance="n2", le="+Inf"}', values: 0+9x60 }
      - { series: 'tenure_wal_stalls_total{instance="n1"}', values: 0x14 1x46 }
      - { series: 'tenure_wal_stalls_total{instance="n2"}', values: 1x60 }
      # The disk of n3 is in the middle of a stall.
      - { series: 'tenure_wal_stall_seconds{instance="n3"}', values: 0x14 45 0x45 }
    promql_expr_test:
      - { eval_time: 9m, expr: *firing }
      - eval_time: 15m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenureFsyncSlow", severity="critical", instance="n0"}', value: 1 }
          - { labels: '{alertname="TenureFsyncSlow", severity="warning", instance="n0"}', value: 1 }
          - { labels: '{alertname="TenureFsyncSlow", severity="warning", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureCommitSlow", severity="warning", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureDiskStalled", severity="warning", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureDiskStalled", severity="critical", instance="n3"}', value: 1 }

  - name: Storage runs out
    interval: 1m
    input_series:
      - *up
      - { series: 'tenure_store_logical_bytes{instance="n1"}', values: 96x60 }
      - { series: 'tenure_store_quota_bytes{instance="n1"}', values: 100x60 }
      - { series: 'tenure_store_logical_bytes{instance="n2"}', values: 94x60 }
      - { series: 'tenure_store_quota_bytes{instance="n2"}', values: 100x60 }
      # n3 reaches its quota in less than four hours, and n4 in five.
      - { series: 'tenure_store_logical_bytes{instance="n3"}', values: 10+1x60 }
      - { series: 'tenure_store_quota_bytes{instance="n3"}', values: 240x60 }
      - { series: 'tenure_store_logical_bytes{instance="n4"}', values: 10+1x60 }
      - { series: 'tenure_store_quota_bytes{instance="n4"}', values: 310x60 }
      - { series: 'tenure_disk_free_bytes{instance="n1"}', values: 199x60 }
      - { series: 'tenure_disk_reserve_bytes{instance="n1"}', values: 100x60 }
      - { series: 'tenure_disk_free_bytes{instance="n2"}', values: 201x60 }
      - { series: 'tenure_disk_reserve_bytes{instance="n2"}', values: 100x60 }
      - { series: 'tenure_alarm{instance="n1", alarm="storage-full"}', values: 0x20 1x40 }
      - { series: 'tenure_alarm{instance="n2", alarm="storage-full"}', values: 0x60 }
      - { series: 'tenure_alarm{instance="n1", alarm="snapshot-failed"}', values: 1x60 }
      - { series: 'tenure_alarm{instance="n3", alarm="values-damaged"}', values: 0x10 1x50 }
      - { series: 'tenure_alarm{instance="n3", alarm="log-damaged"}', values: 0x10 1x50 }
      - { series: 'tenure_alarm{instance="n3", alarm="apply-stalled"}', values: 0x10 1x50 }
      - { series: 'tenure_start_blocked{instance="n2"}', values: 0x10 1x50 }
      - { series: 'tenure_alarm{instance="n2", alarm="autopilot-blocked"}', values: 1x60 }
      # The alarm on n2 clears, because its next snapshot succeeds.
      - { series: 'tenure_alarm{instance="n2", alarm="snapshot-failed"}', values: 0x13 1x8 0x40 }
    promql_expr_test:
      - { eval_time: 4m, expr: *firing }
      - eval_time: 21m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenureQuotaLow", severity="critical", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureStoreGrowing", severity="warning", instance="n3"}', value: 1 }
          - { labels: '{alertname="TenureDiskLow", severity="warning", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureStorageFull", severity="critical"}', value: 1 }
          - { labels: '{alertname="TenureSnapshotFailed", severity="warning", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureValuesDamaged", severity="critical", instance="n3"}', value: 1 }
          - { labels: '{alertname="TenureLogDamaged", severity="critical", instance="n3"}', value: 1 }
          - { labels: '{alertname="TenureApplyStalled", severity="critical", instance="n3"}', value: 1 }
          - { labels: '{alertname="TenureStartBlocked", severity="critical", instance="n2"}', value: 1 }
          - { labels: '{alertname="TenureAutopilotBlocked", severity="warning", instance="n2"}', value: 1 }

  - name: Memory runs out
    interval: 1m
    input_series:
      - *up
      - { series: 'tenure_memory_used_bytes{instance="n1"}', values: 80x60 }
      - { series: 'tenure_memory_limit_bytes{instance="n1"}', values: 100x60 }
      - { series: 'tenure_memory_used_bytes{instance="n2"}', values: 79x60 }
      - { series: 'tenure_memory_limit_bytes{instance="n2"}', values: 100x60 }
      - { series: 'tenure_memory_used_bytes{instance="n4"}', values: 92x60 }
      - { series: 'tenure_memory_limit_bytes{instance="n4"}', values: 100x60 }
      # n3 has no limit.
      - { series: 'tenure_memory_used_bytes{instance="n3"}', values: 0x60 }
      - { series: 'tenure_memory_limit_bytes{instance="n3"}', values: 0x60 }
      - { series: 'tenure_alarm{instance="n1", alarm="memory-full"}', values: 0x10 1x50 }
    promql_expr_test:
      - { eval_time: 1m, expr: *firing }
      - eval_time: 20m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenureMemoryLow", severity="warning", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureMemoryLow", severity="warning", instance="n4"}', value: 1 }
          - { labels: '{alertname="TenureMemoryLow", severity="critical", instance="n4"}', value: 1 }
          - { labels: '{alertname="TenureMemoryFull", severity="critical"}', value: 1 }

  - name: Namespaces fill up
    interval: 1m
    input_series:
      - *up
      - { series: 'tenure_namespace_limit_reached{instance="n1", tenure_namespace="a", limit="keys"}', values: 0x60 }
      - { series: 'tenure_namespace_limit_reached{instance="n1", tenure_namespace="b", limit="bytes"}', values: 0x60 }
      - { series: 'tenure_namespace_limit_reached{instance="n2", tenure_namespace="b", limit="bytes"}', values: 0x10 1x50 }
    promql_expr_test:
      - { eval_time: 5m, expr: *firing }
      - eval_time: 20m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenureNamespaceNearLimit", severity="warning"}', value: 1 }
          - { labels: '{alertname="TenureNamespaceFull", severity="critical"}', value: 1 }

  - name: Watches and leases lag
    interval: 1m
    input_series:
      - *up
      - { series: 'tenure_watch_lag_revisions{instance="n1"}', values: 0x5 5000+100x54 }
      # The watches on n2 fall behind, but keep catching up.
      - { series: 'tenure_watch_lag_revisions{instance="n2"}', values: 0 9000x5 9 9000x5 9 9000x5 9 9000x5 9 }
      - { series: 'tenure_lease_expiry_lateness_seconds_bucket{instance="n1", le="1.0"}', values: 0x60 }
      - { series: 'tenure_lease_expiry_lateness_seconds_bucket{instance="n1", le="5.0"}', values: 0+9x60 }
      - { series: 'tenure_lease_expiry_lateness_seconds_bucket{instance="n1", le="+Inf"}', values: 0+9x60 }
      - { series: 'tenure_lease_expiry_lateness_seconds_bucket{instance="n2", le="1.0"}', values: 0+9x60 }
      - { series: 'tenure_lease_expiry_lateness_seconds_bucket{instance="n2", le="+Inf"}', values: 0+9x60 }
      - { series: 'tenure_alarm{job="tenure", instance="n1", alarm="renewals-delayed"}', values: 0 1 0x5 1x50 }
    promql_expr_test:
      - { eval_time: 5m, expr: *firing }
      - eval_time: 20m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenureRenewalsDelayed", severity="warning", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureWatchersBehind", severity="warning", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureLeasesLate", severity="warning", instance="n1"}', value: 1 }

  - name: Something is broken
    interval: 1m
    input_series:
      - *up
      - { series: 'tenure_state_corrupt{instance="n1"}', values: 0x5 1x54 }
      - { series: 'tenure_state_corrupt{instance="n2"}', values: 0x60 }
      - { series: 'tenure_alarm{instance="n1", alarm="namespace-stopped"}', values: 0x5 1x54 }
      - { series: 'tenure_alarm{instance="n2", alarm="namespace-stopped"}', values: 0x60 }
      - { series: 'tenure_alarm{instance="n2", alarm="split-restore"}', values: 0x5 1x54 }
      - { series: 'tenure_alarm{instance="n2", alarm="second-cluster"}', values: 0x5 1x54 }
      - { series: 'tenure_audit_lost_total{instance="n1"}', values: 0x5 9x54 }
      - { series: 'tenure_audit_lost_total{instance="n2"}', values: 9x60 }
    promql_expr_test:
      - { eval_time: 5m, expr: *firing }
      - eval_time: 8m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenureCorrupt", severity="critical", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureNamespaceStopped", severity="critical", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureSecondCluster", severity="critical", instance="n2"}', value: 1 }
          - { labels: '{alertname="TenureSplitRestore", severity="critical", instance="n2"}', value: 1 }
          - { labels: '{alertname="TenureAuditLost", severity="warning", instance="n1"}', value: 1 }

  # promtool's clock starts at Unix time 0, so the timestamps below are seconds since the start of the test.
  - name: Backups and certificates grow old
    interval: 1m
    input_series:
      - { series: 'up{job="tenure", instance="n1"}', values: 1x3000 }
      # In cluster a, n1 led before n2, which writes its last image after ten minutes. Cluster b has no backups.
      - { series: 'tenure_backup_image_time_seconds{job="a", instance="n1"}', values: 1x3000 }
      - { series: 'tenure_backup_image_time_seconds{job="a", instance="n2"}', values: 600x3000 }
      - { series: 'tenure_backup_image_time_seconds{job="b", instance="n1"}', values: 0x3000 }
      - { series: 'tenure_alarm{instance="n1", alarm="backup-behind"}', values: 0x3000 }
      - { series: 'tenure_alarm{instance="n2", alarm="backup-behind"}', values: 0x9 1x20 0x3000 }
      - { series: 'tenure_alarm{job="tenure", instance="n1", alarm="certificate"}', values: 1x3000 }
      # The certificate of n1 expires after two days and ten minutes. n2 has no certificate, so it reports 0.
      - { series: 'tenure_tls_certificate_expiry_timestamp_seconds{job="tenure", instance="n1"}', values: 173400x3000 }
      - { series: 'tenure_tls_certificate_expiry_timestamp_seconds{instance="n2"}', values: 0x3000 }
    promql_expr_test:
      - { eval_time: 9m, expr: *firing }
      - eval_time: 20m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenureBackupBehind", severity="critical"}', value: 1 }
          - { labels: '{alertname="TenureCertificateExpiring", severity="warning", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureCertificateExpiring", severity="critical", instance="n1"}', value: 1 }
      - eval_time: 48h21m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenureBackupTooOld", severity="warning"}', value: 1 }
          - { labels: '{alertname="TenureCertificateExpiring", severity="warning", instance="n1"}', value: 1 }
          - { labels: '{alertname="TenureCertificateExpiring", severity="critical", instance="n1"}', value: 1 }

  - name: A group loses one replica, then its leader
    interval: 1m
    input_series:
      - { series: 'up{job="tenure", instance="n1"}', values: 1x90 }
      - { series: 'tenure_group_members{instance="n1", group="1"}', values: 3x90 }
      - { series: 'tenure_group_changing{instance="n1", group="1"}', values: 1x90 }
      - { series: 'tenure_group_has_leader{instance="n4", group="1"}', values: 1x20 stale }
      - { series: 'tenure_group_has_leader{instance="n5", group="1"}', values: 1x20 stale }
      - { series: 'tenure_group_has_leader{instance="n6", group="1"}', values: 1x9 stale }
    promql_expr_test:
      - { eval_time: 13m, expr: *firing }
      - eval_time: 19m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenureGroupReplicaMissing", severity="critical"}', value: 1 }
      - eval_time: 70m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenureGroupNoLeader", severity="critical"}', value: 1 }
          - { labels: '{alertname="TenureGroupStuck", severity="warning"}', value: 1 }

  - name: One group's backup is old
    interval: 1m
    input_series:
      - { series: 'up{job="tenure", instance="n1"}', values: 1x2900 }
      - { series: 'tenure_group_backup_image_time_seconds{instance="n1", group="1"}', values: 1x2900 }
      - { series: 'tenure_group_backup_image_time_seconds{instance="n1", group="2"}', values: 86400x2900 }
    promql_expr_test:
      - { eval_time: 47h, expr: *firing }
      - eval_time: 2895m
        expr: *firing
        exp_samples:
          - { labels: '{alertname="TenureGroupBackupTooOld", severity="warning"}', value: 1 }
