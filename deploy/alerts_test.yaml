# Tests of alerts.yaml for promtool: make alerts-check. Each alert has a case in which it fires
# exactly once, and a harmless but similar case in which it never fires.
rule_files: [alerts.yaml]
tests:
  - name: RingfortNodeDown fires when a node stops answering
    interval: 1m
    input_series:
      - {series: 'up{job="ringfort",instance="n1"}', values: '1x5 0x55'}
      - {series: 'up{job="ringfort",instance="n2"}', values: '1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortNodeDown",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortNodeDown is quiet when a node restarts
    interval: 1m
    input_series:
      - {series: 'up{job="ringfort",instance="n1"}', values: '1x5 0 0 1x53'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortNodeDown",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortNodeDown is quiet when only a cordoned node is down
    interval: 1m
    input_series:
      - {series: 'up{job="ringfort",instance="n1"}', values: '0x60'}
      - {series: 'up{job="ringfort",instance="n2"}', values: '1x60'}
      - {series: 'ringfort_gossip_members_known{job="ringfort",instance="n3"}', values: '3x60'}
      - {series: 'ringfort_gossip_members_alive{job="ringfort",instance="n3"}', values: '2x60'}
      - {series: 'ringfort_gossip_members_in_maintenance{job="ringfort",instance="n3"}', values: '1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname=~"RingfortNodeDown|RingfortMemberUnreachable",alertstate="firing"})
        eval_time: 1h
        exp_samples: []

  - name: RingfortNodeDown fires when the cordon expires
    interval: 1m
    input_series:
      - {series: 'up{job="ringfort",instance="n1"}', values: '0x60'}
      - {series: 'up{job="ringfort",instance="n2"}', values: '1x60'}
      - {series: 'ringfort_gossip_members_known{job="ringfort",instance="n3"}', values: '3x60'}
      - {series: 'ringfort_gossip_members_alive{job="ringfort",instance="n3"}', values: '2x60'}
      - {series: 'ringfort_gossip_members_in_maintenance{job="ringfort",instance="n3"}', values: '1x30 0x29'}
    promql_expr_test:
      - expr: count(ALERTS{alertname=~"RingfortNodeDown|RingfortMemberUnreachable",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 2}]

  - name: RingfortNodeDown fires when a second node fails during a cordon
    interval: 1m
    input_series:
      - {series: 'up{job="ringfort",instance="n1"}', values: '0x60'}
      - {series: 'up{job="ringfort",instance="n2"}', values: '0x60'}
      - {series: 'ringfort_gossip_members_known{job="ringfort",instance="n3"}', values: '3x60'}
      - {series: 'ringfort_gossip_members_alive{job="ringfort",instance="n3"}', values: '1x60'}
      - {series: 'ringfort_gossip_members_in_maintenance{job="ringfort",instance="n3"}', values: '1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname=~"RingfortNodeDown|RingfortMemberUnreachable",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 3}]

  - name: RingfortNoNodeServing fires when all nodes disappear
    interval: 1m
    input_series:
      - {series: 'ringfort_node_serving{job="ringfort",instance="n1"}', values: '1x5 stale'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortNoNodeServing",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortNoNodeServing is quiet when one node remains
    interval: 1m
    input_series:
      - {series: 'ringfort_node_serving{job="ringfort",instance="n1"}', values: '1x5 stale'}
      - {series: 'ringfort_node_serving{job="ringfort",instance="n2"}', values: '1x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortNoNodeServing",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortNodeNotServing fires when a node never joins
    interval: 1m
    input_series:
      - {series: 'ringfort_node_serving{job="ringfort",instance="n1"}', values: '0x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortNodeNotServing",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortNodeNotServing is quiet when a node joins after five minutes
    interval: 1m
    input_series:
      - {series: 'ringfort_node_serving{job="ringfort",instance="n1"}', values: '0x5 1x55'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortNodeNotServing",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortNodeRestarting fires when a node crashes every ten minutes
    interval: 1m
    input_series:
      - {series: 'ringfort_node_uptime_seconds{job="ringfort",instance="n1"}', values: '0+60x9 0+60x9 0+60x9 0+60x9 0+60x9 0+60x9 0+60x9'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortNodeRestarting",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortNodeRestarting is quiet when a node is upgraded and rolled back
    interval: 1m
    input_series:
      - {series: 'ringfort_node_uptime_seconds{job="ringfort",instance="n1"}', values: '9000+60x9 0+60x9 0+60x40'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortNodeRestarting",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortMemberUnreachable fires when two nodes miss the third
    interval: 1m
    input_series:
      - {series: 'ringfort_gossip_members_known{job="ringfort",instance="n1"}', values: '3x60'}
      - {series: 'ringfort_gossip_members_alive{job="ringfort",instance="n1"}', values: '2x60'}
      - {series: 'ringfort_gossip_members_known{job="ringfort",instance="n2"}', values: '3x60'}
      - {series: 'ringfort_gossip_members_alive{job="ringfort",instance="n2"}', values: '2x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortMemberUnreachable",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortMemberUnreachable is quiet when a member restarts
    interval: 1m
    input_series:
      - {series: 'ringfort_gossip_members_known{job="ringfort",instance="n1"}', values: '3x60'}
      - {series: 'ringfort_gossip_members_alive{job="ringfort",instance="n1"}', values: '3x5 2x2 3x52'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortMemberUnreachable",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortLinkDown fires when a link stays down
    interval: 1m
    input_series:
      - {series: 'ringfort_peer_link_up{job="ringfort",instance="n1",peer="n2"}', values: '1x5 0x55'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortLinkDown",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortLinkDown fires when a link fails every minute
    interval: 1m
    input_series:
      - {series: 'ringfort_peer_link_up{job="ringfort",instance="n1",peer="n2"}', values: '1x60'}
      - {series: 'ringfort_peer_link_failures_total{job="ringfort",instance="n1",peer="n2"}', values: '0+1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortLinkDown",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortLinkDown is quiet when a node restarts
    interval: 1m
    input_series:
      - {series: 'ringfort_peer_link_up{job="ringfort",instance="n1",peer="n2"}', values: '1x5 0 0 1x53'}
      - {series: 'ringfort_peer_link_failures_total{job="ringfort",instance="n1",peer="n2"}', values: '0x5 1x55'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortLinkDown",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortLinkDown is quiet when a cordoned node is down
    interval: 1m
    input_series:
      - {series: 'ringfort_peer_link_up{job="ringfort",instance="n1",peer="n2"}', values: '0x60'}
      - {series: 'ringfort_peer_cordoned{job="ringfort",instance="n1",peer="n2"}', values: '1x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortLinkDown",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortLinkSlow fires when a link is mostly slow
    interval: 1m
    input_series:
      - {series: 'ringfort_peer_link_slow{job="ringfort",instance="n1",peer="n2"}', values: '0x40 1x16 0 1 1'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortLinkSlow",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortLinkSlow is quiet when a link is briefly congested
    interval: 1m
    input_series:
      - {series: 'ringfort_peer_link_slow{job="ringfort",instance="n1",peer="n2"}', values: '0x20 1 1 0x40'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortLinkSlow",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortGossipBlocked fires when the port stays closed
    interval: 1m
    input_series:
      - {series: 'ringfort_gossip_blocked{job="ringfort",instance="n1"}', values: '0x5 1x55'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortGossipBlocked",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortGossipBlocked is quiet when gossip returns
    interval: 1m
    input_series:
      - {series: 'ringfort_gossip_blocked{job="ringfort",instance="n1"}', values: '0x5 1 1 0x53'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortGossipBlocked",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortNoLeader fires when two shards lose their quorum
    interval: 1m
    input_series:
      - {series: 'ringfort_shard_no_quorum_seconds{job="ringfort",instance="n1",shard="2"}', values: '0+60x60'}
      - {series: 'ringfort_shard_no_quorum_seconds{job="ringfort",instance="n1",shard="3"}', values: '0+60x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortNoLeader",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortNoLeader is quiet when one replica is cut off
    interval: 1m
    input_series:
      - {series: 'ringfort_shard_no_quorum_seconds{job="ringfort",instance="n1",shard="2"}', values: '0+60x60'}
      - {series: 'ringfort_shard_no_quorum_seconds{job="ringfort",instance="n2",shard="2"}', values: '0x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortNoLeader",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortShardDown fires when a leader does not serve
    interval: 1m
    input_series:
      - {series: 'ringfort_shard_ready{job="ringfort",instance="n1",shard="2"}', values: '0x60'}
      - {series: 'ringfort_shard_no_quorum_seconds{job="ringfort",instance="n1",shard="2"}', values: '0x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortShardDown",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortShardDown is quiet when one shard holds an election and another has no quorum
    interval: 1m
    input_series:
      - {series: 'ringfort_shard_ready{job="ringfort",instance="n1",shard="2"}', values: '1x5 0 1x54'}
      - {series: 'ringfort_shard_ready{job="ringfort",instance="n1",shard="3"}', values: '0x60'}
      - {series: 'ringfort_shard_no_quorum_seconds{job="ringfort",instance="n1",shard="3"}', values: '60+60x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortShardDown",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortRequestsFail fires when a tenth of the operations fail among many redirects
    interval: 1m
    input_series:
      - {series: 'ringfort_kv_operations_total{job="ringfort",instance="n1",op="put",result="ok"}', values: '0+900x60'}
      - {series: 'ringfort_kv_operations_total{job="ringfort",instance="n1",op="put",result="unavailable"}', values: '0+100x60'}
      - {series: 'ringfort_kv_operations_total{job="ringfort",instance="n1",op="put",result="not_leader"}', values: '0+9000x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortRequestsFail",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortRequestsFail is quiet when operations are forwarded, conditions fail and a leader changes once
    interval: 1m
    input_series:
      - {series: 'ringfort_kv_operations_total{job="ringfort",instance="n1",op="put",result="ok"}', values: '0+900x60'}
      - {series: 'ringfort_kv_operations_total{job="ringfort",instance="n1",op="put",result="not_leader"}', values: '0+1800x60'}
      - {series: 'ringfort_kv_operations_total{job="ringfort",instance="n1",op="put",result="condition_failed"}', values: '0+900x60'}
      - {series: 'ringfort_kv_operations_total{job="ringfort",instance="n1",op="put",result="unavailable"}', values: '0x10 600x50'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortRequestsFail",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortInternalErrors fires when one operation fails
    interval: 1m
    input_series:
      - {series: 'ringfort_kv_operations_total{job="ringfort",instance="n1",op="put",result="internal_error"}', values: '0x50 1x10'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortInternalErrors",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortInternalErrors is quiet when the error is old
    interval: 1m
    input_series:
      - {series: 'ringfort_kv_operations_total{job="ringfort",instance="n1",op="put",result="internal_error"}', values: '1x60'}
      - {series: 'ringfort_kv_operations_total{job="ringfort",instance="n1",op="put",result="invalid_request"}', values: '0+9x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortInternalErrors",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortRequestsSlow fires when a tenth of the writes are slow
    interval: 1m
    input_series:
      - {series: 'ringfort_kv_operation_duration_seconds_bucket{job="ringfort",instance="n1",path="write",le="0.0064"}', values: '0+90x60'}
      - {series: 'ringfort_kv_operation_duration_seconds_bucket{job="ringfort",instance="n1",path="write",le="3.2768"}', values: '0+100x60'}
      - {series: 'ringfort_kv_operation_duration_seconds_bucket{job="ringfort",instance="n1",path="write",le="+Inf"}', values: '0+100x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortRequestsSlow",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortRequestsSlow is quiet when only failures are slow
    interval: 1m
    input_series:
      - {series: 'ringfort_kv_operation_duration_seconds_bucket{job="ringfort",instance="n1",path="write",le="0.0064"}', values: '0+100x60'}
      - {series: 'ringfort_kv_operation_duration_seconds_bucket{job="ringfort",instance="n1",path="write",le="3.2768"}', values: '0+100x60'}
      - {series: 'ringfort_kv_operation_duration_seconds_bucket{job="ringfort",instance="n1",path="write",le="+Inf"}', values: '0+100x60'}
      - {series: 'ringfort_kv_operation_duration_seconds_bucket{job="ringfort",instance="n1",path="failure",le="0.0064"}', values: '0x60'}
      - {series: 'ringfort_kv_operation_duration_seconds_bucket{job="ringfort",instance="n1",path="failure",le="3.2768"}', values: '0+100x60'}
      - {series: 'ringfort_kv_operation_duration_seconds_bucket{job="ringfort",instance="n1",path="failure",le="+Inf"}', values: '0+100x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortRequestsSlow",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortReadersLoseSnapshots fires when one read misses every minute
    interval: 1m
    input_series:
      - {series: 'ringfort_kept_snapshot_limit_misses_total{job="ringfort",instance="n1"}', values: '0+1x60'}
      - {series: 'ringfort_kept_snapshots_refused_total{job="ringfort",instance="n1"}', values: '0x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortReadersLoseSnapshots",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortReadersLoseSnapshots is quiet after one burst
    interval: 1m
    input_series:
      - {series: 'ringfort_kept_snapshot_limit_misses_total{job="ringfort",instance="n1"}', values: '0x20 50x40'}
      - {series: 'ringfort_kept_snapshots_refused_total{job="ringfort",instance="n1"}', values: '0x20 5x40'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortReadersLoseSnapshots",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortOverloaded fires when 5% are rejected
    interval: 1m
    input_series:
      - {series: 'ringfort_kv_refused_overloaded_total{job="ringfort",instance="n1"}', values: '0+50x60'}
      - {series: 'ringfort_kv_operations_received_total{job="ringfort",instance="n1"}', values: '0+1000x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortOverloaded",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortOverloaded is quiet when a burst and then a few are rejected
    interval: 1m
    input_series:
      - {series: 'ringfort_kv_refused_overloaded_total{job="ringfort",instance="n1"}', values: '0x10 600+1x50'}
      - {series: 'ringfort_kv_operations_received_total{job="ringfort",instance="n1"}', values: '0+1000x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortOverloaded",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortMemoryFull fires when rejections continue
    interval: 1m
    input_series:
      - {series: 'ringfort_kv_refused_memory_total{job="ringfort",instance="n1"}', values: '0+1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortMemoryFull",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortMemoryFull is quiet when there is one burst
    interval: 1m
    input_series:
      - {series: 'ringfort_kv_refused_memory_total{job="ringfort",instance="n1"}', values: '0x10 600x50'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortMemoryFull",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortConnectionsRefused fires when refusals continue
    interval: 1m
    input_series:
      - {series: 'ringfort_port_connections_refused_total{job="ringfort",instance="n1",port="redis"}', values: '0+1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortConnectionsRefused",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortConnectionsRefused is quiet when there is one burst
    interval: 1m
    input_series:
      - {series: 'ringfort_port_connections_refused_total{job="ringfort",instance="n1",port="redis"}', values: '0x10 600x50'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortConnectionsRefused",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortUserAtLimit fires when refusals continue
    interval: 1m
    input_series:
      - {series: 'ringfort_user_refused_total{job="ringfort",instance="n1",user="app",limit="rate"}', values: '0+1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortUserAtLimit",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortUserAtLimit is quiet when there is one burst
    interval: 1m
    input_series:
      - {series: 'ringfort_user_refused_total{job="ringfort",instance="n1",user="app",limit="rate"}', values: '0x10 600x50'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortUserAtLimit",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortQuotaNearlyFull fires when a prefix stays near its limit
    interval: 1m
    input_series:
      - {series: 'ringfort_quota_used_bytes{job="ringfort",instance="n1",database="0",prefix="app/"}', values: '93x60'}
      - {series: 'ringfort_quota_limit_bytes{job="ringfort",instance="n1",database="0",prefix="app/"}', values: '100x60'}
      - {series: 'ringfort_quota_exceeded{job="ringfort",instance="n1",database="0",prefix="app/"}', values: '0x60'}
      - {series: 'ringfort_quota_used_bytes{job="ringfort",instance="n2",database="0",prefix="app/"}', values: '93x60'}
      - {series: 'ringfort_quota_limit_bytes{job="ringfort",instance="n2",database="0",prefix="app/"}', values: '100x60'}
      - {series: 'ringfort_quota_exceeded{job="ringfort",instance="n2",database="0",prefix="app/"}', values: '0x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortQuotaNearlyFull",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortQuotaNearlyFull is quiet when the usage is high only briefly
    interval: 1m
    input_series:
      - {series: 'ringfort_quota_used_bytes{job="ringfort",instance="n1",database="0",prefix="app/"}', values: '60x20 95x2 60x37'}
      - {series: 'ringfort_quota_limit_bytes{job="ringfort",instance="n1",database="0",prefix="app/"}', values: '100x60'}
      - {series: 'ringfort_quota_exceeded{job="ringfort",instance="n1",database="0",prefix="app/"}', values: '0x60'}
      - {series: 'ringfort_quota_used_bytes{job="ringfort",instance="n2",database="0",prefix="app/"}', values: '60x20 95x2 60x37'}
      - {series: 'ringfort_quota_limit_bytes{job="ringfort",instance="n2",database="0",prefix="app/"}', values: '100x60'}
      - {series: 'ringfort_quota_exceeded{job="ringfort",instance="n2",database="0",prefix="app/"}', values: '0x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortQuotaNearlyFull",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortQuotaNearlyFull is quiet when the quota evicts
    interval: 1m
    input_series:
      - {series: 'ringfort_quota_used_bytes{job="ringfort",instance="n1",database="0",prefix="app/"}', values: '93x60'}
      - {series: 'ringfort_quota_limit_bytes{job="ringfort",instance="n1",database="0",prefix="app/"}', values: '100x60'}
      - {series: 'ringfort_quota_exceeded{job="ringfort",instance="n1",database="0",prefix="app/"}', values: '0x60'}
      - {series: 'ringfort_quota_evicting{job="ringfort",instance="n1",database="0",prefix="app/"}', values: '1x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortQuotaNearlyFull",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortQuotaExceeded fires when writes are refused
    interval: 1m
    input_series:
      - {series: 'ringfort_quota_used_bytes{job="ringfort",instance="n1",database="0",prefix="app/"}', values: '120x60'}
      - {series: 'ringfort_quota_limit_bytes{job="ringfort",instance="n1",database="0",prefix="app/"}', values: '100x60'}
      - {series: 'ringfort_quota_exceeded{job="ringfort",instance="n1",database="0",prefix="app/"}', values: '1x60'}
      - {series: 'ringfort_quota_used_bytes{job="ringfort",instance="n2",database="0",prefix="app/"}', values: '120x60'}
      - {series: 'ringfort_quota_limit_bytes{job="ringfort",instance="n2",database="0",prefix="app/"}', values: '100x60'}
      - {series: 'ringfort_quota_exceeded{job="ringfort",instance="n2",database="0",prefix="app/"}', values: '1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortQuotaExceeded",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortQuotaExceeded is quiet when the prefix is only nearly full
    interval: 1m
    input_series:
      - {series: 'ringfort_quota_used_bytes{job="ringfort",instance="n1",database="0",prefix="app/"}', values: '99x60'}
      - {series: 'ringfort_quota_limit_bytes{job="ringfort",instance="n1",database="0",prefix="app/"}', values: '100x60'}
      - {series: 'ringfort_quota_exceeded{job="ringfort",instance="n1",database="0",prefix="app/"}', values: '0x60'}
      - {series: 'ringfort_quota_used_bytes{job="ringfort",instance="n2",database="0",prefix="app/"}', values: '99x60'}
      - {series: 'ringfort_quota_limit_bytes{job="ringfort",instance="n2",database="0",prefix="app/"}', values: '100x60'}
      - {series: 'ringfort_quota_exceeded{job="ringfort",instance="n2",database="0",prefix="app/"}', values: '0x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortQuotaExceeded",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortNamespaceNearlyFull fires when a namespace stays near its quota
    interval: 1m
    input_series:
      - {series: 'ringfort_namespace_used_bytes{job="ringfort",instance="n1",etcd_namespace="a"}', values: '93x60'}
      - {series: 'ringfort_namespace_quota_bytes{job="ringfort",instance="n1",etcd_namespace="a"}', values: '100x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortNamespaceNearlyFull",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortNamespaceNearlyFull is quiet when a compaction soon frees space
    interval: 1m
    input_series:
      - {series: 'ringfort_namespace_used_bytes{job="ringfort",instance="n1",etcd_namespace="a"}', values: '60x20 95x2 60x37'}
      - {series: 'ringfort_namespace_quota_bytes{job="ringfort",instance="n1",etcd_namespace="a"}', values: '100x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortNamespaceNearlyFull",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortNamespaceFull fires when puts are refused
    interval: 1m
    input_series:
      - {series: 'ringfort_namespace_used_bytes{job="ringfort",instance="n1",etcd_namespace="a"}', values: '100x60'}
      - {series: 'ringfort_namespace_quota_bytes{job="ringfort",instance="n1",etcd_namespace="a"}', values: '100x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortNamespaceFull",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortNamespaceFull is quiet without a quota
    interval: 1m
    input_series:
      - {series: 'ringfort_namespace_used_bytes{job="ringfort",instance="n1",etcd_namespace="a"}', values: '500x60'}
      - {series: 'ringfort_namespace_quota_bytes{job="ringfort",instance="n1",etcd_namespace="a"}', values: '0x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortNamespaceFull",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortLeaseHolderDelaysWrites fires when a client keeps answering late
    interval: 1m
    input_series:
      - {series: 'ringfort_lease_revocations_overdue_total{job="ringfort",instance="n1"}', values: '0+1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortLeaseHolderDelaysWrites",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortLeaseHolderDelaysWrites is quiet when a client crashes
    interval: 1m
    input_series:
      - {series: 'ringfort_lease_revocations_overdue_total{job="ringfort",instance="n1"}', values: '0x10 1x50'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortLeaseHolderDelaysWrites",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortLocksStuck fires when a lock keeps aging
    interval: 1m
    input_series:
      - {series: 'ringfort_txn_oldest_lock_age_seconds{job="ringfort",instance="n1"}', values: '0x10 20+60x5'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortLocksStuck",alertstate="firing"})
        eval_time: 13m
        exp_samples: [{value: 1}]

  - name: RingfortLocksStuck is quiet when there are always locks and some wait for a failover
    interval: 1m
    input_series:
      - {series: 'ringfort_txn_oldest_lock_age_seconds{job="ringfort",instance="n1"}', values: '0.01x20 4 0.01x20 6 0.01x20'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortLocksStuck",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortReplicasDiverged fires when a verification finds a difference
    interval: 1m
    input_series:
      - {series: 'ringfort_node_replicas_diverged{job="ringfort",instance="n1"}', values: '0x60'}
      - {series: 'ringfort_verify_shards_inconsistent{job="ringfort",instance="n1"}', values: '1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortReplicasDiverged",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortReplicasDiverged is quiet when the replicas agree
    interval: 1m
    input_series:
      - {series: 'ringfort_node_replicas_diverged{job="ringfort",instance="n1"}', values: '0x60'}
      - {series: 'ringfort_verify_shards_inconsistent{job="ringfort",instance="n1"}', values: '0x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortReplicasDiverged",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortQuarantined fires when a replica stays quarantined
    interval: 1m
    input_series:
      - {series: 'ringfort_raft_replicas_quarantined{job="ringfort",instance="n1"}', values: '1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortQuarantined",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortQuarantined is quiet when the cluster replaces the replica
    interval: 1m
    input_series:
      - {series: 'ringfort_raft_replicas_quarantined{job="ringfort",instance="n1"}', values: '0x5 1x9 0x45'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortQuarantined",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortCommitLag fires when an entry stays uncommitted
    interval: 1m
    input_series:
      - {series: 'ringfort_shard_commit_lag_entries{job="ringfort",instance="n1",shard="2"}', values: '1x60'}
      - {series: 'ringfort_shard_leader{job="ringfort",instance="n1",shard="2"}', values: '1x60'}
      - {series: 'ringfort_shard_commit_index{job="ringfort",instance="n1",shard="2"}', values: '7x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortCommitLag",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortCommitLag is quiet when a busy shard always has an entry in flight
    interval: 1m
    input_series:
      - {series: 'ringfort_shard_commit_lag_entries{job="ringfort",instance="n1",shard="2"}', values: '1x60'}
      - {series: 'ringfort_shard_leader{job="ringfort",instance="n1",shard="2"}', values: '1x60'}
      - {series: 'ringfort_shard_commit_index{job="ringfort",instance="n1",shard="2"}', values: '7+900x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortCommitLag",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortReplicasLag fires when a follower stays some seconds behind
    interval: 1m
    input_series:
      - {series: 'ringfort_shard_caught_up{job="ringfort",instance="n2",shard="2"}', values: '0x60'}
      - {series: 'ringfort_shard_ready{job="ringfort",instance="n2",shard="2"}', values: '1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortReplicasLag",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortReplicasLag is quiet when a node catches up after a restart, or a shard has no leader
    interval: 1m
    input_series:
      - {series: 'ringfort_shard_caught_up{job="ringfort",instance="n2",shard="2"}', values: '0x10 1x50'}
      - {series: 'ringfort_shard_ready{job="ringfort",instance="n2",shard="2"}', values: '1x60'}
      - {series: 'ringfort_shard_caught_up{job="ringfort",instance="n3",shard="3"}', values: '0x60'}
      - {series: 'ringfort_shard_ready{job="ringfort",instance="n3",shard="3"}', values: '0x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortReplicasLag",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortFrequentElections fires when there is an election every minute
    interval: 1m
    input_series:
      - {series: 'ringfort_raft_elections_won_total{job="ringfort",instance="n1"}', values: '0+1x60'}
      - {series: 'ringfort_node_uptime_seconds{job="ringfort",instance="n1"}', values: '9000+60x60'}
      - {series: 'ringfort_placement_moved_bytes_total{job="ringfort",instance="n1"}', values: '0x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortFrequentElections",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortFrequentElections is quiet when a failover moves 341 leaders
    interval: 1m
    input_series:
      - {series: 'ringfort_raft_elections_won_total{job="ringfort",instance="n1"}', values: '0x10 341x50'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortFrequentElections",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortFrequentElections is quiet when nodes restart one after another
    interval: 1m
    input_series:
      - {series: 'ringfort_raft_elections_won_total{job="ringfort",instance="n1"}', values: '0+50x60'}
      - {series: 'ringfort_node_uptime_seconds{job="ringfort",instance="n1"}', values: '0+60x60'}
      - {series: 'ringfort_node_uptime_seconds{job="ringfort",instance="n2"}', values: '9000+60x14 0+60x45'}
      - {series: 'ringfort_node_uptime_seconds{job="ringfort",instance="n3"}', values: '9000+60x29 0+60x30'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortFrequentElections",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortFrequentElections is quiet when replicas move
    interval: 1m
    input_series:
      - {series: 'ringfort_raft_elections_won_total{job="ringfort",instance="n1"}', values: '0+1x60'}
      - {series: 'ringfort_placement_moved_bytes_total{job="ringfort",instance="n1"}', values: '0+9000x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortFrequentElections",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortWatchdogActs fires when the watchdog acts every minute
    interval: 1m
    input_series:
      - {series: 'ringfort_raft_watchdog_actions_total{job="ringfort",instance="n1",cure="commit_stall"}', values: '0+1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortWatchdogActs",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortWatchdogActs is quiet when the watchdog acts once
    interval: 1m
    input_series:
      - {series: 'ringfort_raft_watchdog_actions_total{job="ringfort",instance="n1",cure="commit_stall"}', values: '0x10 1x50'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortWatchdogActs",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortSnapshotsFail fires when every snapshot fails
    interval: 1m
    input_series:
      - {series: 'ringfort_snapshot_sends_failed_total{job="ringfort",instance="n1"}', values: '0+1x60'}
      - {series: 'ringfort_snapshots_sent_total{job="ringfort",instance="n1"}', values: '0x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortSnapshotsFail",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortSnapshotsFail is quiet when some snapshots succeed
    interval: 1m
    input_series:
      - {series: 'ringfort_snapshot_sends_failed_total{job="ringfort",instance="n1"}', values: '0+1x60'}
      - {series: 'ringfort_snapshots_sent_total{job="ringfort",instance="n1"}', values: '0+1x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortSnapshotsFail",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortMovesStuck fires when no node can take a replica
    interval: 1m
    input_series:
      - {series: 'ringfort_placement_moves_stuck{job="ringfort",instance="n1"}', values: '1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortMovesStuck",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortMovesStuck is quiet when a node is added in time
    interval: 1m
    input_series:
      - {series: 'ringfort_placement_moves_stuck{job="ringfort",instance="n1"}', values: '1x9 0x50'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortMovesStuck",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortVerificationOverdue fires when a result is four days old
    interval: 1m
    input_series:
      - {series: 'ringfort_verify_oldest_age_seconds{job="ringfort",instance="n1"}', values: '345600+60x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortVerificationOverdue",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortVerificationOverdue is quiet when a result is a day old
    interval: 1m
    input_series:
      - {series: 'ringfort_verify_oldest_age_seconds{job="ringfort",instance="n1"}', values: '86400+60x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortVerificationOverdue",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortDamage fires when a block is corrupt
    interval: 1m
    input_series:
      - {series: 'ringfort_pebble_corruptions_total{job="ringfort",instance="n1",db="state"}', values: '0x30 1x30'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortDamage",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortDamage is quiet when the damage is old
    interval: 1m
    input_series:
      - {series: 'ringfort_pebble_corruptions_total{job="ringfort",instance="n1",db="state"}', values: '1x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortDamage",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortDiskSilent fires when a sync never ends
    interval: 1m
    input_series:
      - {series: 'ringfort_disk_silent{job="ringfort",instance="n1"}', values: '0x60'}
      - {series: 'ringfort_log_oldest_pending_sync_seconds{job="ringfort",instance="n1"}', values: '0+60x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortDiskSilent",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortDiskSilent is quiet when the disk recovers at once
    interval: 1m
    input_series:
      - {series: 'ringfort_disk_silent{job="ringfort",instance="n1"}', values: '0x5 1 0x54'}
      - {series: 'ringfort_log_oldest_pending_sync_seconds{job="ringfort",instance="n1"}', values: '0x5 3 0x54'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortDiskSilent",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortDiskStalled fires when the disk stalls between two scrapes
    interval: 1m
    input_series:
      - {series: 'ringfort_disk_silences_total{job="ringfort",instance="n1"}', values: '0x50 1x10'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortDiskStalled",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortDiskStalled is quiet when the stall is old
    interval: 1m
    input_series:
      - {series: 'ringfort_disk_silences_total{job="ringfort",instance="n1"}', values: '1x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortDiskStalled",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortDiskSlow fires when a tenth of the syncs are slow
    interval: 1m
    input_series:
      - {series: 'ringfort_log_sync_duration_seconds_bucket{job="ringfort",instance="n1",le="0.0064"}', values: '0+90x60'}
      - {series: 'ringfort_log_sync_duration_seconds_bucket{job="ringfort",instance="n1",le="3.2768"}', values: '0+100x60'}
      - {series: 'ringfort_log_sync_duration_seconds_bucket{job="ringfort",instance="n1",le="+Inf"}', values: '0+100x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortDiskSlow",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortDiskSlow is quiet when syncs are slow for a minute
    interval: 1m
    input_series:
      - {series: 'ringfort_log_sync_duration_seconds_bucket{job="ringfort",instance="n1",le="0.0064"}', values: '0+100x9 900+100x50'}
      - {series: 'ringfort_log_sync_duration_seconds_bucket{job="ringfort",instance="n1",le="3.2768"}', values: '0+100x60'}
      - {series: 'ringfort_log_sync_duration_seconds_bucket{job="ringfort",instance="n1",le="+Inf"}', values: '0+100x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortDiskSlow",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortDiskFillsWithinADay fires when a mostly full disk fills steadily
    interval: 1m
    input_series:
      - {series: 'ringfort_disk_free_bytes{job="ringfort",instance="n1"}', values: '3000-5x60'}
      - {series: 'ringfort_disk_low_bytes{job="ringfort",instance="n1"}', values: '100x60'}
      - {series: 'ringfort_disk_size_bytes{job="ringfort",instance="n1"}', values: '10000x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortDiskFillsWithinADay",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortDiskFillsWithinADay is quiet when an import starts on an empty disk
    interval: 1m
    input_series:
      - {series: 'ringfort_disk_free_bytes{job="ringfort",instance="n1"}', values: '9000-20x90'}
      - {series: 'ringfort_disk_low_bytes{job="ringfort",instance="n1"}', values: '100x90'}
      - {series: 'ringfort_disk_size_bytes{job="ringfort",instance="n1"}', values: '10000x90'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortDiskFillsWithinADay",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortDiskFilling fires when free space nears the threshold
    interval: 1m
    input_series:
      - {series: 'ringfort_disk_free_bytes{job="ringfort",instance="n1"}', values: '150x60'}
      - {series: 'ringfort_disk_low_bytes{job="ringfort",instance="n1"}', values: '100x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortDiskFilling",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortDiskFilling fires when few inodes are free
    interval: 1m
    input_series:
      - {series: 'ringfort_disk_free_inodes{job="ringfort",instance="n1"}', values: '400x60'}
      - {series: 'ringfort_disk_low_inodes{job="ringfort",instance="n1"}', values: '256x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortDiskFilling",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortDiskFilling is quiet when a compaction briefly takes the space
    interval: 1m
    input_series:
      - {series: 'ringfort_disk_free_bytes{job="ringfort",instance="n1"}', values: '900x9 150x2 900x47'}
      - {series: 'ringfort_disk_low_bytes{job="ringfort",instance="n1"}', values: '100x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortDiskFilling",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortDiskLow fires when space is low
    interval: 1m
    input_series:
      - {series: 'ringfort_disk_space_level{job="ringfort",instance="n1"}', values: '1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortDiskLow",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortDiskLow is quiet when space is low for one scrape
    interval: 1m
    input_series:
      - {series: 'ringfort_disk_space_level{job="ringfort",instance="n1"}', values: '0x5 1 0x54'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortDiskLow",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortCompactionsFail fires when errors continue
    interval: 1m
    input_series:
      - {series: 'ringfort_pebble_background_errors_total{job="ringfort",instance="n1",db="state"}', values: '0+1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortCompactionsFail",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortCompactionsFail is quiet when one compaction fails
    interval: 1m
    input_series:
      - {series: 'ringfort_pebble_background_errors_total{job="ringfort",instance="n1",db="state"}', values: '0x10 1x50'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortCompactionsFail",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortWritesStall fires when writes stall a tenth of the time
    interval: 1m
    input_series:
      - {series: 'ringfort_pebble_write_stall_seconds_total{job="ringfort",instance="n1",db="state"}', values: '0+6x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortWritesStall",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortWritesStall is quiet when writes stall once
    interval: 1m
    input_series:
      - {series: 'ringfort_pebble_write_stall_seconds_total{job="ringfort",instance="n1",db="state"}', values: '0x10 9x50'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortWritesStall",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortPressed fires when throttling goes on and off
    interval: 1m
    input_series:
      - {series: 'ringfort_raft_pressed{job="ringfort",instance="n1"}', values: '0x1 1x1 0x1 1x1 0x1 1x1 0x1 1x1 0x1 1x1 0x1 1x1 0x1 1x1 0x1 1x1 0x1 1x1 0x1 1x1 0x1 1x1 0x1 1x1 0x1 1x1 0x1 1x1 0x1 1x1 0x1 1x1'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortPressed",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortPressed is quiet when writes are throttled once
    interval: 1m
    input_series:
      - {series: 'ringfort_raft_pressed{job="ringfort",instance="n1"}', values: '0x20 1 0x39'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortPressed",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortLogsFull fires when the logs stay full
    interval: 1m
    input_series:
      - {series: 'ringfort_raft_logs_full{job="ringfort",instance="n1"}', values: '1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortLogsFull",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortLogsFull is quiet when the logs are full once
    interval: 1m
    input_series:
      - {series: 'ringfort_raft_logs_full{job="ringfort",instance="n1"}', values: '0x20 1 0x39'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortLogsFull",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortCertificateEnds fires when ten days remain
    interval: 1m
    input_series:
      - {series: 'ringfort_tls_expiry_seconds{job="ringfort",instance="n1"}', values: '864000-60x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortCertificateEnds",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortCertificateEnds is quiet when twenty days remain
    interval: 1m
    input_series:
      - {series: 'ringfort_tls_expiry_seconds{job="ringfort",instance="n1"}', values: '1728000-60x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortCertificateEnds",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortCertificateEndsSoon fires when one day remains
    interval: 1m
    input_series:
      - {series: 'ringfort_tls_expiry_seconds{job="ringfort",instance="n1"}', values: '86400-60x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortCertificateEndsSoon",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortCertificateEndsSoon is quiet when ten days remain
    interval: 1m
    input_series:
      - {series: 'ringfort_tls_expiry_seconds{job="ringfort",instance="n1"}', values: '864000-60x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortCertificateEndsSoon",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortCertificateReloadFails fires when the files stay broken
    interval: 1m
    input_series:
      - {series: 'ringfort_tls_reload_failures_total{job="ringfort",instance="n1"}', values: '0+6x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortCertificateReloadFails",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortCertificateReloadFails is quiet when the files are read in the middle of a copy
    interval: 1m
    input_series:
      - {series: 'ringfort_tls_reload_failures_total{job="ringfort",instance="n1"}', values: '0x10 1x50'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortCertificateReloadFails",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortPermissionsOutdated fires when a node misses a change
    interval: 1m
    input_series:
      - {series: 'ringfort_access_version{job="ringfort",instance="n1"}', values: '4x60'}
      - {series: 'ringfort_node_serving{job="ringfort",instance="n1"}', values: '1x60'}
      - {series: 'ringfort_access_version{job="ringfort",instance="n2"}', values: '4x9 5x50'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortPermissionsOutdated",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortPermissionsOutdated is quiet when a node is scraped just before each change
    interval: 1m
    input_series:
      - {series: 'ringfort_access_version{job="ringfort",instance="n1"}', values: '4+1x60'}
      - {series: 'ringfort_node_serving{job="ringfort",instance="n1"}', values: '1x60'}
      - {series: 'ringfort_access_version{job="ringfort",instance="n2"}', values: '5+1x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortPermissionsOutdated",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortBackupOverdue fires when backups stop
    interval: 1m
    input_series:
      - {series: 'ringfort_backup_age_seconds{job="ringfort",instance="n1"}', values: '0+60x60'}
      - {series: 'ringfort_backup_max_age_seconds{job="ringfort",instance="n1"}', values: '1260x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortBackupOverdue",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortBackupOverdue is quiet when only a disconnected node has an old copy
    interval: 1m
    input_series:
      - {series: 'ringfort_backup_age_seconds{job="ringfort",instance="n1"}', values: '0+60x60'}
      - {series: 'ringfort_backup_max_age_seconds{job="ringfort",instance="n1"}', values: '1260x60'}
      - {series: 'ringfort_backup_age_seconds{job="ringfort",instance="n2"}', values: '300x60'}
      - {series: 'ringfort_backup_max_age_seconds{job="ringfort",instance="n2"}', values: '1260x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortBackupOverdue",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortBackupOverdue fires although a disconnected node has an old schedule
    interval: 1m
    input_series:
      - {series: 'ringfort_backup_age_seconds{job="ringfort",instance="n1"}', values: '0+60x60'}
      - {series: 'ringfort_backup_age_seconds{job="ringfort",instance="n2"}', values: '0+60x60'}
      - {series: 'ringfort_backup_age_seconds{job="ringfort",instance="n3"}', values: '0+60x60'}
      - {series: 'ringfort_backup_max_age_seconds{job="ringfort",instance="n1"}', values: '172860x60'}
      - {series: 'ringfort_backup_max_age_seconds{job="ringfort",instance="n2"}', values: '1260x60'}
      - {series: 'ringfort_backup_max_age_seconds{job="ringfort",instance="n3"}', values: '1260x60'}
      - {series: 'ringfort_backup_failing_tasks{job="ringfort",instance="n1"}', values: '0x60'}
      - {series: 'ringfort_backup_failing_tasks{job="ringfort",instance="n2"}', values: '1x60'}
      - {series: 'ringfort_backup_failing_tasks{job="ringfort",instance="n3"}', values: '1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortBackupOverdue",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]
      - expr: count(ALERTS{alertname="RingfortBackupFailing",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortBackupFailing fires when retries fail
    interval: 1m
    input_series:
      - {series: 'ringfort_backup_failing_tasks{job="ringfort",instance="n1"}', values: '0x30 1x30'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortBackupFailing",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortBackupFailing is quiet when a retry succeeds
    interval: 1m
    input_series:
      - {series: 'ringfort_backup_failing_tasks{job="ringfort",instance="n1"}', values: '0x10 1x5 0x45'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortBackupFailing",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortBackupChangesBehind fires when recording stops
    interval: 1m
    input_series:
      - {series: 'ringfort_backup_changes_timestamp_seconds{job="ringfort",instance="n1"}', values: '0+60x30 1800x30'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortBackupChangesBehind",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortBackupChangesBehind is quiet when only a disconnected node has an old copy
    interval: 1m
    input_series:
      - {series: 'ringfort_backup_changes_timestamp_seconds{job="ringfort",instance="n1"}', values: '0+60x60'}
      - {series: 'ringfort_backup_changes_timestamp_seconds{job="ringfort",instance="n2"}', values: '0x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortBackupChangesBehind",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortBackupLocationUnusable fires when one node lacks the mount
    interval: 1m
    input_series:
      - {series: 'ringfort_backup_location_unusable{job="ringfort",instance="n1"}', values: '0x60'}
      - {series: 'ringfort_backup_location_unusable{job="ringfort",instance="n2"}', values: '1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortBackupLocationUnusable",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortBackupLocationUnusable is quiet when the store restarts
    interval: 1m
    input_series:
      - {series: 'ringfort_backup_location_unusable{job="ringfort",instance="n1"}', values: '0x10 1x3 0x47'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortBackupLocationUnusable",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortBackupScheduleGone fires when no node reports a schedule any more
    interval: 1m
    input_series:
      - {series: 'ringfort_backup_age_seconds{job="ringfort",instance="n1"}', values: '60x10 stale'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortBackupScheduleGone",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortBackupScheduleGone fires when a node reports a lost schedule
    interval: 1m
    input_series:
      - {series: 'ringfort_backup_schedule_lost{job="ringfort",instance="n1"}', values: '1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortBackupScheduleGone",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortBackupScheduleGone is quiet when the schedule is paused briefly
    interval: 1m
    input_series:
      - {series: 'ringfort_backup_age_seconds{job="ringfort",instance="n1"}', values: '60x10 stale _x5 60x45'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortBackupScheduleGone",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortReplicaSetAside fires when a replica is kept
    interval: 1m
    input_series:
      - {series: 'ringfort_raft_replicas_set_aside{job="ringfort",instance="n1"}', values: '1x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortReplicaSetAside",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortReplicaSetAside is quiet when the replica is discarded soon
    interval: 1m
    input_series:
      - {series: 'ringfort_raft_replicas_set_aside{job="ringfort",instance="n1"}', values: '1x5 0x55'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortReplicaSetAside",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortVersionsDiffer fires when an upgrade is left unfinished
    interval: 1m
    input_series:
      - {series: 'ringfort_build_info{job="ringfort",instance="n1",version="1"}', values: '1x780'}
      - {series: 'ringfort_build_info{job="ringfort",instance="n2",version="2"}', values: '1x780'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortVersionsDiffer",alertstate="firing"})
        eval_time: 13h
        exp_samples: [{value: 1}]

  - name: RingfortVersionsDiffer is quiet when an upgrade takes an hour
    interval: 1m
    input_series:
      - {series: 'ringfort_build_info{job="ringfort",instance="n1",version="1"}', values: '1x60 stale'}
      - {series: 'ringfort_build_info{job="ringfort",instance="n1",version="2"}', values: '_x61 1x719'}
      - {series: 'ringfort_build_info{job="ringfort",instance="n2",version="2"}', values: '1x780'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortVersionsDiffer",alertstate="firing"}[1d])
        eval_time: 13h
        exp_samples: []

  - name: RingfortHistoryShort fires when space limits the history
    interval: 1m
    input_series:
      - {series: 'ringfort_history_reach_seconds{job="ringfort",instance="n1"}', values: '600x40'}
      - {series: 'ringfort_history_limited{job="ringfort",instance="n1"}', values: '1x40'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortHistoryShort",alertstate="firing"})
        eval_time: 40m
        exp_samples: [{value: 1}]

  - name: RingfortHistoryShort is quiet when the history was just turned on
    interval: 1m
    input_series:
      - {series: 'ringfort_history_reach_seconds{job="ringfort",instance="n1"}', values: '0+60x40'}
      - {series: 'ringfort_history_limited{job="ringfort",instance="n1"}', values: '0x40'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortHistoryShort",alertstate="firing"}[1d])
        eval_time: 40m
        exp_samples: []

  - name: RingfortNodeSlow fires when a node stays marked
    interval: 1m
    input_series:
      - {series: 'ringfort_node_slow{job="ringfort",instance="n1",cause="cpu"}', values: '0x60'}
      - {series: 'ringfort_node_slow{job="ringfort",instance="n1",cause="disk"}', values: '1x60'}
      - {series: 'ringfort_node_slow{job="ringfort",instance="n2",cause="disk"}', values: '0x60'}
    promql_expr_test:
      - expr: count by (instance, cause) (ALERTS{alertname="RingfortNodeSlow",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="n1",cause="disk"}', value: 1}]

  - name: RingfortNodeSlow is quiet when the node recovers at once
    interval: 1m
    input_series:
      - {series: 'ringfort_node_slow{job="ringfort",instance="n1",cause="cpu"}', values: '0x5 1 0x54'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortNodeSlow",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortClockOffset fires when a clock is ahead or behind
    interval: 1m
    input_series:
      - {series: 'ringfort_clock_offset_seconds{job="ringfort",instance="n1"}', values: '30x60'}
      - {series: 'ringfort_clock_offset_seconds{job="ringfort",instance="n2"}', values: '-30x60'}
      - {series: 'ringfort_clock_offset_seconds{job="ringfort",instance="n3"}', values: '0x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortClockOffset",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 2}]

  - name: RingfortClockOffset is quiet when the clock is corrected at once
    interval: 1m
    input_series:
      - {series: 'ringfort_clock_offset_seconds{job="ringfort",instance="n1"}', values: '0x5 30 0x54'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortClockOffset",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortHistoryFaulty fires when a file is damaged
    interval: 1m
    input_series:
      - {series: 'ringfort_history_failures_total{job="ringfort",instance="n1"}', values: '0x40'}
      - {series: 'ringfort_history_damaged_files_total{job="ringfort",instance="n1"}', values: '0x20 1x20'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortHistoryFaulty",alertstate="firing"})
        eval_time: 40m
        exp_samples: [{value: 1}]

  - name: RingfortHistoryFaulty is quiet when the failures are old
    interval: 1m
    input_series:
      - {series: 'ringfort_history_failures_total{job="ringfort",instance="n1"}', values: '3x40'}
      - {series: 'ringfort_history_damaged_files_total{job="ringfort",instance="n1"}', values: '0x40'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortHistoryFaulty",alertstate="firing"}[1d])
        eval_time: 40m
        exp_samples: []

  - name: an empty job fires only RingfortNoNodeServing
    interval: 1m
    input_series: []
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{alertname="RingfortNoNodeServing"}', value: 1}]

  - name: RingfortStandbyBehind fires when the recording stops
    interval: 1m
    input_series:
      - {series: 'ringfort_standby_lag_seconds{job="ringfort",instance="n1"}', values: '2x30 62+60x30'}
      - {series: 'ringfort_standby_max_lag_seconds{job="ringfort",instance="n1"}', values: '32x60'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortStandbyBehind",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortStandbyBehind is quiet when only a disconnected node has an old copy
    interval: 1m
    input_series:
      - {series: 'ringfort_standby_lag_seconds{job="ringfort",instance="n1"}', values: '0+60x60'}
      - {series: 'ringfort_standby_lag_seconds{job="ringfort",instance="n2"}', values: '2x60'}
      - {series: 'ringfort_standby_max_lag_seconds{job="ringfort",instance="n2"}', values: '32x60'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortStandbyBehind",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortRoleUnconfirmed fires when the location is lost
    interval: 1m
    input_series:
      - {series: 'ringfort_primary_unconfirmed_seconds{job="ringfort",instance="n1"}', values: '0x30 90x30'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortRoleUnconfirmed",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortRoleUnconfirmed is quiet when the store restarts
    interval: 1m
    input_series:
      - {series: 'ringfort_primary_unconfirmed_seconds{job="ringfort",instance="n1"}', values: '0x10 90 0x49'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortRoleUnconfirmed",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortPrimaryLeaseExpired fires when the location is lost
    interval: 1m
    input_series:
      - {series: 'ringfort_primary_lease_expired{job="ringfort",instance="n1"}', values: '0x30 1x30'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortPrimaryLeaseExpired",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortPrimaryLeaseExpired is quiet when a node starts
    interval: 1m
    input_series:
      - {series: 'ringfort_primary_lease_expired{job="ringfort",instance="n1"}', values: '0x10 1 0x49'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortPrimaryLeaseExpired",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortPrimaryLeaseUnsettled fires when a change was interrupted
    interval: 1m
    input_series:
      - {series: 'ringfort_primary_lease_unsettled{job="ringfort",instance="n1"}', values: '0x30 1x30'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortPrimaryLeaseUnsettled",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortPrimaryLeaseUnsettled is quiet when a change is in progress
    interval: 1m
    input_series:
      - {series: 'ringfort_primary_lease_unsettled{job="ringfort",instance="n1"}', values: '0x10 1 0x49'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortPrimaryLeaseUnsettled",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []

  - name: RingfortStandbyStopped fires when the recording has a gap
    interval: 1m
    input_series:
      - {series: 'ringfort_standby_stopped{job="ringfort",instance="n1"}', values: '0x30 1x30'}
    promql_expr_test:
      - expr: count(ALERTS{alertname="RingfortStandbyStopped",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{value: 1}]

  - name: RingfortStandbyStopped is quiet when the store restarts
    interval: 1m
    input_series:
      - {series: 'ringfort_standby_stopped{job="ringfort",instance="n1"}', values: '0x10 1x2 0x48'}
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RingfortStandbyStopped",alertstate="firing"}[1d])
        eval_time: 1h
        exp_samples: []
