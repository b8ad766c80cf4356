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
          summary: Prometheus has no member of Tenure to ask
          description: >-
            Nothing is watched. Name the job of the members so that it contains "tenure", and see whether service
            discovery finds them.

      - alert: TenureMemberNotScraped
        expr: up{job=~".*tenure.*"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}
          description: >-
            The member is down, unreachable, or its certificate has expired, and most alerts cannot fire for it.
            Prometheus shows the error on its page of targets. Run `tenure doctor`.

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
          summary: A majority of {{ $labels.job }} does not answer
          description: >-
            {{ if eq $value 0.0 }}No member can be scraped: the cluster is down, or only Prometheus cannot reach it.
            {{- else }}The members that answer have no leader, so nothing can be written through them.{{ end }}
            Run `tenure doctor`, and start stopped members on their data.

      - alert: TenureMembersDown
        expr: max without (instance, pod) (tenure_raft_member_reachable) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Member {{ $labels.member }} of {{ $labels.job }} is down
          description: >-
            The leader has not heard from {{ $labels.member }} for five minutes, and fewer others may fail now. Start
            it again on its data. If its disk is lost, use `tenure member replace {{ $labels.member }}`.

      - alert: TenureNoLeader
        expr: tenure_raft_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} knows no leader"
          description: >-
            It neither writes nor reads, but for stale reads. `tenure status` says which voters cannot be reached. If
            this is the only one without a leader, look at its connection to the peer ports of the others.

      # Every member reports `tenure_group_members`, so this fires even if no replica of the group is scraped.
      - alert: TenureGroupNoLeader
        expr: |
          max without (instance, pod) (tenure_group_members)
          unless max without (instance, pod) (tenure_group_has_leader) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Group {{ $labels.group }} of {{ $labels.job }} has no leader
          description: Its namespaces are unavailable. `tenure doctor` names the members that are missing.

      - alert: TenureGroupReplicaMissing
        expr: |
          count without (instance, pod) (tenure_group_has_leader == 1)
          < max without (instance, pod) (tenure_group_members)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Group {{ $labels.group }} of {{ $labels.job }} has only {{ $value }} working replicas
          description: Fewer others may fail now. `tenure group ls` shows which one is missing.

      - alert: TenureGroupStuck
        expr: |
          max without (instance, pod) (tenure_group_changing) == 1
          or max without (instance, pod) (tenure_group_move_in_progress) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The groups of {{ $labels.job }} have been changing for an hour
          description: A group has not got its members, or namespaces are still moving. `tenure group ls` shows which.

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
          summary: "{{ $labels.job }} had {{ $value | printf \"%.0f\" }} changes of leader in 15 minutes"
          description: >-
            Writes stand still for about a second each time. Look for a slow disk, a busy processor or a lossy
            network. Between distant sites, raise `--heartbeat` and `--election-timeout`.

      - alert: TenureRequestsSlow
        expr: |
          histogram_quantile(0.99, rate(tenure_http_request_duration_seconds_bucket{
            operation=~"kv.+|txn|counter.+|ttl.+|lease.+|lock(Acquire|Release)", operation!="kvImport"}[5m])) > 0.15
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} answers {{ $labels.operation }} slowly"
          description: >-
            One request in a hundred takes more than {{ $value | humanizeDuration }}. The latency row of the dashboard
            shows whether the disk, the network between members or the processor is to blame.

      - alert: TenureGrpcSlow
        expr: |
          histogram_quantile(0.99, rate(grpc_server_handling_seconds_bucket{
            grpc_type="unary", grpc_service=~"etcdserverpb.(KV|Lease)"}[5m])) > 0.15
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} answers {{ $labels.grpc_method }} slowly"
          description: >-
            One gRPC call in a hundred takes more than {{ $value | humanizeDuration }}. The latency row of the
            dashboard shows whether the disk, the network between members or the processor is to blame.

      - alert: TenurePeerSlow
        expr: histogram_quantile(0.99, rate(tenure_peer_round_trip_seconds_bucket[5m])) > 0.15
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} hears slowly from {{ $labels.peer }}"
          description: >-
            One heartbeat in a hundred takes {{ $value | humanizeDuration }} there and back. Every write waits for a
            majority, so look at the network between the two and at the load of {{ $labels.peer }}.

      - alert: TenureProposalsFailed
        expr: |
          rate(tenure_raft_proposals_failed_total[5m])
            / (rate(tenure_raft_proposals_failed_total[5m]) + rate(tenure_raft_proposals_committed_total[5m])) > 0.01
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} fails {{ $value | humanizePercentage }} of its writes"
          description: >-
            Clients got 503 or 504 for them. Look for alerts about the leader, the disk or the peers. With an
            `Idempotency-Key`, clients can safely send them again.

      - alert: TenureFsyncSlow
        expr: histogram_quantile(0.99, rate(tenure_wal_fsync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations: &fsync
          summary: The disk of {{ $labels.instance }} flushes slowly
          description: >-
            One flush of the log in a hundred takes {{ $value | humanizeDuration }}, and every write waits for one.
            Find what else uses the disk, or give the log a faster one. If this member leads, `tenure leader move`
            helps at once.

      - alert: TenureFsyncSlow
        expr: histogram_quantile(0.99, rate(tenure_wal_fsync_duration_seconds_bucket[5m])) > 1
        for: 10m
        labels: { severity: critical }
        annotations: *fsync

      - alert: TenureDiskStalled
        expr: increase(tenure_wal_stalls_total[10m]) > 0 or tenure_wal_stall_seconds > 0
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} did not answer
          description: >-
            A write of the log hung for longer than two election timeouts. The member gave the lead away and serves
            again once the disk answers. Look for errors of the disk, or of the network if the volume is remote.

      - alert: TenureCommitSlow
        expr: histogram_quantile(0.99, rate(tenure_engine_commit_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} stores history slowly"
          description: >-
            One write to the engine in a hundred takes {{ $value | humanizeDuration }}. Requests wait only when the
            queue before it is full. Find what else uses the disk.

      - alert: TenureQuotaLow
        expr: tenure_store_logical_bytes / tenure_store_quota_bytes > 0.95
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: The store of {{ $labels.instance }} is {{ $value | humanizePercentage }} full
          description: >-
            At the quota, writes that make it grow are refused. Delete keys, keep less history (`tenure compact`,
            `--auto-compact`), or raise `--quota-bytes` on all members.

      - alert: TenureNamespaceNearLimit
        expr: max by (job, tenure_namespace, limit) (tenure_namespace_limit_reached) == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The namespace {{ $labels.tenure_namespace }} has used 80 % of its limit of {{ $labels.limit }}
          description: At the limit, writes that need more are refused. `tenure doctor` shows the numbers.

      - alert: TenureNamespaceFull
        expr: max by (job, tenure_namespace, limit) (tenure_namespace_limit_reached) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The namespace {{ $labels.tenure_namespace }} refuses writes at its limit of {{ $labels.limit }}
          description: Reads and deletes go on. Ask its users to make room, or raise the limit with `tenure namespace set`.

      - alert: TenureStoreGrowing
        expr: predict_linear(tenure_store_logical_bytes[4h], 4 * 3600) > tenure_store_quota_bytes
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The store of {{ $labels.instance }} is full within four hours
          description: >-
            If it goes on growing as in the last four hours, it reaches the quota. `tenure log` shows who writes what.
            Raise `--quota-bytes` on all members if that is meant.

      - alert: TenureDiskLow
        expr: tenure_disk_free_bytes < 2 * tenure_disk_reserve_bytes
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} has only {{ $value | humanize1024 }}B left
          description: >-
            Make room, or enlarge the volume. Writes that grow the store need a majority of the voters with more than
            `--disk-reserve-bytes` free.

      - alert: TenureMemberDiskFull
        expr: tenure_alarm{alarm="disk-low"} == 1
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} is below its reserve
          description: >-
            The cluster still accepts writes, through this member too. The member ends if its disk fills up. Make
            room, or enlarge the volume.

      - alert: TenureMemoryLow
        expr: tenure_memory_used_bytes / (tenure_memory_limit_bytes > 0) >= 0.8
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit"
          description: >-
            Writes that add data are refused when most voters reach 85 %. Give the members more memory, or delete
            keys and compact.

      - alert: TenureMemoryFull
        expr: max without (instance, pod) (tenure_alarm{alarm="memory-full"}) == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} refuses writes that add data, because memory is nearly used up"
          description: >-
            Reads, deletes and compaction still work. Give the members that `tenure doctor` names more memory, or
            delete keys and compact. The alarm then clears by itself.

      - alert: TenureStorageFull
        expr: max without (instance, pod) (tenure_alarm{alarm="storage-full"}) == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} refuses writes that grow the store"
          description: >-
            The quota is reached, or too few voters have disk space; `tenure doctor` says which. Reads, deletes and
            compaction go on. Delete or compact, raise `--quota-bytes`, or make room; the alarm then goes by itself.

      - alert: TenureValuesDamaged
        expr: tenure_alarm{alarm="values-damaged"} == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has a damaged value file"
          description: It cannot send a snapshot or start again. Replace the member. Its log names the file.

      - alert: TenureAutopilotBlocked
        expr: tenure_alarm{alarm="autopilot-blocked"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Autopilot cannot go on until an operator acts
          description: Run `tenure autopilot plan`, which says what it is waiting for.

      - alert: TenureSnapshotFailed
        expr: tenure_alarm{alarm="snapshot-failed"} == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot write snapshots"
          description: It serves on, but its log grows until the disk is full. `tenure status` says why.

      - alert: TenureWatchersBehind
        expr: min_over_time(tenure_watch_lag_revisions[10m]) > 1000
        labels: { severity: warning }
        annotations:
          summary: A watch on {{ $labels.instance }} does not keep up
          description: >-
            For ten minutes its reader has been at least {{ $value }} revisions behind. Nothing is lost unless history
            is compacted first. Find the client that reads too slowly, or let it watch fewer keys.

      - alert: TenureLeasesLate
        expr: histogram_quantile(0.99, rate(tenure_lease_expiry_lateness_seconds_bucket[5m])) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Leases of {{ $labels.job }} end late
          description: >-
            One lease in a hundred ends {{ $value | humanizeDuration }} after its time, so locks and services of dead
            clients stay for longer. The leader, {{ $labels.instance }}, is overloaded or its writes are slow.

      - alert: TenureCorrupt
        expr: tenure_state_corrupt == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has another state than the majority"
          description: >-
            It refuses everything and takes the state of a peer by itself. Check its memory and disk, and keep its log
            for a report. If all members say this, no state has a majority. Then bring the missing members back, or
            remove those that are wrong.

      - alert: TenureWrongCluster
        expr: tenure_alarm{alarm="wrong-cluster"} == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} runs at the address of another cluster's member"
          description: >-
            Usually a member has lost its disk and started as an empty store. If `tenure doctor` confirms that, stop
            it, empty its data directory, and run `tenure member replace NAME`.

      - alert: TenureSplitRestore
        expr: tenure_alarm{alarm="split-restore"} == 1
        labels: { severity: critical }
        annotations:
          summary: One restore has made two clusters, and both take writes
          description: >-
            The log of {{ $labels.instance }} names the other cluster. Choose the one to keep. Stop the members of the
            other, and start them with an empty data directory and `--join`.

      - alert: TenureNamespaceStopped
        expr: tenure_alarm{alarm="namespace-stopped"} == 1
        labels: { severity: critical }
        annotations:
          summary: A namespace of {{ $labels.job }} is only read
          description: >-
            Something in it was found broken, which the log of {{ $labels.instance }} tells. Restore a backup there
            with `tenure --ns NAME snapshot restore`.

      - alert: TenureBackupBehind
        expr: max without (instance, pod) (tenure_alarm{alarm="backup-behind"}) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The continuous backup of {{ $labels.job }} does not go on
          description: >-
            The newest writes are in no backup, no whole image can be added, or the key is weak or lost.
            `/readyz?verbose` of the leader names the cause.

      - alert: TenureBackupTooOld
        expr: time() - max without (instance, pod) (tenure_backup_image_time_seconds > 0) > 2 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The newest whole image of {{ $labels.job }} is {{ $value | humanizeDuration }} old
          description: >-
            One is due every day, so a restore takes long and needs every part of the log since. The log of the leader
            says why none is added. With another `--backup-every`, change this limit, too.

      - alert: TenureGroupBackupTooOld
        expr: time() - max without (instance, pod) (tenure_group_backup_image_time_seconds > 0) > 2 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The newest whole image of group {{ $labels.group }} is {{ $value | humanizeDuration }} old
          description: The log of that group's leader says why none is added.

      # An expired certificate makes scrapes fail, so these rules use the last known value while the member is a target.
      - alert: TenureCertificateExpiring
        expr: last_over_time(tenure_alarm{alarm="certificate"}[7d]) == 1 and on (job, instance) up
        for: 10m
        labels: { severity: warning }
        annotations: &certificate
          summary: A certificate of {{ $labels.instance }} ends soon or has ended
          description: >-
            One ends within 14 days, or new files could not be taken. `tenure doctor` says which and why. Replace the
            files, and they are read within a second, without a restart.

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
          summary: "{{ $labels.instance }} lost lines of its audit log"
          description: >-
            The file of `--audit-log` could not be written and no more lines found room in memory. Make room on its
            disk. `--audit-strict` refuses changes rather than lose their lines.
