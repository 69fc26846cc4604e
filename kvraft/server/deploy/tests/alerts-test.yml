# Unit tests of the alert rules: promtool test rules alerts-test.yml
#
# Each test has a sample a minute, and lists all alerts that fire after twenty minutes. Most have no
# series `up`, so only the last test looks at KvraftAbsent.
rule_files: [../chart/monitoring/alerts.yml]
tests:
  - name: A server that was removed may be stopped
    interval: 1m
    input_series:
      - { series: 'up{job="kvraft",instance="a"}', values: 1 0x19 }
      - { series: 'up{job="kvraft",instance="b"}', values: 1 0x19 }
      - { series: 'kvraft_removed{job="kvraft",instance="b"}', values: 1 stale }
    promql_expr_test:
      - expr: &firing count by (alertname, instance) (ALERTS{alertstate="firing",alertname!="KvraftAbsent"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftDown",instance="a"}', value: 1 }

  - name: A server has no leader, or too few connections
    interval: 1m
    input_series:
      - { series: 'kvraft_leader_id{job="kvraft",instance="a"}', values: 1 0x19 }
      - { series: 'kvraft_leader_id{job="kvraft",instance="b"}', values: 1x20 }
      - { series: 'kvraft_servers{job="kvraft",instance="b"}', values: 3x20 }
      - { series: 'kvraft_connected_servers{job="kvraft",instance="b"}', values: 1x20 }
      - { series: 'kvraft_servers{job="kvraft",instance="c"}', values: 5x20 }
      - { series: 'kvraft_connected_servers{job="kvraft",instance="c"}', values: 1x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftNoQuorum",instance="a"}', value: 1 }
          - { labels: '{alertname="KvraftNoQuorum",instance="c"}', value: 1 }

  - name: A removed server has no leader, and lags
    interval: 1m
    input_series:
      - { series: 'kvraft_removed{job="kvraft",instance="a"}', values: 1x20 }
      - { series: 'kvraft_leader_id{job="kvraft",instance="a"}', values: 0x20 }
      - { series: 'kvraft_cluster_id{job="kvraft",instance="a"}', values: 7x20 }
      - { series: 'kvraft_applied_index{job="kvraft",instance="a"}', values: 5x20 }
      - { series: 'kvraft_cluster_id{job="kvraft",instance="b"}', values: 7x20 }
      - { series: 'kvraft_commit_index{job="kvraft",instance="b"}', values: 0+100x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftRemoved",instance="a"}', value: 1 }

  - name: Only servers of one cluster are compared
    interval: 1m
    input_series:
      - { series: 'kvraft_cluster_id{job="kvraft",instance="a"}', values: 7x20 }
      - { series: 'kvraft_commit_index{job="kvraft",instance="a"}', values: 5x20 }
      - { series: 'kvraft_applied_index{job="kvraft",instance="a"}', values: 5x20 }
      - { series: 'kvraft_cluster_id{job="kvraft",instance="b"}', values: 7x20 }
      - { series: 'kvraft_commit_index{job="kvraft",instance="b"}', values: 0+100x20 }
      - { series: 'kvraft_applied_index{job="kvraft",instance="b"}', values: 0+100x20 }
      - { series: 'kvraft_cluster_id{job="kvraft",instance="c"}', values: 8x20 }
      - { series: 'kvraft_commit_index{job="kvraft",instance="c"}', values: 5x20 }
      - { series: 'kvraft_applied_index{job="kvraft",instance="c"}', values: 5x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftLagging",instance="a"}', value: 1 }

  - name: A change may take ten minutes
    interval: 1m
    input_series:
      - { series: 'kvraft_pending_changes{job="kvraft",instance="a"}', values: 1x20 }
      - { series: 'kvraft_pending_changes{job="kvraft",instance="b"}', values: 0x10 1x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftChangeStuck",instance="a"}', value: 1 }

  - name: Flags fire when they are set
    interval: 1m
    input_series:
      - { series: 'kvraft_missing_voters{job="kvraft",instance="a"}', values: 1x20 }
      - { series: 'kvraft_missing_voters{job="kvraft",instance="b"}', values: 0x20 }
      - { series: 'kvraft_stopped{job="kvraft",instance="a"}', values: 1x20 }
      - { series: 'kvraft_stopped{job="kvraft",instance="b"}', values: 0x20 }
      - { series: 'kvraft_differing_servers{job="kvraft",instance="a"}', values: 1x20 }
      - { series: 'kvraft_differing_servers{job="kvraft",instance="b"}', values: 0x20 }
      - { series: 'kvraft_rejoining{job="kvraft",instance="a"}', values: 1x20 }
      - { series: 'kvraft_rejoining{job="kvraft",instance="b"}', values: 0x20 }
      - { series: 'kvraft_disk_hangs{job="kvraft",instance="a"}', values: 1x20 }
      - { series: 'kvraft_disk_hangs{job="kvraft",instance="b"}', values: 0x20 }
      - { series: 'kvraft_unreachable_groups{job="kvraft",instance="a"}', values: 1x20 }
      - { series: 'kvraft_unreachable_groups{job="kvraft",instance="b"}', values: 0x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftVoterMissing",instance="a"}', value: 1 }
          - { labels: '{alertname="KvraftStopped",instance="a"}', value: 1 }
          - { labels: '{alertname="KvraftDiffers",instance="a"}', value: 1 }
          - { labels: '{alertname="KvraftRejoining",instance="a"}', value: 1 }
          - { labels: '{alertname="KvraftHangs",instance="a"}', value: 1 }
          - { labels: '{alertname="KvraftGroupUnreachable",instance="a"}', value: 1 }

  - name: Four new leaders are few, and five are too many
    interval: 1m
    input_series:
      - { series: 'kvraft_leader_changes_total{job="kvraft",instance="a"}', values: 0+1x20 }
      - { series: 'kvraft_leader_changes_total{job="kvraft",instance="b"}', values: 1 1 2 3 4x16 }
      - { series: 'kvraft_leader_changes_total{job="kvraft",instance="c"}', values: 1 2 3 4 5x16 }
      - { series: 'kvraft_leader_changes_total{job="kvraft",instance="d"}', values: 1 2 3 4 6x16 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftLeaderChanges",instance="a"}', value: 1 }
          - { labels: '{alertname="KvraftLeaderChanges",instance="d"}', value: 1 }

  - name: The uptime of a server that hangs stands still
    interval: 1m
    input_series:
      - { series: 'kvraft_uptime_in_seconds{job="kvraft",instance="a"}', values: 60x20 }
      - { series: 'kvraft_uptime_in_seconds{job="kvraft",instance="b"}', values: 0+60x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftHangs",instance="a"}', value: 1 }

  - name: Only recent requests without an answer count
    interval: 1m
    input_series:
      - { series: 'kvraft_unanswered_requests_total{job="kvraft",instance="a"}', values: 0+1x20 }
      - { series: 'kvraft_unanswered_requests_total{job="kvraft",instance="b"}', values: 0 9x19 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftUnansweredRequests",instance="a"}', value: 1 }

  - name: A tenth of the requests is slow
    interval: 1m
    input_series:
      - { series: 'kvraft_latency_seconds_bucket{job="kvraft",instance="a",le="0.262144"}', values: 0+90x20 }
      - { series: 'kvraft_latency_seconds_bucket{job="kvraft",instance="a",le="2.097152"}', values: 0+100x20 }
      - { series: 'kvraft_latency_seconds_bucket{job="kvraft",instance="a",le="+Inf"}', values: 0+100x20 }
      - { series: 'kvraft_latency_seconds_bucket{job="kvraft",instance="b",le="0.262144"}', values: 0+100x20 }
      - { series: 'kvraft_latency_seconds_bucket{job="kvraft",instance="b",le="2.097152"}', values: 0+100x20 }
      - { series: 'kvraft_latency_seconds_bucket{job="kvraft",instance="b",le="+Inf"}', values: 0+100x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftHighLatency",instance="a"}', value: 1 }

  - name: A sync takes 0.2 seconds
    interval: 1m
    input_series:
      - { series: 'kvraft_syncs_total{job="kvraft",instance="a"}', values: 0+100x20 }
      - { series: 'kvraft_sync_seconds_total{job="kvraft",instance="a"}', values: 0+20x20 }
      - { series: 'kvraft_syncs_total{job="kvraft",instance="b"}', values: 0+100x20 }
      - { series: 'kvraft_sync_seconds_total{job="kvraft",instance="b"}', values: 0+1x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftSlowDisk",instance="a"}', value: 1 }

  - name: The store and the disk fill up
    interval: 1m
    input_series:
      - { series: 'kvraft_max_data_bytes{job="kvraft",instance="a"}', values: 100x20 }
      - { series: 'kvraft_data_bytes{job="kvraft",instance="a"}', values: 95x20 }
      - { series: 'kvraft_disk_has_room{job="kvraft",instance="a"}', values: 0x20 }
      - { series: 'kvraft_max_data_bytes{job="kvraft",instance="b"}', values: 100x20 }
      - { series: 'kvraft_data_bytes{job="kvraft",instance="b"}', values: 85x20 }
      - { series: 'kvraft_disk_has_room{job="kvraft",instance="b"}', values: 1x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftDataNearLimit",instance="a"}', value: 1 }
          - { labels: '{alertname="KvraftDiskFull",instance="a"}', value: 1 }

  - name: A database refuses writes, and another has stopped refusing
    interval: 1m
    input_series:
      - { series: 'kvraft_database_refusals_total{instance="a",database="1"}', values: 0+9x20 }
      - { series: 'kvraft_database_refusals_total{instance="b",database="1"}', values: 0 9x19 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftDatabaseFull",instance="a"}', value: 1 }

  - name: The memory is nearly used up, or too small for a catch-up
    interval: 1m
    input_series:
      - { series: 'kvraft_memory_limit_bytes{job="kvraft",instance="a"}', values: 100x20 }
      - { series: 'kvraft_memory_bytes{job="kvraft",instance="a"}', values: 90x20 }
      - { series: 'kvraft_data_bytes{job="kvraft",instance="a"}', values: 10x20 }
      - { series: 'kvraft_memory_limit_bytes{job="kvraft",instance="b"}', values: 100x20 }
      - { series: 'kvraft_memory_bytes{job="kvraft",instance="b"}', values: 40x20 }
      - { series: 'kvraft_data_bytes{job="kvraft",instance="b"}', values: 30x20 }
      - { series: 'kvraft_memory_limit_bytes{job="kvraft",instance="c"}', values: 100x20 }
      - { series: 'kvraft_memory_bytes{job="kvraft",instance="c"}', values: 80x20 }
      - { series: 'kvraft_data_bytes{job="kvraft",instance="c"}', values: 20x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftMemoryLow",instance="a"}', value: 1 }
          - { labels: '{alertname="KvraftMemoryLow",instance="b"}', value: 1 }

  - name: A move makes no progress
    interval: 1m
    input_series:
      - { series: 'kvraft_leaving_slots{job="kvraft",instance="a"}', values: 9x20 }
      - { series: 'kvraft_served_slots{job="kvraft",instance="a"}', values: 900x20 }
      - { series: 'kvraft_leaving_slots{job="kvraft",instance="b"}', values: 9x20 }
      - { series: 'kvraft_served_slots{job="kvraft",instance="b"}', values: 900-9x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftMoveStuck",instance="a"}', value: 1 }

  - name: The last backup is too old
    interval: 1m
    input_series:
      - { series: 'kvraft_backup_age_seconds{job="kvraft",instance="a"}', values: 100000+60x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftNoBackup"}', value: 1 }

  - name: One server knows of a later backup
    interval: 1m
    input_series:
      - { series: 'kvraft_backup_age_seconds{job="kvraft",instance="a"}', values: 100000+60x20 }
      - { series: 'kvraft_backup_age_seconds{job="kvraft",instance="b"}', values: 0+60x20 }
      - { series: 'kvraft_uptime_in_seconds{job="kvraft",instance="c"}', values: 100000+60x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: []

  - name: One server is nearly full of clients, one refuses some, and one has a full Sentinel port
    interval: 1m
    input_series:
      - { series: 'kvraft_maxclients{job="kvraft",instance="a"}', values: 100x20 }
      - { series: 'kvraft_connected_clients{job="kvraft",instance="a"}', values: 89x9 90x10 }
      - { series: 'kvraft_rejected_connections_total{job="kvraft",instance="b"}', values: 7x9 8+1x10 }
      - { series: 'kvraft_sentinel_clients_full{job="kvraft",instance="c"}', values: 0x9 1x10 }
    promql_expr_test:
      - { expr: *firing, eval_time: 9m, exp_samples: [] }
      - expr: count(ALERTS{alertname="KvraftTooManyClients",alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{}', value: 3 }

  - name: A store is flushed, a group gives slots away, and a small queue drains
    interval: 1m
    input_series:
      - { series: 'kvraft_data_bytes{job="kvraft",instance="a"}', values: 9000000x5 0x15 }
      - { series: 'kvraft_data_bytes{job="kvraft",instance="b"}', values: 9000000x5 0x15 }
      - { series: 'kvraft_served_slots{job="kvraft",instance="b"}', values: 16384x5 8192x15 }
      - { series: 'kvraft_data_bytes{job="kvraft",instance="c"}', values: 9000x5 0x15 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftDataShrunk",instance="a"}', value: 1 }

  - name: A server has missed a change of the users
    interval: 1m
    input_series:
      - { series: 'kvraft_users_checksum{job="kvraft",instance="a"}', values: 7x20 }
      - { series: 'kvraft_users_checksum{job="kvraft",instance="b"}', values: 7 8x19 }
      - { series: 'kvraft_users_file_invalid{job="kvraft",instance="a"}', values: 0 1x19 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftUsersDiffer"}', value: 1 }
          - { labels: '{alertname="KvraftUsersFileInvalid",instance="a"}', value: 1 }

  - name: There has never been a backup
    interval: 1m
    input_series:
      - { series: 'kvraft_uptime_in_seconds{job="kvraft",instance="a"}', values: 100000+60x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftNoBackup"}', value: 1 }

  - name: A new cluster needs no backup yet
    interval: 1m
    input_series:
      - { series: 'kvraft_uptime_in_seconds{job="kvraft",instance="a"}', values: 0+60x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: []

  - name: All targets are gone
    interval: 1m
    input_series:
      - { series: 'up{job="kvraft",instance="a"}', values: 1x9 stale }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 9m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="KvraftAbsent"}', value: 1 }
