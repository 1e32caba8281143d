# Prometheus alerting rules for one cluster, whose scrape job must be named "ringfort".
# docs/operate/monitoring.md explains the metrics. make alerts-check tests the rules.
#
# A critical alert needs someone now, and a warning can wait for working hours. Rules count the
# affected shards instead of alerting for each, because a cluster can have over a thousand.
groups:
  - name: ringfort-availability
    rules:
      # A node's own series disappear when it is down, and a rule without input never fires.
      # The first two rules cover that case.
      # This alert and RingfortMemberUnreachable do not fire while only cordoned nodes are down.
      - alert: RingfortNodeDown
        expr: |
          up{job="ringfort"} == 0 unless on (job) (
            count by (job) (up{job="ringfort"} == 0) <= min by (job) (ringfort_gossip_members_in_maintenance)
            and max by (job) (ringfort_gossip_members_known - ringfort_gossip_members_alive - ringfort_gossip_members_in_maintenance) == 0
          )
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          description: Check the kvnode process and its admin listener.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#node_unreachable

      - alert: RingfortNoNodeServing
        expr: absent(ringfort_node_serving{job="ringfort"} == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node reports that it is serving."
          description: Check the nodes, and that the scrape job is named ringfort and has targets.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#a-node-does-not-start

      - alert: RingfortNodeNotServing
        expr: ringfort_node_serving == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} runs but does not serve."
          description: Run kvctl node ready --local on its machine to see its phase.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#a-node-does-not-start

      - alert: RingfortNodeRestarting
        expr: resets(ringfort_node_uptime_seconds[30m]) >= 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps restarting."
          description: Look up its exit code and read its log.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/operations.md#exit-codes-of-kvnode

      - alert: RingfortMemberUnreachable
        expr: |
          max by (job) (
            ringfort_gossip_members_known - ringfort_gossip_members_alive
            unless ringfort_gossip_members_known - ringfort_gossip_members_alive <= ringfort_gossip_members_in_maintenance
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A node cannot reach {{ $value }} of the other members."
          description: Run kvctl cluster nodes.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#node_unreachable

      - alert: RingfortLinkDown
        expr: |
          count by (job, peer) (
            (ringfort_peer_link_up == 0 or increase(ringfort_peer_link_failures_total[10m]) > 4)
            unless ringfort_peer_cordoned == 1
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The links from {{ $value }} of the nodes to {{ $labels.peer }} are down or keep failing."
          description: Run kvctl cluster status, which names the links and the cause.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#link_down

      - alert: RingfortLinkSlow
        expr: count by (job, peer) (avg_over_time(ringfort_peer_link_slow[5m]) > 0.5)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The links from {{ $value }} of the nodes to {{ $labels.peer }} are slow."
          description: Look for packet loss or too little bandwidth. kvctl cluster status names the links.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#link_slow

      - alert: RingfortGossipBlocked
        expr: count by (job) (ringfort_gossip_blocked == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Gossip from connected peers does not reach {{ $value }} of the nodes."
          description: Open the gossip port between all nodes for both UDP and TCP.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#gossip_blocked

      - alert: RingfortNoLeader
        expr: count by (job) (min by (job, shard) (ringfort_shard_no_quorum_seconds) > 15)
        labels: {severity: critical}
        annotations:
          summary: "Shards without a quorum: {{ $value }}."
          description: Run kvctl cluster status, and start or reconnect the nodes that it names.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#shard_unavailable

      # Shards that RingfortNoLeader reports are left out, so that one outage pages once.
      - alert: RingfortShardDown
        expr: |
          count by (job) (
            max by (job, shard) (ringfort_shard_ready) == 0
            unless min by (job, shard) (ringfort_shard_no_quorum_seconds) > 15
          )
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Shards without a serving leader: {{ $value }}."
          description: Run kvctl cluster shards.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#shard_unavailable

  - name: ringfort-requests
    rules:
      # not_leader is neither a failure nor part of the total: a node counts it for every
      # operation that it forwards, which is most of those on the HTTP and plain Redis ports.
      - alert: RingfortRequestsFail
        expr: |
          sum by (job) (rate(ringfort_kv_operations_total{
            result=~"unavailable|outcome_unknown|deadline_exceeded|internal_error"}[5m]))
          > 0.05 * sum by (job) (rate(ringfort_kv_operations_total{result!="not_leader"}[5m]))
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "Over 5% of operations fail."
          description: Run kvctl cluster status.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#requests-time-out

      - alert: RingfortInternalErrors
        expr: |
          sum by (job, instance) (
            increase(ringfort_kv_operations_total{result="internal_error"}[30m])
          ) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has failed operations with an internal error."
          description: This points to a bug. Keep the log of the node.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/operations.md#logs

      - alert: RingfortRequestsSlow
        expr: |
          histogram_quantile(0.99,
            rate(ringfort_kv_operation_duration_seconds_bucket{path=~"read|write"}[5m])
          ) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Over 1% of {{ $labels.path }}s on {{ $labels.instance }} take more than a second."
          description: Compare their latency with that of log syncs, then check the CPU and the network.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#writes-are-slow

      - alert: RingfortReadersLoseSnapshots
        expr: |
          increase(ringfort_kept_snapshot_limit_misses_total[10m])
          + increase(ringfort_kept_snapshots_refused_total[10m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Readers on {{ $labels.instance }} keep losing snapshots to the node's limit."
          description: Close snapshots after use, and give an application that abandons many its own user.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/reference/limits.md#scans

      - alert: RingfortOverloaded
        expr: |
          rate(ringfort_kv_refused_overloaded_total[5m])
          > 0.01 * rate(ringfort_kv_operations_received_total[5m])
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects over 1% of requests as overloaded."
          description: Find the queue or limit that is full.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/overload.md#find-the-cause-of-overload

      - alert: RingfortMemoryFull
        expr: increase(ringfort_kv_refused_memory_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps running out of memory for clients."
          description: Look for clients that do not read, or raise --max-client-memory.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/overload.md#find-the-cause-of-overload

      - alert: RingfortConnectionsRefused
        expr: increase(ringfort_port_connections_refused_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses connections on its {{ $labels.port }} port."
          description: Find clients that leak connections with kvctl clients, or raise the node's open file limit.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/overload.md#connection-limits

      - alert: RingfortUserAtLimit
        expr: increase(ringfort_user_refused_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "User {{ $labels.user }} keeps reaching its {{ $labels.limit }} limit on {{ $labels.instance }}."
          description: Run kvctl clients, then fix the application or raise its limit with kvctl user set.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/access.md#see-who-uses-what

      - alert: RingfortQuotaNearlyFull
        expr: |
          max by (job, database, prefix) (ringfort_quota_used_bytes / ringfort_quota_limit_bytes) >= 0.9
          unless max by (job, database, prefix) (ringfort_quota_exceeded) == 1
          unless min by (job, database, prefix) (ringfort_quota_evicting) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The prefix '{{ $labels.prefix }}' in database {{ $labels.database }} uses {{ $value | humanizePercentage }} of its quota."
          description: Delete keys, or raise the limit with kvctl quota set before writes are refused.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#quota_nearly_full

      - alert: RingfortQuotaExceeded
        expr: max by (job, database, prefix) (max_over_time(ringfort_quota_exceeded[2m])) == 1
        labels: {severity: warning}
        annotations:
          summary: "Writes under the prefix '{{ $labels.prefix }}' in database {{ $labels.database }} are refused by its quota."
          description: Delete keys, or raise the limit with kvctl quota set.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#quota_exceeded

      - alert: RingfortNamespaceNearlyFull
        expr: max by (job, etcd_namespace) (ringfort_namespace_used_bytes / (ringfort_namespace_quota_bytes > 0)) >= 0.9 < 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The etcd namespace {{ $labels.etcd_namespace }} uses {{ $value | humanizePercentage }} of its quota."
          description: Compact old revisions, or change the quota or the retention with kvctl namespace limit before puts are refused.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#quota_nearly_full

      - alert: RingfortNamespaceFull
        expr: max by (job, etcd_namespace) (max_over_time(ringfort_namespace_used_bytes[2m]) / (last_over_time(ringfort_namespace_quota_bytes[2m]) > 0)) >= 1
        labels: {severity: warning}
        annotations:
          summary: "Puts in the etcd namespace {{ $labels.etcd_namespace }} are refused by its quota."
          description: Compact old revisions, or change the quota or the retention with kvctl namespace limit.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#quota_exceeded

      - alert: RingfortLeaseHolderDelaysWrites
        expr: increase(ringfort_lease_revocations_overdue_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Writes on {{ $labels.instance }} keep waiting for clients that hold cache leases."
          description: Run kvctl cache to find the clients.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/develop/cache.md#find-out-who-delays-writers

      - alert: RingfortLocksStuck
        expr: ringfort_txn_oldest_lock_age_seconds > 30
        labels: {severity: warning}
        annotations:
          summary: "A transaction has kept keys on {{ $labels.instance }} locked for over 30 seconds."
          description: Run kvctl cluster status, which names the shard that it waits for.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#locks_stuck

  - name: ringfort-replication
    rules:
      - alert: RingfortReplicasDiverged
        expr: ringfort_node_replicas_diverged + ringfort_verify_shards_inconsistent > 0
        labels: {severity: critical}
        annotations:
          summary: "The replicas of a shard differ."
          description: Keep all data directories, and run kvctl cluster status.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/divergence.md#diverged-replicas

      - alert: RingfortReplicaSetAside
        expr: ringfort_raft_replicas_set_aside > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps replicas that may hold the last copy of lost writes."
          description: Run kvctl shard set-aside list, and export them.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#replica_set_aside

      - alert: RingfortQuarantined
        expr: ringfort_raft_replicas_quarantined > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has quarantined replicas that have not been replaced."
          description: Run kvctl cluster shards for the reason, and kvctl cluster plan for the repair.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#replica_quarantined

      # A leader keeps only a few entries in flight, so the lag is small even when it is stuck.
      - alert: RingfortCommitLag
        expr: |
          count by (job, instance) (
            ringfort_shard_commit_lag_entries > 0
            and ringfort_shard_leader == 1
            and changes(ringfort_shard_commit_index[3m]) == 0
          )
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Shards led by {{ $labels.instance }} that commit no writes: {{ $value }}."
          description: Check the disks of their followers and the network.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#writes-are-slow

      - alert: RingfortReplicasLag
        expr: count by (job, instance) (ringfort_shard_caught_up == 0 and ringfort_shard_ready == 1)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Replicas on {{ $labels.instance }} that do not catch up: {{ $value }}."
          description: Do not stop another node. Run kvctl cluster shards, and check this node's disk and network.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#replica_lagging

      # One restart causes as many elections as the node led shards, so the rule looks for
      # elections that continue and that neither restarts nor moves explain.
      - alert: RingfortFrequentElections
        expr: |
          sum by (job) (increase(ringfort_raft_elections_won_total[10m])) > 3
          unless min by (job) (ringfort_node_uptime_seconds) < 900
          unless sum by (job) (increase(ringfort_placement_moved_bytes_total[10m])) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Shards keep changing their leaders."
          description: Look for a slow disk, an overloaded machine or packet loss.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#6-check-for-elections-and-background-work

      - alert: RingfortWatchdogActs
        expr: increase(ringfort_raft_watchdog_actions_total[15m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Replicas on {{ $labels.instance }} keep getting stuck ({{ $labels.cure }})."
          description: The node's log names the shards and the reason.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/operations.md#logs

      - alert: RingfortSnapshotsFail
        expr: |
          increase(ringfort_snapshot_sends_failed_total[15m]) > 0
          unless increase(ringfort_snapshots_sent_total[15m]) > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot bring a follower up to date with a snapshot."
          description: The node's log gives the reason. Check the follower's disk space.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/nodes.md#how-a-replica-moves

      - alert: RingfortMovesStuck
        expr: max by (job) (ringfort_placement_moves_stuck) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Replicas have to move, but no node can take them."
          description: Run kvctl cluster plan. Add a node or free disk space.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#shard_under_replicated

      # The threshold is three times the default --verify-interval.
      - alert: RingfortVerificationOverdue
        expr: max by (job) (ringfort_verify_oldest_age_seconds) > 3 * 86400
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The replicas of a shard have not been compared for three days."
          description: Run kvctl cluster verify. A replica may be down, or --verify-rate too low.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/operations.md#verify-that-replicas-are-identical

  - name: ringfort-disk
    rules:
      - alert: RingfortDamage
        expr: increase(ringfort_pebble_corruptions_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has read corrupt data."
          description: Check its disk and memory, and run kvctl cluster status.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/disk.md#when-a-disk-fails-or-hangs

      - alert: RingfortHistoryShort
        expr: ringfort_history_reach_seconds < 3600 and ringfort_history_limited == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has room for less than an hour of change history."
          description: Run kvctl cluster status. Raise history-bytes or free disk space.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/disk.md#the-change-history

      - alert: RingfortNodeSlow
        expr: ringfort_node_slow == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Leaders are kept off {{ $labels.instance }} because its {{ $labels.cause }} is slow."
          description: Check the processors, the disk or the network of its machine. If another node fails, writes will wait for this one.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#node_slow

      - alert: RingfortClockOffset
        expr: abs(ringfort_clock_offset_seconds) > 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from most other nodes by {{ $value | humanizeDuration }}."
          description: Check the time synchronization (NTP) of its machine.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#clock_offset

      - alert: RingfortHistoryFaulty
        expr: increase(ringfort_history_failures_total[1h]) > 0 or increase(ringfort_history_damaged_files_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not write or read its change history."
          description: Check its disk and its log. Keys are not affected.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#history_faulty

      - alert: RingfortDiskSilent
        expr: ringfort_disk_silent == 1 or ringfort_log_oldest_pending_sync_seconds > 2
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} hangs."
          description: Check the disk and the kernel log.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/disk.md#when-a-disk-fails-or-hangs

      - alert: RingfortDiskStalled
        expr: increase(ringfort_disk_silences_total[30m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} has stalled."
          description: Check the disk and the kernel log.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/disk.md#when-a-disk-fails-or-hangs

      - alert: RingfortDiskSlow
        expr: histogram_quantile(0.99, rate(ringfort_log_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Log syncs on {{ $labels.instance }} take over 100 ms."
          description: Check what else uses the disk.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#3-if-syncs-are-slow-fix-the-disk

      - alert: RingfortDiskFillsWithinADay
        expr: |
          predict_linear(ringfort_disk_free_bytes[6h], 86400) < ringfort_disk_low_bytes
          and ringfort_disk_free_bytes < 0.4 * ringfort_disk_size_bytes
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "At its current rate, {{ $labels.instance }} runs out of disk space within a day."
          description: Enlarge the disk or add a node.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/disk.md#what-uses-disk-space

      - alert: RingfortDiskFilling
        expr: |
          ringfort_disk_free_bytes < 2 * ringfort_disk_low_bytes
          or ringfort_disk_free_inodes < 2 * ringfort_disk_low_inodes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} will soon run out of disk space."
          description: Free disk space or inodes, or add a node.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/disk.md#recover-from-a-full-disk

      - alert: RingfortDiskLow
        expr: ringfort_disk_space_level >= 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects writes because its disk is almost full."
          description: Free disk space, but do not delete files in the data directory.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/disk.md#recover-from-a-full-disk

      - alert: RingfortCompactionsFail
        expr: increase(ringfort_pebble_background_errors_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Flushes or compactions of the {{ $labels.db }} database on {{ $labels.instance }} fail."
          description: The node's log has the error. Check the disk and its free space.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/disk.md#when-a-disk-fails-or-hangs

      - alert: RingfortWritesStall
        expr: rate(ringfort_pebble_write_stall_seconds_total[5m]) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Write stalls pause all shards on {{ $labels.instance }}."
          description: Reduce the write load or use a faster disk.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/overload.md#when-storage-cannot-keep-up

      # Throttling switches on and off under sustained load, so the next two rules use averages.
      - alert: RingfortPressed
        expr: avg_over_time(ringfort_raft_pressed[10m]) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} throttles writes because its disk cannot keep up."
          description: Reduce the write load or use a faster disk.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/overload.md#when-storage-cannot-keep-up

      - alert: RingfortLogsFull
        expr: avg_over_time(ringfort_raft_logs_full[10m]) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects writes because its Raft logs are full."
          description: Reduce the write load, or raise --max-log-bytes if values are large.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/overload.md#when-storage-cannot-keep-up

  - name: ringfort-maintenance
    rules:
      - alert: RingfortCertificateEnds
        expr: ringfort_tls_expiry_seconds < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within 14 days."
          description: Run kvctl cert renew.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/security.md#renew-certificates

      - alert: RingfortCertificateEndsSoon
        expr: ringfort_tls_expiry_seconds < 2 * 86400
        labels: {severity: critical}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within two days."
          description: Run kvctl cert renew now. Other nodes and clients refuse an expired certificate.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/security.md#renew-certificates

      - alert: RingfortCertificateReloadFails
        expr: increase(ringfort_tls_reload_failures_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use its new certificate files."
          description: Read its log and repair the files before it restarts.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#certificate_not_loaded

      - alert: RingfortPermissionsOutdated
        expr: |
          ringfort_access_version
          < on (job) group_left max by (job) (ringfort_access_version offset 2m)
          and ringfort_node_serving == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} applies outdated users and roles."
          description: Revoked permissions may still work there. Check its connections to the other nodes.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/access.md#revoke-permissions

      - alert: RingfortVersionsDiffer
        expr: count by (job) (count by (job, version) (ringfort_build_info)) > 1
        for: 12h
        labels: {severity: warning}
        annotations:
          summary: "The nodes have run different versions for twelve hours."
          description: Finish the upgrade or roll it back.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/operate/upgrade.md#upgrade-a-cluster

  # A disconnected node has an outdated copy, so these rules use the newest times and the median limit.
  - name: ringfort-backups
    rules:
      - alert: RingfortBackupOverdue
        expr: min by (job) (ringfort_backup_age_seconds) > quantile by (job) (0.5, ringfort_backup_max_age_seconds)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The last restorable backup is too old."
          description: Run kvctl backup schedule show to see the cause.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#backup_overdue

      - alert: RingfortBackupScheduleGone
        expr: >-
          max by (job) (ringfort_backup_schedule_lost) > 0
          or (count by (job) (count_over_time(ringfort_backup_age_seconds[1d])) unless count by (job) (ringfort_backup_age_seconds))
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "The backup schedule has disappeared."
          description: Unless it was removed on purpose, run kvctl backup schedule set.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#backup_schedule_lost

      - alert: RingfortBackupFailing
        expr: max by (job) (ringfort_backup_failing_tasks) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A task of the backup schedule keeps failing."
          description: Run kvctl backup schedule show to see the error.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#backup_failing

      - alert: RingfortBackupChangesBehind
        expr: time() - max by (job) (ringfort_backup_changes_timestamp_seconds) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The continuous backup has stopped recording changes."
          description: Run kvctl cluster status. Recording needs the location and every shard.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#backup_failing

      - alert: RingfortBackupLocationUnusable
        expr: sum by (job) (ringfort_backup_location_unusable) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} nodes cannot use the backup location."
          description: Run kvctl backup schedule show to see which ones, and why.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#backup_location_unusable

  - name: ringfort-standby
    rules:
      - alert: RingfortStandbyBehind
        expr: min by (job) (ringfort_standby_lag_seconds) > max by (job) (ringfort_standby_max_lag_seconds)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The standby is behind its primary."
          description: Run kvctl standby status here, and kvctl backup schedule show on the primary.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#standby_behind

      - alert: RingfortRoleUnconfirmed
        expr: max by (job) (ringfort_primary_unconfirmed_seconds) > 30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A node would not notice a promoted standby."
          description: Check the backup location, and the links between the nodes.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#role_unconfirmed

      - alert: RingfortPrimaryLeaseExpired
        expr: max by (job) (ringfort_primary_lease_expired) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A node refuses clients because the primary's lease has expired."
          description: Make the backup location reachable. Run kvctl standby status for details.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#primary_lease_expired

      - alert: RingfortPrimaryLeaseUnsettled
        expr: max by (job) (ringfort_primary_lease_unsettled) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The primary and its location disagree about the lease."
          description: Repeat kvctl standby lease.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#primary_lease_unsettled

      - alert: RingfortStandbyStopped
        expr: max by (job) (ringfort_standby_stopped) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The standby has stopped following its primary."
          description: Run kvctl standby status to see the cause.
          runbook_url: https://github.com/ringfort/ringfort/blob/main/docs/troubleshooting.md#standby_stopped
