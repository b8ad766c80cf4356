# Alert rules for Tenure. A critical alert should page someone, and a warning needs attention the same day.
# docs/metrics.md describes each alert.
#
# The rules read `up` from jobs whose name contains "tenure". They assume that the target labels of the members of one
# cluster differ only in `instance` and `pod`.
groups:
  - name: tenure
    rules:
      - alert: TenureNotScraped
        expr: absent(up{job=~".*tenure.*"})
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Prometheus has no Tenure targets
          description: >-
            No Tenure member is being monitored. Make sure that the name of the scrape job contains "tenure", and that
            service discovery finds the members.

      - alert: TenureMemberNotScraped
        expr: up{job=~".*tenure.*"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}
          description: >-
            The member is down or unreachable, or its certificate has expired. Most alerts cannot fire for it. See the
            error on Prometheus's Targets page, and run `tenure doctor`.

      # If any member has a leader, there is a quorum, even if Prometheus cannot reach a majority.
      - alert: TenureInsufficientMembers
        expr: |
          sum without (instance, pod) (up{job=~".*tenure.*"})
            < (count without (instance, pod) (up{job=~".*tenure.*"}) + 1) / 2
          unless max without (instance, pod) (
            tenure_raft_has_leader unless ignoring (alarm) tenure_alarm{alarm="wrong-cluster"} == 1) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: At least half of the members of {{ $labels.job }} are unreachable
          description: >-
            {{ if eq $value 0.0 }}No member can be scraped. Either the cluster is down, or Prometheus cannot reach it.
            {{- else }}The reachable members have no leader, so they cannot accept writes.{{ end }}
            Run `tenure doctor`, and start any stopped members with their existing data directories.

      - alert: TenureMembersDown
        expr: max without (instance, pod) (tenure_raft_member_reachable) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Member {{ $labels.member }} of {{ $labels.job }} is down
          description: >-
            The leader has had no contact with {{ $labels.member }} for 5 minutes, so the cluster may tolerate fewer
            failures. Run `tenure doctor` for the next step: usually, start the member again, or replace it if its
            disk is lost.

      - alert: TenureNoLeader
        expr: tenure_raft_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no leader"
          description: >-
            The member can serve only stale reads. Run `tenure status` to see which voters are unreachable. If the
            other members have a leader, check the network between this member and their peer ports.

      # Every member reports `tenure_group_members`, so this fires even if no replica of the group is scraped.
      - alert: TenureGroupNoLeader
        expr: |
          max without (instance, pod) (tenure_group_members)
          unless max without (instance, pod) (tenure_group_has_leader) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Group {{ $labels.group }} of {{ $labels.job }} has no leader
          description: The group's namespaces are unavailable. Run `tenure doctor` to see which members are down.

      - alert: TenureGroupReplicaMissing
        expr: |
          count without (instance, pod) (tenure_group_has_leader == 1)
          < max without (instance, pod) (tenure_group_members)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Group {{ $labels.group }} of {{ $labels.job }} is missing a replica
          description: >-
            The number of working replicas is down to {{ $value }}, so the group may tolerate fewer failures. Run
            `tenure group ls` to see which replicas are missing.

      - alert: TenureGroupStuck
        expr: |
          max without (instance, pod) (tenure_group_changing) == 1
          or max without (instance, pod) (tenure_group_move_in_progress) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: A group change in {{ $labels.job }} has not finished after an hour
          description: >-
            A group's members are still changing, or a namespace is still being moved. Run `tenure group ls` to see
            which group is affected.

      # Allow two more changes for each restarted or new member: its leadership transfer, and the first leader it sees.
      - alert: TenureLeaderChanges
        expr: |
          max without (instance, pod) (increase(tenure_raft_leader_changes_total[15m])) >= 4
          unless max without (instance, pod) (increase(tenure_raft_leader_changes_total[15m]))
            < 4 + 2 * count without (instance, pod) (
              resets(process_cpu_seconds_total{job=~".*tenure.*"}[20m]) > 0
              or (up{job=~".*tenure.*"} unless up{job=~".*tenure.*"} offset 20m))
        labels: { severity: warning }
        annotations:
          summary: The leader of {{ $labels.job }} changed {{ $value | printf "%.0f" }} times in 15 minutes
          description: >-
            Each election pauses writes for about a second. Check for a slow disk, high CPU load or packet loss. If
            the members are far apart, raise `--heartbeat` and `--election-timeout`.

      - alert: TenureRequestsSlow
        expr: |
          histogram_quantile(0.99, rate(tenure_http_request_duration_seconds_bucket{
            operation=~"kv.+|txn|counter.+|ttl.+|lease.+|lock(Acquire|Release)", operation!="kvImport"}[5m])) > 0.15
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.operation }} requests on {{ $labels.instance }} are slow"
          description: >-
            The 99th percentile latency is {{ $value | humanizeDuration }}. Check the dashboard's Latency row to see
            whether the disk, the network between members or the CPU is the cause.

      - alert: TenureGrpcSlow
        expr: |
          histogram_quantile(0.99, rate(grpc_server_handling_seconds_bucket{
            grpc_type="unary", grpc_service=~"etcdserverpb.(KV|Lease)"}[5m])) > 0.15
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: gRPC {{ $labels.grpc_method }} calls on {{ $labels.instance }} are slow
          description: >-
            The 99th percentile latency is {{ $value | humanizeDuration }}. Check the dashboard's Latency row to see
            whether the disk, the network between members or the CPU is the cause.

      - alert: TenurePeerSlow
        expr: histogram_quantile(0.99, rate(tenure_peer_round_trip_seconds_bucket[5m])) > 0.15
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Heartbeats from {{ $labels.instance }} to {{ $labels.peer }} are slow
          description: >-
            The 99th percentile round-trip time is {{ $value | humanizeDuration }}. This can delay writes, which wait
            for a majority of voters. Check the network between the two members, and the load on {{ $labels.peer }}.

      - alert: TenureProposalsFailed
        expr: |
          rate(tenure_raft_proposals_failed_total[5m])
            / (rate(tenure_raft_proposals_failed_total[5m]) + rate(tenure_raft_proposals_committed_total[5m])) > 0.01
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of writes on {{ $labels.instance }} are failing"
          description: >-
            Clients receive status 503 or 504. Check for other alerts about the leader, disks or peers. Clients can
            safely retry writes that have an `Idempotency-Key`.

      - alert: TenureFsyncSlow
        expr: histogram_quantile(0.99, rate(tenure_wal_fsync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations: &fsync
          summary: Disk fsyncs on {{ $labels.instance }} are slow
          description: >-
            The 99th percentile fsync time of the Raft log is {{ $value | humanizeDuration }}, and every write waits
            for an fsync. Check what else uses the disk, or move the data directory to a faster one. If this member is
            the leader, run `tenure leader move` for immediate relief.

      - alert: TenureFsyncSlow
        expr: histogram_quantile(0.99, rate(tenure_wal_fsync_duration_seconds_bucket[5m])) > 1
        for: 10m
        labels: { severity: critical }
        annotations: *fsync

      - alert: TenureDiskStalled
        expr: increase(tenure_wal_stalls_total[10m]) > 0
        labels: { severity: warning }
        annotations: &stall
          summary: The disk on {{ $labels.instance }} has stalled
          description: >-
            A write to the Raft log hung for longer than two election timeouts. The member gives up leadership, and
            resumes serving when the disk responds. Check for disk errors, or for network errors if the volume is
            remote.

      - alert: TenureDiskStalled
        expr: tenure_wal_stall_seconds > 0
        labels: { severity: critical }
        annotations: *stall

      - alert: TenureCommitSlow
        expr: histogram_quantile(0.99, rate(tenure_engine_commit_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Storage engine writes on {{ $labels.instance }} are slow
          description: >-
            The 99th percentile commit time is {{ $value | humanizeDuration }}. Requests are delayed only if the
            engine's write queue fills up. Check what else uses the disk.

      - alert: TenureQuotaLow
        expr: tenure_store_logical_bytes / tenure_store_quota_bytes > 0.95
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: The store on {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota
          description: >-
            At 100%, writes that add data are refused. Delete keys, keep less history (`tenure compact`,
            `--auto-compact`), or raise `--quota-bytes` on all members.

      - alert: TenureNamespaceNearLimit
        expr: max by (job, tenure_namespace, limit) (tenure_namespace_limit_reached) == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Namespace {{ $labels.tenure_namespace }} has used at least 80% of its {{ $labels.limit }} limit
          description: What exceeds the limit is refused. Run `tenure doctor` to see the usage and the limit.

      - alert: TenureNamespaceFull
        expr: max by (job, tenure_namespace, limit) (tenure_namespace_limit_reached) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Namespace {{ $labels.tenure_namespace }} has reached its {{ $labels.limit }} limit
          description: >-
            Writes or watches that exceed the limit are being refused. Reads and deletes still work. Ask its users to
            use less, or raise the limit with `tenure ns set`.

      - alert: TenureStoreGrowing
        expr: predict_linear(tenure_store_logical_bytes[4h], 4 * 3600) > tenure_store_quota_bytes
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The store on {{ $labels.instance }} is predicted to reach its quota within 4 hours
          description: >-
            The prediction is based on its growth over the last 4 hours. Run `tenure log` to see recent writes. If the
            growth is expected, raise `--quota-bytes` on all members.

      - alert: TenureDiskLow
        expr: tenure_disk_free_bytes < 2 * tenure_disk_reserve_bytes
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has only {{ $value | humanize1024 }}B of disk space left"
          description: >-
            Writes that add data are refused unless a majority of voters has more free space than
            `tenure_disk_reserve_bytes`. Free up disk space, or enlarge the volume.

      - alert: TenureMemberDiskFull
        expr: tenure_alarm{alarm="disk-low"} == 1
        labels: { severity: critical }
        annotations:
          summary: Free disk space on {{ $labels.instance }} is below the reserve
          description: >-
            The cluster still accepts writes, including through this member, but the member will exit if its disk
            fills up. Free up disk space, or enlarge the volume.

      - alert: TenureMemoryLow
        expr: tenure_memory_used_bytes / (tenure_memory_limit_bytes > 0) >= 0.8
        for: 2m
        labels: { severity: warning }
        annotations: &memory
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit"
          description: >-
            Writes that add data are refused when most voters reach 85%. Give the members more memory, or delete keys
            and compact the history.

      - alert: TenureMemoryLow
        expr: tenure_memory_used_bytes / (tenure_memory_limit_bytes > 0) >= 0.92
        for: 2m
        labels: { severity: critical }
        annotations: *memory

      - alert: TenureMemoryFull
        expr: max without (instance, pod) (tenure_alarm{alarm="memory-full"}) == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} is low on memory and refuses writes that add data"
          description: >-
            Reads, deletes and compaction still work. Run `tenure doctor` to see which members need more memory, or
            delete keys and compact the history. The alarm then clears automatically.

      - alert: TenureStorageFull
        expr: max without (instance, pod) (tenure_alarm{alarm="storage-full"}) == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} is out of storage and refuses writes that add data"
          description: >-
            Either the quota is reached or too few voters have free disk space. Run `tenure doctor` to see which.
            Reads, deletes and compaction still work. Delete keys and compact the history, raise `--quota-bytes`, or
            free up disk space. The alarm then clears automatically.

      - alert: TenureValuesDamaged
        expr: tenure_alarm{alarm="values-damaged"} == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has damaged values that it cannot repair"
          description: >-
            No member has a good copy, or a voter that may have one is down. Run `tenure doctor`, which names the lost
            keys and says what to do.

      - alert: TenureLogDamaged
        expr: tenure_alarm{alarm="log-damaged"} == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has lost log entries to disk damage, and has not got them back"
          description: >-
            It serves no requests until a leader sends them. Start all other members, and run `tenure doctor`.

      - alert: TenureApplyStalled
        expr: tenure_alarm{alarm="apply-stalled"} == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot get past a log entry, and applies no writes"
          description: Run `tenure doctor`, which names the entry and what it waits for.

      - alert: TenureStartBlocked
        expr: tenure_start_blocked == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} could not start again, so do not restart it"
          description: Run `tenure doctor`, which names the file that is gone or was replaced.

      - alert: TenureAutopilotBlocked
        expr: tenure_alarm{alarm="autopilot-blocked"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Autopilot is blocked and needs an operator
          description: Run `tenure autopilot plan` to see what it is waiting for.

      - alert: TenureSnapshotFailed
        expr: tenure_alarm{alarm="snapshot-failed"} == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot write Raft snapshots"
          description: >-
            The member still serves requests, but its Raft log will grow until the disk is full. Run `tenure status`
            to see the error.

      - alert: TenureWatchersBehind
        expr: min_over_time(tenure_watch_lag_revisions[10m]) > 1000
        labels: { severity: warning }
        annotations:
          summary: A watch on {{ $labels.instance }} is falling behind
          description: >-
            The slowest watch has been at least {{ $value }} revisions behind for 10 minutes. It will miss events only
            if they are compacted before its client reads them. Find the client with `tenure top`, and make it read
            faster or watch fewer keys.

      - alert: TenureLeasesLate
        expr: histogram_quantile(0.99, rate(tenure_lease_expiry_lateness_seconds_bucket[5m])) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Leases in {{ $labels.job }} are expiring late
          description: >-
            The 99th percentile delay is {{ $value | humanizeDuration }}, so failed clients keep their locks and
            service registrations for longer than they should. Check whether the leader, {{ $labels.instance }}, is
            overloaded or has slow writes.

      - alert: TenureRenewalsDelayed
        expr: max by (job, instance) (tenure_alarm{alarm="renewals-delayed"}) == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is behind with the renewals of leases"
          description: >-
            Leases end later by as much, so dead holders keep their locks and registrations for longer. Beyond five
            minutes, live holders can lose theirs. Run `tenure doctor` and `tenure top` to find the load.

      - alert: TenureCorrupt
        expr: tenure_state_corrupt == 1
        labels: { severity: critical }
        annotations:
          summary: The data on {{ $labels.instance }} differs from the data on the majority of members
          description: >-
            The member refuses all requests, and repairs itself by copying another member's data. Check its memory and
            disk, and keep its log for a bug report. If this alert fires for all members, no copy has a majority:
            start the missing members, or remove the faulty ones.

      - alert: TenureWrongCluster
        expr: tenure_alarm{alarm="wrong-cluster"} == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is running at an address that belongs to a member of another cluster"
          description: >-
            Usually, a member has lost its disk and restarted as an empty store. If `tenure doctor` confirms this,
            stop the server, empty its data directory, and run `tenure member replace NAME`.

      - alert: TenureSplitRestore
        expr: tenure_alarm{alarm="split-restore"} == 1
        labels: { severity: critical }
        annotations:
          summary: A restore created two separate clusters, and both accept writes
          description: >-
            The other cluster is named in the log of {{ $labels.instance }}. Choose which cluster to keep. Stop the
            members of the other one, and restart them with an empty data directory and `--join`.

      - alert: TenureSecondCluster
        expr: tenure_alarm{alarm="second-cluster"} == 1
        labels: { severity: critical }
        annotations:
          summary: Members that were meant to be in one cluster seem to be in two
          description: >-
            The other member is named in the log of {{ $labels.instance }}. Run `tenure doctor`, and choose which
            cluster to keep. If they are meant to be separate, correct `--join`.

      - alert: TenureNamespaceStopped
        expr: tenure_alarm{alarm="namespace-stopped"} == 1
        labels: { severity: critical }
        annotations:
          summary: A namespace in {{ $labels.job }} is damaged and has become read-only
          description: >-
            Run `tenure doctor` to see which one. Restore it from a backup with `tenure --ns NAME snapshot restore`.

      - alert: TenureBackupBehind
        expr: max without (instance, pod) (tenure_alarm{alarm="backup-behind"}) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The continuous backup of {{ $labels.job }} is failing
          description: >-
            The latest writes are not backed up, a full image cannot be created, the encryption key is weak, wrong or
            missing, the members do not share the location, or a copy of the cluster uses it. Run `tenure doctor` to
            see the cause.

      - alert: TenureBackupTooOld
        expr: time() - max without (instance, pod) (tenure_backup_image_time_seconds > 0) > 2 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The latest full backup image of {{ $labels.job }} is {{ $value | humanizeDuration }} old
          description: >-
            By default, an image is created every day. A restore takes longer, and needs the entire log since the last
            image. Check the leader's log for the cause. If you changed `--backup-every`, adjust this alert's
            threshold.

      - alert: TenureGroupBackupTooOld
        expr: time() - max without (instance, pod) (tenure_group_backup_image_time_seconds > 0) > 2 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The latest full backup image of group {{ $labels.group }} is {{ $value | humanizeDuration }} old
          description: Check the log of the group's leader to see why it could not create a new image.

      # An expired certificate makes scrapes fail, so these rules use the last known value while the member is a target.
      - alert: TenureCertificateExpiring
        expr: last_over_time(tenure_alarm{alarm="certificate"}[7d]) == 1 and on (job, instance) up
        for: 10m
        labels: { severity: warning }
        annotations: &certificate
          summary: A certificate of {{ $labels.instance }} is about to expire, has expired or could not be loaded
          description: >-
            A certificate has expired or expires within 14 days, or new certificate files could not be loaded. Run
            `tenure doctor` for details, and replace the files. The member reloads them within a second, without a
            restart.

      - alert: TenureCertificateExpiring
        expr: |
          (
            (last_over_time(tenure_tls_certificate_expiry_timestamp_seconds[7d]) > 0) - time() < 2 * 86400
            or (last_over_time(tenure_tls_peer_certificate_expiry_timestamp_seconds[7d]) > 0) - time() < 2 * 86400
          ) and on (job, instance) up
        labels: { severity: critical }
        annotations: *certificate

      - alert: TenureAuditLost
        expr: increase(tenure_audit_lost_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has dropped audit log lines"
          description: >-
            The `--audit-log` file could not be written, and the buffer in memory was full. Free up space on its disk.
            To refuse changes that cannot be logged, set `--audit-strict`.
